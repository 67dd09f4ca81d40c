import { expect, test } from 'vitest'
import { AMQP_HEADER, frameOf, SASL_HEADER } from '../../../testing/amqp10-fixtures.ts'
import { everyCut } from '../../../testing/fuzzing.ts'
import { FrameType } from '../packets.ts'
import { FrameReader } from './frame-reader.ts'

test.each([false, true])('FrameReader finds the same wherever reads end; pauses: %s', (pauses) => {
  const sent = [
    SASL_HEADER,
    frameOf(0, { name: 'saslInit', mechanism: 'PLAIN' }, { type: FrameType.sasl }),
    AMQP_HEADER,
    frameOf(0, { name: 'open', containerId: 'c' }),
    Buffer.of(0, 0, 0, 8, 2, 0, 0, 0),
    frameOf(1, { name: 'end' }),
  ]
  for (const reads of everyCut(Buffer.concat(sent))) {
    const found: string[] = []
    const reader = new FrameReader(512, {
      header: (bytes) => found.push(bytes.toString('hex')),
      frame: ({ type, bytes, start, end }) => {
        found.push(bytes.toString('hex', start - 8, end))
        reader.expectsHeader = type === FrameType.sasl
        reader.paused = pauses
      },
    })
    for (const read of reads) reader.push(read)
    while (reader.paused) reader.resume()
    expect(found).toEqual(sent.map((bytes) => bytes.toString('hex')))
  }
})
