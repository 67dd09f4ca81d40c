/**
 * Passing messages for one page. No page can show thousands a second: those beyond the limit are counted, and cost their
 * sender nothing.
 */
import type { ShownMessage } from '@robust/console'
import type { Message } from '../core/message.ts'
import { NEUTRAL } from '../core/record.ts'
import type { ConsolePort } from './ports.ts'
import { base64, shownHeaders } from './shown-message.ts'

const TURN_MS = 250
const TURN_MESSAGES_MAX = 25

export class LiveMessages {
  readonly #tell: (event: string, data: unknown) => void
  readonly #port: Pick<ConsolePort, 'headersOf'>
  readonly #timer: NodeJS.Timeout
  #messages: ShownMessage[] = []
  #passed = 0

  constructor(tell: (event: string, data: unknown) => void, port: Pick<ConsolePort, 'headersOf'>) {
    this.#tell = tell
    this.#port = port
    this.#timer = setInterval(() => this.#flush(), TURN_MS)
  }

  take(message: Message): void {
    this.#passed++
    if (this.#messages.length >= TURN_MESSAGES_MAX) return
    const { address, timestampMs: timeMs, retain, qos, payload } = message
    // Kafka's records and the console's own messages do not say who wrote them.
    const protocol = message.protocol === NEUTRAL ? '' : message.protocol
    const headers = shownHeaders(this.#port.headersOf(message))
    this.#messages.push({ timeMs, address, protocol, retain, qos, headers, ...base64(payload) })
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  #flush(): void {
    if (this.#passed === 0) return
    this.#tell('messages', { passed: this.#passed, messages: this.#messages })
    this.#passed = 0
    this.#messages = []
  }
}
