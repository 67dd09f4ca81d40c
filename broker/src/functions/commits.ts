/**
 * Transactions of clients over queues of any shards. What one does is stored as a whole, and then done, by the next owner
 * if need be: all of it or nothing, whoever dies. Each part may be repeated: queues know moves by their names, and receipts.
 */
import type { StorageAdapter } from '@robust/storage-adapters'
import { BrokerError, unlessGone } from '../core/errors.ts'
import type { Clock } from '../core/ports/clock.ts'
import { type CommitPlan, decodePlan, type Send } from '../core/queues/commit-plan.ts'
import type { CommitResult } from '../core/queues/committing.ts'
import { bodyBytesOf } from '../core/queues/headers.ts'
import type { QueueReply, QueueRequest } from '../core/queues/queue-requests.ts'
import { requireCommitted, type ShardWriter } from '../core/shard-writer.ts'
import { rangeOf, scanAll } from '../core/stored.ts'
import type { Queue } from './queue.ts'

export interface CommitResources {
  /** Asks any queue by its key. Rejects with BrokerError. */
  readonly ask: (queue: string, request: QueueRequest) => Promise<QueueReply>
  /** Resolves when everybody has it but queues. */
  readonly publish: (published: CommitPlan['published'][number]) => Promise<void>
  /** Undefined: metadata is known up to the version. Else resolves when it is, or with false after a while. */
  readonly reached: (version: number) => Promise<boolean> | undefined
}

export interface CommitsOptions extends CommitResources {
  readonly writer: ShardWriter
  readonly storage: StorageAdapter
  readonly clock: Clock
  readonly onError: (error: Error) => void
  /** Opens a queue of this shard. Rejects with BrokerError, or with a StorageError. */
  readonly open: (queue: string) => Promise<Pick<Queue, 'settleAsOne'>>
}

type Ending = Exclude<CommitResult, 'too-large'>

/** Never change them: stored data is found by them. */
const PREFIX = 'queue-commit/'
/** Every queue has room for its messages: nothing can refuse them any more. */
const DECIDED = 'queue-commit-decided/'
/** The plan is not decided, and other queues keep messages for it. Older brokers do not look here. */
const KEEPING = 'queue-commit-keeping/'
const RETRY_MS = 200
/** Messages are kept for so long after the broker of their transaction has died. */
const KEPT_MS = 30_000
const GIVE_BACK = { kind: 'release', delayMs: undefined, failed: true } as const

export class Commits {
  readonly #options: CommitsOptions
  readonly #stored = new Map<string, Uint8Array>()
  readonly #keeping = new Map<string, Uint8Array>()
  readonly #decided = new Set<string>()
  readonly #running = new Map<string, Promise<Ending>>()
  #stopped = false

  constructor(options: CommitsOptions) {
    this.#options = options
  }

  async load(): Promise<void> {
    const { storage, writer } = this.#options
    for await (const { key, value } of scanAll(storage, writer.shard, rangeOf(PREFIX))) {
      this.#stored.set(key.slice(PREFIX.length), value)
    }
    for await (const { key, value } of scanAll(storage, writer.shard, rangeOf(KEEPING))) {
      this.#keeping.set(key.slice(KEEPING.length), value)
    }
    for await (const { key } of scanAll(storage, writer.shard, rangeOf(DECIDED))) {
      this.#decided.add(key.slice(DECIDED.length))
    }
  }

  /** Goes on with what the owner before has begun. */
  start(): void {
    for (const [id, plan] of new Map([...this.#keeping, ...this.#stored])) {
      this.#run(id, plan, this.#stored.has(id)).catch((error: unknown) => {
        if (!(error instanceof BrokerError)) {
          this.#options.onError(error instanceof Error ? error : new Error(String(error)))
        }
      })
    }
    this.#stored.clear()
    this.#keeping.clear()
  }

  stop(): void {
    this.#stopped = true
  }

