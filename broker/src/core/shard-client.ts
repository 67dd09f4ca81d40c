/**
 * Asks the owner of a shard, wherever it is, and asks again while the shard moves. Safe since every request
 * may be repeated.
 */
import { BrokerError, SilentShardError } from './errors.ts'
import { answer, answerNow, type HostedShards } from './hosted-shard.ts'
import { SHARD_RETRY_MS, SHARD_RETRY_MS_MAX, SHARD_WAIT_MS } from './limits.ts'
import type { Clock } from './ports/clock.ts'
import type { Directory } from './ports/directory.ts'
import type { Peers } from './ports/peers.ts'
import {
  type Answered,
  type ShardReply,
  type ShardRequest,
  UNKNOWN_REQUEST,
} from './shard-requests.ts'

export interface ShardClientOptions {
  readonly directory: Directory
  readonly hosted: HostedShards
  readonly peers: Peers
  readonly clock: Clock
}

export interface Asked {
  /** `isHere`: the owner is this broker, and its answer cannot be lost on the way. */
  readonly request: (isHere: boolean) => ShardRequest
  /** How long an owner is looked for, ms. */
  readonly waitMs: number
  /** Given up: the owner is told, and nobody else is asked. */
  readonly signal?: AbortSignal | undefined
  /** It must not be carried out twice: when the outcome is unknown nobody is asked again. */
  readonly isOnce?: boolean
  /** Runs after each try that may have been carried out, or not. */
  readonly onUnknown?: (() => void) | undefined
}

export class ShardClient {
  readonly #options: ShardClientOptions
  #waiting: (() => void)[] = []
  /** The number of changes of ownership so far. */
  #changes = 0

  constructor(options: ShardClientOptions) {
    this.#options = options
  }

  /** Ownership has changed: requests that wait try again at once. */
  changed(): void {
    this.#changes++
    const waiting = this.#waiting
    this.#waiting = []
    for (const wake of waiting) wake()
  }

  /** Asks the owner when that is this broker and needs no waiting. Undefined: use `call`, which says why. */
  now(shard: number, request: ShardRequest): Answered | undefined {
    try {
      return answerNow(this.#options.hosted, shard, request)
    } catch (error) {
      if (error instanceof BrokerError) return undefined
      throw error
    }
  }

  /**
   * Rejects with BrokerError: TAKEN_OVER, REFUSED, NOT_FOUND, or UNAVAILABLE when nobody answered in time.
   */
  call(shard: number, request: ShardRequest, waitMs = SHARD_WAIT_MS): Promise<Answered> {
    return this.ask(shard, { request: () => request, waitMs })
  }

  /** Does the same as `call` with a request that changes from one try to the next. */
  async ask(shard: number, asked: Asked): Promise<Answered> {
    const { clock } = this.#options
    const deadline = clock.nowMs() + asked.waitMs
    let pauseMs = SHARD_RETRY_MS
    for (;;) {
      const before = this.#changes
      const isSent = this.#reaches(shard)
      const reply = await this.#try(shard, asked)
      if (reply?.status === 'ok') return reply
      if (reply !== undefined) refuse(reply)
      const isUnknown = reply === undefined ? isSent : reply.status === 'failed'
      if (isUnknown) asked.onUnknown?.()
      if (asked.isOnce === true && isUnknown) {
        throw new BrokerError('UNAVAILABLE', `shard ${shard} may have done it, or not`)
      }
      if (clock.nowMs() >= deadline || asked.signal?.aborted === true) {
        throw this.#silence(shard, reply)
      }
      // The answer may come from the owner of before, after the news of the next one.
      if (this.#changes !== before) continue
      await this.#pause(pauseMs)
      pauseMs = Math.min(pauseMs * 2, SHARD_RETRY_MS_MAX)
    }
  }

  #try(shard: number, { request, signal }: Asked): Promise<ShardReply | undefined> {
    const { directory, hosted, peers, clock } = this.#options
    if (hosted.get(shard) !== undefined) {
      return answer(hosted, shard, { request: request(true), clock, signal })
    }
    const owner = directory.owner(shard)
    if (owner === undefined || owner.node === directory.self) return Promise.resolve(undefined)
    return peers.request(owner.node, shard, { request: request(false), signal })
  }

  #silence(shard: number, reply: ShardReply | undefined): BrokerError {
    const { directory } = this.#options
    const owner = directory.owner(shard)?.node ?? directory.self
    if (owner !== directory.self && !this.#reaches(shard)) {
      const message = `shard ${shard} is with ${owner}, to which there is no link`
      return new BrokerError('UNAVAILABLE', message)
    }
    const detail = reply?.status === 'failed' ? `: ${reply.detail}` : ''
    return new SilentShardError(`shard ${shard} does not answer${detail}`)
  }

  /** Whether a request would leave this broker, or is answered here. */
  #reaches(shard: number): boolean {
    const { directory, hosted, peers } = this.#options
    const owner = directory.owner(shard)?.node
    if (hosted.get(shard) !== undefined) return true
    return owner !== undefined && owner !== directory.self && peers.streamOf(owner) !== undefined
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#options.clock.after(ms, resolve)
      this.#waiting.push(() => {
        timer.cancel()
        resolve()
      })
    })
  }
}

/** Throws what cannot be mended by asking again. */
function refuse(reply: ShardReply): void {
  switch (reply.status) {
    case 'taken-over':
      throw new BrokerError('TAKEN_OVER', 'another connection has the session')
    case 'refused':
      // The owner is of the version before: the shard moves when that broker is replaced.
      if (reply.detail === UNKNOWN_REQUEST) return
      throw new BrokerError('REFUSED', reply.detail)
    case 'not-found':
      throw new BrokerError('NOT_FOUND', reply.detail)
    case 'ok':
    case 'failed':
    case 'not-owner':
      return
    default:
      reply satisfies never
  }
}
