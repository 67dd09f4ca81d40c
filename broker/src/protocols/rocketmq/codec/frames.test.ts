import { expect, test } from 'vitest'
import { Frames } from './frames.ts'

test('Frames gives the same commands wherever a read ends, also inside a length', () => {
  const bytes = Buffer.from('\0\0\0\u0003one\0\0\0\u0003two')
  for (let at = 1; at < bytes.length; at++) {
    const frames = new Frames(100)
    const found = [bytes.subarray(0, at), bytes.subarray(at)].flatMap((part) => frames.take(part))
    expect(found.map(String), `${at}`).toEqual(['one', 'two'])
  }
})
