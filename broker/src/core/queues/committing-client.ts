/** Transactions over queues: one plan of all that they do, for a shard that sees to it. */
import type { NewRecord } from '@robust/storage-adapters'
import { unlessGone } from '../errors.ts'
import type { Routing } from '../exchanges/exchanges.ts'
import { type Message, MOVE_TOKEN, withAddress } from '../message.ts'
import { toRecord } from '../record.ts'
import type { Router } from '../router.ts'
import { type CommitPlan, encodePlan, fits, fitsWithIds } from './commit-plan.ts'
import type { CommitRequest, CommitResult, Committing } from './committing.ts'
import { HEADER, textHeader, withHeader, withHeaders } from './headers.ts'
import { isLimited, tellsOfOverflow } from './queue-policy.ts'
import type { QueueReply, QueueRequest, Received } from './queue-requests.ts'
import { knownAtOf, type QueueTable } from './queue-table.ts'
import type { SettlementAction } from './receipt.ts'
import type { Stamp, Stamps } from './stamps.ts'

export interface CommittingOptions {
  readonly table: Pick<QueueTable, 'knownOf' | 'definitionOf'>
  readonly router: Pick<Router, 'routeWith'>
  readonly ask: (queue: string, request: QueueRequest) => Promise<QueueReply>
  readonly recordOf: (message: Message) => NewRecord
  /** These are not the stamps of single messages, which would leave gaps in their ranges. */
  readonly stamps: Stamps
  /** Never the same twice. */
  readonly newId: () => string
}

export class CommittingClient implements Committing {
  readonly #options: CommittingOptions

  constructor(options: CommittingOptions) {
    this.#options = options
  }

  async commit(request: CommitRequest): Promise<CommitResult> {
    const { ask, newId, table } = this.#options
    const id = newId()
    const plan = this.#planOf(id, request)
    const deduplicated = plan.sends.filter(
      ({ queue }) => (table.definitionOf(queue)?.policy.deduplicationMs ?? 0) > 0,
    )
    if (!fits(plan) || !deduplicated.every(fitsWithIds)) return 'too-large'
    // A queue that was deleted meanwhile wants nothing any more, and cannot see to the others.
    const queues = [...plan.sends, ...plan.settlements]
      .map(({ queue }) => queue)
      .filter((queue) => table.knownOf(queue) !== undefined)
    // Any shard can see to a plan that has no queue, so the name of a stream or an address picks one.
    const other = plan.published[0]?.routing
    const at =
      plan.decidedBy ??
      queues[0] ??
      (other && (other.queues?.[0]?.queue ?? other.addresses[0] ?? id))
    if (at === undefined) return 'accepted'
    const only = onlyRequestOf(id, plan)
    if (only !== undefined) {
      await ask(at, only).catch(unlessGone)
      return 'accepted'
    }
    const reply = await ask(at, { kind: 'commit', id, plan: encodePlan(plan) })
    if (reply.kind === 'settled') return 'overtaken'
    return reply.kind === 'done' && reply.existed ? 'accepted' : 'refused'
  }

