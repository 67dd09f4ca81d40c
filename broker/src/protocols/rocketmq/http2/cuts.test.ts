import { expect, test } from 'vitest'
import { everyCut } from '../../../testing/fuzzing.ts'
import { connected, frame, HELLO, message, NONE, open } from '../../../testing/http2-fixtures.ts'
import { FRAME } from './frames.ts'

const TEXTS = ['one', '', 'three']
const data = (bytes: Buffer) => frame(FRAME.data, 0, 1, bytes)

function heardOf(reads: readonly Buffer[]): string[] {
  const { socket, heard } = connected(NONE)
  for (const read of reads) socket.emit('data', read)
  socket.cut()
  return heard.map(String)
}

test('frames are the same wherever reads end', () => {
  const bytes = Buffer.concat([HELLO, open(1, '/chat'), ...TEXTS.map(message).map(data)])
  for (const reads of everyCut(bytes)) expect(heardOf(reads)).toEqual(TEXTS)
})

test('messages of gRPC are the same wherever frames end', () => {
  for (const parts of everyCut(Buffer.concat(TEXTS.map(message)))) {
    expect(heardOf([HELLO, open(1, '/chat'), ...parts.map(data)])).toEqual(TEXTS)
  }
})
