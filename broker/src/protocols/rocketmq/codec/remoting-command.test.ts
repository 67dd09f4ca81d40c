import { expect, test } from 'vitest'
import { decodeCommand, encodeCommand, HEADER_BYTES_MAX } from './remoting-command.ts'

test.each([false, true])('a header has a largest size; binary: %s', (isBinary) => {
  const decoded = (characters: number) => {
    const fields = { properties: 'x'.repeat(characters) }
    const rest = { code: 10, opaque: 1, flag: 0, version: 0, remark: '', body: Buffer.alloc(0) }
    return decodeCommand(encodeCommand({ ...rest, fields, isBinary }).subarray(4))
  }
  expect(decoded(HEADER_BYTES_MAX - 200).code).toBe(10)
  expect(() => decoded(HEADER_BYTES_MAX)).toThrow('a header of')
})
