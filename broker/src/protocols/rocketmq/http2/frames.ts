/** The numbers of HTTP/2 (RFC 9113, sections 6 and 7), and its error. */

export const FRAME = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const

export const FLAG = { ack: 1, endStream: 1, endHeaders: 4, padded: 8, priority: 0x20 } as const

export const SETTING = {
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const

export const ERROR = {
  none: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  compression: 9,
  enhanceYourCalm: 11,
} as const

export const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
export const HEAD_BYTES = 9
/** Every peer takes a payload of this size. This server sends and takes no larger one. */
export const PAYLOAD_BYTES_MAX = 16_384
/** The size of every window at first. */
export const WINDOW_BYTES = 65_535
/** The largest window, and the largest id of a stream. */
export const INT31_MAX = 2 ** 31 - 1

export interface FrameHead {
  readonly type: number
  readonly flags: number
  /** The stream; 0: the connection. */
  readonly id: number
}

/** A connection error (section 5.4.1): the client is told the reason by GOAWAY, and the connection ends. */
export class Http2Error extends Error {
  override readonly name = 'Http2Error'
  readonly code: number

  constructor(code: keyof typeof ERROR, message: string) {
    super(message)
    this.code = ERROR[code]
  }
}

/** Big-endian numbers of 32 bits, one after the other. */
export function words(...values: readonly number[]): Buffer {
  const bytes = Buffer.allocUnsafe(4 * values.length)
  for (const [at, value] of values.entries()) bytes.writeUInt32BE(value, 4 * at)
  return bytes
}
