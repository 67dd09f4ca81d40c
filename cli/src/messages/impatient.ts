/** Client libraries wait for as long as the broker does, and that waits for its storage without end. Commands give up, and say why. */
import { noAnswer } from '../answers.ts'
import { storageFault } from '../clients.ts'
import { brokersOf } from '../cluster/leader.ts'
import { asCliError, CliError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { failSend } from '../patience.ts'
import type { MessageClient } from './client.ts'

/** Names the part of the cluster that is away; undefined: none is. Never rejects. */
type FindCulprit = () => Promise<CliError | undefined>

const LOOK_MS = 1_000
/** A storage node that is started again is back sooner. */
const CULPRIT_LOOKS = 5
/** Shards of a dead broker have another owner much sooner. */
const SILENT_LOOKS = 30

/** Calls reject with a CliError. `close` never rejects, and may leave sockets of the library open. */
export function impatient(client: MessageClient, findCulprit: FindCulprit): MessageClient {
  const calls = new WatchedCalls(findCulprit)
  const refusal = (message: string) => async (cause: unknown) => {
    if (cause instanceof CliError) throw cause
    // Errors of a client library are the broker's no, or its absence; they are no fault of this program.
    const failure = { message, cause: reasonOf(cause), exit: exitCodes.failed }
    const culprit = calls.hasStalled ? await findCulprit() : undefined
    throw culprit ?? new CliError('REFUSED', failure)
  }
  return {
    publish: (message) =>
      calls
        .watch(client.publish(message))
        .catch(refusal(`a message to ${message.address} was not acknowledged`))
        .catch(failSend),
    subscribe: (filter, take) =>
      calls
        .watch(client.subscribe(filter, (message) => calls.isGivenUp || take(message)))
        .catch(refusal(`cannot listen to ${filter}`)),
    close: async () => {
      const closed = client.close().catch(() => undefined)
      if (!calls.isGivenUp) await calls.watch(closed).catch(() => undefined)
    },
  }
}

export async function culpritIn(placement: readonly string[]): Promise<CliError | undefined> {
  try {
    const brokers = await brokersOf(placement)
    const faults = await Promise.all(brokers.map(({ address }) => storageFault(address)))
    return faults.find((fault) => fault !== undefined)
  } catch (error) {
    return asCliError(error)
  }
}

export function reasonOf(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause)
}

/** One timer serves all calls of a client, and the cluster is asked only while none of them ends. */
class WatchedCalls {
  isGivenUp = false
  /** A call has waited for a whole look since the last one succeeded. */
  hasStalled = false
  readonly #findCulprit: FindCulprit
  readonly #waiting = new Set<(error: CliError) => void>()
  #ended = 0
  #isWatching = false

  constructor(findCulprit: FindCulprit) {
    this.#findCulprit = findCulprit
  }

  watch<T>(call: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#waiting.add(reject)
      if (!this.#isWatching) void this.#watch()
      const succeed = (result: T): void => {
        this.#ended++
        this.hasStalled = false
        resolve(result)
      }
      void call.then(succeed, reject).then(() => this.#waiting.delete(reject))
    })
  }

  async #watch(): Promise<void> {
    this.#isWatching = true
    for (let silent = 0, blamed = 0; this.#waiting.size > 0; ) {
      const ended = this.#ended
      await new Promise((resolve) => setTimeout(resolve, LOOK_MS))
      const isStalled = (): boolean => ended === this.#ended && this.#waiting.size > 0
      this.hasStalled = isStalled()
      const culprit = isStalled() ? await this.#findCulprit() : undefined
      silent = isStalled() ? silent + 1 : 0
      blamed = isStalled() && culprit !== undefined ? blamed + 1 : 0
      if (blamed < CULPRIT_LOOKS && silent < SILENT_LOOKS) continue
      this.isGivenUp = true
      for (const reject of this.#waiting) reject(culprit ?? noAnswer('the broker'))
      this.#waiting.clear()
    }
    this.#isWatching = false
  }
}
