/**
 * A receipt handle is enough to acknowledge a message at any broker, whoever owns the queue by then. As a text it is
 * opaque to clients.
 */

/** `anyLease`: it counts also when the message was given to another since who comes and goes. */
export type SettlementAction =
  /** `heldOnly`: it counts only while the lease lasts; else also later, until the message is given to another. */
  | { readonly kind: 'acknowledge'; readonly heldOnly?: boolean; readonly anyLease?: boolean }
  /** Back to the queue: at once, after the delay, or as the queue retries when undefined. */
  | {
      readonly kind: 'release'
      readonly delayMs: number | undefined
      readonly failed: boolean
      readonly headers?: NewHeaders | undefined
    }
  /** From now on; also a lease that has ended, until the message is given to another, unless the queue is ordered. */
  | { readonly kind: 'extend'; readonly leaseMs: number; readonly anyLease?: boolean }
  /** Dead-lettered, or dropped where there is no dead-letter queue. */
  | { readonly kind: 'reject'; readonly headers?: NewHeaders | undefined }

/** Headers that the message has from now on, beside its others. */
export type NewHeaders = Readonly<Record<string, string>>

export interface ReceiptHandle {
  /** The id of the queue's creation: one of the same name that came later does not know the receipt. */
  readonly queueId: number
  readonly queue: string
  /** The priority level of the message, and its offset there. */
  readonly level: number
  readonly offset: number
  readonly lease: Lease
}

/** Grows with every lease of the queue: epoch of the owner that gave it, then its count. */
export interface Lease {
  readonly epoch: number
  readonly number: number
}

export function encodeReceipt({ queueId, queue, level, offset, lease }: ReceiptHandle): string {
  const fields = [queueId, level, offset, lease.epoch, lease.number, queue]
  return Buffer.from(JSON.stringify(fields)).toString('base64url')
}

const RECEIPT_CHARACTERS_MAX = 4_096

/** Undefined: it is no receipt. */
export function decodeReceipt(text: string): ReceiptHandle | undefined {
  if (text.length > RECEIPT_CHARACTERS_MAX || !/^[\w-]+$/.test(text)) return undefined
  let fields: unknown
  try {
    fields = JSON.parse(Buffer.from(text, 'base64url').toString())
  } catch {
    return undefined
  }
  if (!Array.isArray(fields) || fields.length !== 6) return undefined
  const numbers = fields.slice(0, 5) as number[]
  const queue: unknown = fields[5]
  if (!numbers.every((value) => Number.isSafeInteger(value) && value >= 0)) return undefined
  if (typeof queue !== 'string') return undefined
  const [queueId = 0, level = 0, offset = 0, epoch = 0, number = 0] = numbers
  return { queueId, queue, level, offset, lease: { epoch, number } }
}

/** True: `a` was given after `b`. */
export function isNewerLease(a: Lease, b: Lease): boolean {
  return a.epoch > b.epoch || (a.epoch === b.epoch && a.number > b.number)
}

export function sameLease(a: Lease | undefined, b: Lease): boolean {
  return a !== undefined && a.epoch === b.epoch && a.number === b.number
}

/** Offsets from here on belong to messages that came into no log. */
export const BESIDE_LOG = 2 ** 44