  /**
   * Resolves when all of it is done, or with why nothing of it has happened. The same again, by its id, does nothing more.
   * Rejects with BrokerError UNAVAILABLE: the next owner knows.
   */
  async commit(id: string, plan: Uint8Array): Promise<Ending> {
    return this.#running.get(id) ?? this.#run(id, plan, false)
  }

  async #committed(): Promise<void> {
    requireCommitted(await new Promise((resolve) => this.#options.writer.onCommit(resolve)))
  }

  #run(id: string, plan: Uint8Array, isStored: boolean): Promise<Ending> {
    const done = this.#carryOut(id, plan, isStored).finally(() => this.#running.delete(id))
    this.#running.set(id, done)
    return done
  }

  async #carryOut(id: string, bytes: Uint8Array, isStored: boolean): Promise<Ending> {
    const plan = decodePlan(bytes)
    const { sends, settlements, published, knownAt = 0, decidedBy } = plan
    // Else a queue that was just made would be taken for one that is gone.
    await this.#options.reached(knownAt)
    const { writer } = this.#options
    const limited = sends.filter(({ isLimited }) => isLimited === true)
    if (limited.length === 0) {
      if (!isStored && !(await this.#decideAndStore(id, plan, bytes))) return 'overtaken'
    } else if (!this.#decided.has(id)) {
      if (!isStored) writer.put(`${PREFIX}${id}`, bytes)
      await this.#committed()
      if (!(await this.#reserve(id, limited))) return this.#giveUp(id, limited, 'refused')
      const note = (): void => writer.put(`${DECIDED}${id}`, new Uint8Array(0))
      if (!(await this.#decide(id, plan, note))) return this.#giveUp(id, limited, 'overtaken')
    }
    // A plan that was stored before may be that of an older broker, which has settled nothing with it.
    const unsettled = settlements.filter(({ queue }) => isStored || queue !== decidedBy)
    await Promise.all([
      // These do not wait for the sends: their messages would go to others if the client's broker died meanwhile.
      ...unsettled.map(({ queue, settlements: some }) =>
        this.#insist(queue, { kind: 'settle', settlements: some }),
      ),
      ...sends.map(({ queue, records }) =>
        this.#insist(queue, { kind: 'send', records, reserved: id }),
      ),
    ])
    await Promise.all(published.map((each) => this.#options.publish(each)))
    writer.delete(`${PREFIX}${id}`)
    if (limited.length > 0) writer.delete(`${DECIDED}${id}`)
    this.#decided.delete(id)
    return 'accepted'
  }

  /** Stores the plan with its decision, and before it if the next owner would have to give kept messages back. */
  async #decideAndStore(id: string, plan: CommitPlan, bytes: Uint8Array): Promise<boolean> {
    const { writer } = this.#options
    const store = (): void => writer.put(`${PREFIX}${id}`, bytes)
    if (keptFor(plan).length === 0) return this.#decide(id, plan, store)
    writer.put(`${KEEPING}${id}`, bytes)
    await this.#committed()
    const forget = (): void => writer.delete(`${KEEPING}${id}`)
    const replace = (): void => {
      forget()
      store()
    }
    if (await this.#decide(id, plan, replace)) return true
    forget()
    // The next owner must not carry out what the client was told has failed.
    await this.#committed()
    return false
  }

  /** Stores what `stage` writes in one commit with the settlements of the deciding queue. False: neither has happened. */
  async #decide(id: string, plan: CommitPlan, stage: () => void): Promise<boolean> {
    const deciding = plan.settlements.find(({ queue }) => queue === plan.decidedBy)
    const others = keptFor(plan)
    const isOvertaken = others.length > 0 && !(await this.#keep(others))
    const stopRenewing = others.length > 0 && !isOvertaken ? this.#renew(others) : undefined
    try {
      const queue = deciding && (await this.#options.open(deciding.queue).catch(unlessGone))
      if (deciding !== undefined && queue !== undefined) {
        if (await queue.settleAsOne(id, deciding.settlements, { stage, isOvertaken })) return true
      } else if (!isOvertaken) {
        stage()
        await this.#committed()
        return true
      }
    } finally {
      if (stopRenewing !== undefined) await stopRenewing()
    }
    await this.#giveBack(others)
    return false
  }

  /** Has the queues keep their messages from other consumers. False: one of the messages is not the client's any more. */
  async #keep(queues: CommitPlan['settlements']): Promise<boolean> {
    const replies = await Promise.all(queues.map((each) => this.#insist(each.queue, keeping(each))))
    return replies.every(isGranted)
  }

  /** A decision may wait for storage for longer than messages are kept. The returned function resolves when no renewal is under way. */
  #renew(queues: CommitPlan['settlements']): () => Promise<unknown> {
    const { ask, clock } = this.#options
    let asked: Promise<unknown> = Promise.resolve()
    const renew = (): void => {
      // None waits for the one before: a lease is longer at once, but the answer waits for storage too.
      asked = Promise.allSettled([asked, ...queues.map((each) => ask(each.queue, keeping(each)))])
      timer = clock.after(KEPT_MS / 3, renew)
    }
    let timer = clock.after(KEPT_MS / 3, renew)
    return () => {
      timer.cancel()
      return asked
    }
  }

  /** Messages that were kept have no consumer any more whose end would give them back. */
  async #giveBack(queues: CommitPlan['settlements']): Promise<void> {
    await Promise.all(
      queues.map(({ queue, settlements: kept }) => {
        const settlements = kept.map(({ receipt }) => ({ receipt, action: GIVE_BACK }))
        return this.#insist(queue, { kind: 'settle', settlements })
      }),
    )
  }

  async #giveUp(id: string, limited: readonly Send[], ending: Ending): Promise<Ending> {
    this.#options.writer.delete(`${PREFIX}${id}`)
    // The next owner must not carry out what the client was told has failed.
    await this.#committed()
    // A send without messages gives the room back.
    await Promise.all(
      limited.map(({ queue }) => this.#insist(queue, { kind: 'send', records: [], reserved: id })),
    )
    return ending
  }

  /** False: a queue has no room. */
  async #reserve(id: string, sends: readonly Send[]): Promise<boolean> {
    const replies = await Promise.all(
      sends.map(({ queue, records }) => {
        const bytes = records.reduce((sum, record) => sum + bodyBytesOf(record), 0)
        return this.#insist(queue, { kind: 'reserve', id, messages: records.length, bytes })
      }),
    )
    return replies.every(isGranted)
  }

  /** Until it is answered. Undefined: the queue is gone. Rejects with BrokerError when the shard is. */
  async #insist(queue: string, request: QueueRequest): Promise<QueueReply | undefined> {
    const { ask, clock, writer } = this.#options
    for (;;) {
      if (this.#stopped || writer.lost) {
        throw new BrokerError('UNAVAILABLE', 'another broker goes on with the transaction')
      }
      try {
        return await ask(queue, request)
      } catch (error) {
        if (!(error instanceof BrokerError)) throw error
        if (error.code === 'NOT_FOUND') return undefined
        await new Promise<void>((resolve) => clock.after(RETRY_MS, resolve))
      }
    }
  }
}

/** Gives the queues that keep their messages until the decision. A transaction that publishes nothing can pass no message on twice. */
function keptFor({
  sends,
  published,
  settlements,
  decidedBy,
}: CommitPlan): CommitPlan['settlements'] {
  if (decidedBy === undefined || sends.length + published.length === 0) return []
  return settlements.filter(({ queue }) => queue !== decidedBy)
}

function keeping({ settlements }: CommitPlan['settlements'][number]): QueueRequest {
  const receipts = settlements.map(({ receipt }) => receipt)
  return { kind: 'resume', receipts, leaseMs: KEPT_MS, asOne: true }
}

function isGranted(reply: QueueReply | undefined): boolean {
  return reply?.kind !== 'done' || reply.existed
}
