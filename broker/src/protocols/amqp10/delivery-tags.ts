/**
 * Delivery tags that name the message and its lease, so that every broker understands what a client says of a delivery
 * that it has from another one. [AMQP 1.0 section 2.6.12]
 */
import type { Received } from '../../core/queues/queue-requests.ts'
import type { ReceiptHandle } from '../../core/queues/receipt.ts'

/** Id of the queue, level, offset, epoch and number of the lease. */
const TAG_BYTES = 7 + 1 + 6 + 6 + 6

export function tagOf({ receipt }: Pick<Received, 'receipt'>): Buffer {
  const { queueId, level, offset, lease } = receipt
  const tag = Buffer.allocUnsafe(TAG_BYTES)
  const high = Math.floor(queueId / 2 ** 48)
  tag[0] = high
  writeUint48(tag, 1, queueId - high * 2 ** 48)
  tag[7] = level
  writeUint48(tag, 8, offset)
  writeUint48(tag, 14, lease.epoch)
  writeUint48(tag, 20, lease.number)
  return tag
}

/** Node's `writeUIntBE` spends most of its time on checks. */
function writeUint48(tag: Buffer, at: number, value: number): void {
  const high = value / 2 ** 32
  tag[at] = high >>> 8
  tag[at + 1] = high
  tag[at + 2] = value >>> 24
  tag[at + 3] = value >>> 16
  tag[at + 4] = value >>> 8
  tag[at + 5] = value
}

/** Undefined: no broker has given the tag. */
export function receiptOf(tag: Buffer, queue: string): ReceiptHandle | undefined {
  if (tag.length !== TAG_BYTES) return undefined
  return {
    queueId: (tag[0] as number) * 2 ** 48 + tag.readUIntBE(1, 6),
    queue,
    level: tag[7] as number,
    offset: tag.readUIntBE(8, 6),
    lease: { epoch: tag.readUIntBE(14, 6), number: tag.readUIntBE(20, 6) },
  }
}
