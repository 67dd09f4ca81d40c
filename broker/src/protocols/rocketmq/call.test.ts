import { expect, test } from 'vitest'
import { jsonBody } from './call.ts'

test('a body that is nested too deep is refused', () => {
  const read = (depth: number) => {
    const body = Buffer.from(`${'{"a":'.repeat(depth)}1${'}'.repeat(depth)}`)
    return jsonBody({ command: { body } as never })
  }
  expect(read(32)).toHaveProperty('a')
  expect(() => read(33)).toThrow('too deep')
})
