/** Server-sent events: long answers, to which events are added until either side ends them. */
import type { FastifyReply, FastifyRequest } from 'fastify'
import { ANONYMOUS } from '../security/authenticator.ts'
import { visitorOf } from './gate.ts'

/** A page that does not read is not waited for. */
const BEHIND_BYTES_MAX = 4 * 1024 * 1024
/** Proxies end what is silent for long, and a page that is gone is only noticed by a write. */
const SIGN_MS = 15_000

export interface EventStream {
  /** `frame` is made by `frameOf`, once for all streams. */
  send(frame: string): void
}

export interface Opened {
  readonly request: FastifyRequest
  readonly reply: FastifyReply
  /** Asked before each event, since rules change. */
  readonly isAllowed?: () => boolean
  /** Called once. */
  readonly ended: () => void
}

export function frameOf(event: string, data: unknown): string {
  return `event: ${event}\ndata: ${JSON.stringify(data)}\n\n`
}

/** All open streams of the server, with who reads them. */
export class EventStreams {
  readonly #open = new Map<FastifyReply['raw'], string>()

  open({ request, reply, isAllowed = () => true, ended }: Opened): EventStream {
    const { user, isOpen, mayStay } = visitorOf(request)
    reply.hijack()
    const { raw } = reply
    raw.writeHead(200, {
      'content-type': 'text/event-stream',
      'cache-control': 'no-store',
      'x-accel-buffering': 'no',
    })
    // How soon the browser asks again when the stream breaks.
    raw.write('retry: 1000\n\n')
    // A name that was not proved ends with the first user, whatever it is.
    this.#open.set(raw, isOpen ? ANONYMOUS : user)
    const sign = setInterval(() => raw.write(':\n\n'), SIGN_MS)
    request.raw.socket.setNoDelay?.(true)
    raw.once('close', () => {
      clearInterval(sign)
      this.#open.delete(raw)
      ended()
    })
    return {
      send: (frame) => {
        if (raw.destroyed) return
        if (raw.writableLength > BEHIND_BYTES_MAX || !mayStay() || !isAllowed()) raw.destroy()
        else raw.write(frame)
      },
    }
  }

  /** The user has other rights, another password, or is gone. */
  endOf(user: string): void {
    for (const [raw, reader] of this.#open) if (reader === user) raw.destroy()
  }
}