  #planOf(id: string, { messages, settled }: CommitRequest): CommitPlan {
    const sends = new Map<string, NewRecord[]>()
    const settlements = new Map<
      string,
      { receipt: Received['receipt']; action: SettlementAction }[]
    >()
    const published: CommitPlan['published'][number][] = []
    for (const [at, { message, routing }] of messages.entries()) {
      const [address = ''] = routing.addresses
      const record = this.#options.recordOf(withAddress(message, address))
      for (const { queue, delayMs = 0 } of this.#queuesOf(routing)) {
        listIn(sends, queue).push(this.#recordFor(queue, record, delayMs))
      }
      const { addresses, delayedAddresses = [] } = routing
      const streams = routing.queues.filter(({ isStream }) => isStream === true)
      if (addresses.length + delayedAddresses.length + streams.length > 0) {
        const rest = { queues: streams, addresses, delayedAddresses }
        // In a queue's record the id that the sender gave would be read as a token, and others with that id dropped.
        const plain = toRecord(withAddress(message, address))
        // Topics and sessions have no stamps, and know by this token a message of a plan that is carried out again.
        const token = [HEADER.messageId, Buffer.from(`${MOVE_TOKEN}${id}/${at}`)] as const
        const named = address === '' ? plain : withHeader(plain, token)
        published.push({ record: named, routing: { ...rest, stamps: this.#stampsFor(rest) } })
      }
    }
    for (const { message, action } of settled) {
      const { receipt } = message
      // A stream keeps its messages, and would refuse to hear of them.
      if (this.#options.table.knownOf(receipt.queue)?.stream !== undefined) continue
      listIn(settlements, receipt.queue).push({ receipt, action })
    }
    const streams = new Set(
      published.flatMap(({ routing }) => routing.queues?.map(({ queue }) => queue) ?? []),
    )
    const versions = [...sends.keys(), ...settlements.keys(), ...streams].map((queue) => {
      const known = this.#options.table.knownOf(queue)
      return known === undefined ? 0 : knownAtOf(known)
    })
    return {
      knownAt: Math.max(0, ...versions),
      decidedBy: [...settlements.keys()].find(
        (queue) => this.#options.table.definitionOf(queue) !== undefined,
      ),
      sends: Array.from(sends, ([queue, records]) => ({
        queue,
        records,
        ...(this.#isLimited(queue) && { isLimited: true }),
      })),
      settlements: Array.from(settlements, ([queue, some]) => ({ queue, settlements: some })),
      published,
    }
  }

  /** A queue that drops messages to make room is not asked, since it would drop some for a transaction that may fail. */
  #isLimited(queue: string): boolean {
    const policy = this.#options.table.definitionOf(queue)?.policy
    if (policy === undefined) return false
    return isLimited(policy) && tellsOfOverflow(policy)
  }

  /** They are in the plan, so a stream knows a message whichever broker carries the plan out again. */
  #stampsFor({ queues, addresses }: Routing): Record<string, Stamp> {
    const { router, stamps } = this.#options
    const found: Record<string, Stamp> = {}
    for (const address of ['', ...addresses]) {
      for (const { log, isStream } of router.routeWith(address === '' ? queues : [], address)
        .logs) {
        if (isStream === true) found[log] ??= stamps.next(log)
      }
    }
    return found
  }

  #queuesOf({ queues, addresses }: Routing) {
    if (addresses.length === 0 && queues.length === 1 && !queues[0]?.isStream) return queues
    const own = queues.filter(({ isStream }) => isStream !== true)
    const found = new Map(own.map((bound) => [bound.queue, bound]))
    for (const address of addresses) {
      for (const bound of this.#options.router.routeWith([], address).queues) {
        if (!found.has(bound.queue)) found.set(bound.queue, bound)
      }
    }
    return found.values()
  }

  /** Makes the record that the owner would store of a published message. */
  #recordFor(queue: string, record: NewRecord, delayMs: number): NewRecord {
    const isOrdered = this.#options.table.knownOf(queue)?.policy.order === 'group'
    if (!isOrdered && delayMs === 0) return record
    const group = textHeader(record, HEADER.group) ?? textHeader(record, HEADER.address)
    return withHeaders(record, {
      ...(isOrdered && { [HEADER.group]: group }),
      ...(delayMs > 0 && { [HEADER.deliverAt]: String(record.timestamp + delayMs) }),
    })
  }
}

/** A queue stores a request in one commit, so a transaction that is one request needs no stored plan. */
function onlyRequestOf(
  id: string,
  { sends, settlements, published }: CommitPlan,
): QueueRequest | undefined {
  if (sends.length + settlements.length > 1 || published.length > 0) return undefined
  const [send] = sends
  if (send === undefined) return { kind: 'settle', settlements: settlements[0]?.settlements ?? [] }
  return send.isLimited === true ? undefined : { kind: 'send', records: send.records, reserved: id }
}

function listIn<T>(lists: Map<string, T[]>, name: string): T[] {
  const known = lists.get(name) ?? []
  lists.set(name, known)
  return known
}
