/**
 * Messages that are published at a time: kept on a shard until then, by the block for delays. Published first and
 * forgotten after, so that an owner that dies in between publishes again; an exactly-once message has its token.
 */
import type { NewRecord } from '@robust/storage-adapters'
import { DeadlineTimer } from '../core/deadline-timer.ts'
import type { Message, SetAside } from '../core/message.ts'
import { HEADER, withHeaders } from '../core/queues/headers.ts'
import type { Delayed } from '../core/queues/queue-requests.ts'
import { fromRecord, toRecord } from '../core/record.ts'
import type { HostedSchedule, ScheduleRequest } from '../core/schedule.ts'
import { requireCommitted } from '../core/shard-writer.ts'
import { type BacklogOptions, Backlogs } from './backlogs.ts'
import { Delay } from './delay.ts'

export interface ScheduledOptions extends BacklogOptions {
  /** Settles when the message is with everyone who may have it, or set aside for them. */
  readonly publish: (message: Message, setAside: SetAside) => Promise<void>
}

const PREFIX = 'scheduled/'
const BEGUN = 'schedule-begun'
const UNDER_WAY_MAX = 256
const RETRY_MS = 1_000
const PAGE = 128
/** Messages that fall due without a break go in rounds: each round costs three commits, and wakes every consumer. */
const ROUND_MS = 4

export class Scheduled implements HostedSchedule {
  readonly #options: ScheduledOptions
  readonly #delay: Delay
  readonly #backlogs: Backlogs
  readonly #alarm: DeadlineTimer
  #underWay = 0
  #roundAtMs = 0
  #stopped = false

  constructor(options: ScheduledOptions) {
    const { writer, storage, clock } = options
    this.#options = options
    this.#delay = new Delay({ prefix: PREFIX, writer, storage })
    this.#backlogs = new Backlogs(options)
    this.#alarm = new DeadlineTimer(clock, () => this.#due())
  }

  async load(): Promise<void> {
    await this.#delay.load(0)
    await this.#backlogs.load()
  }

  start(): void {
    this.#backlogs.start()
    this.#due()
  }

  async schedule({ message, dueAtMs, stamp }: ScheduleRequest): Promise<string> {
    const handle = this.#delay.add(recordOf(message), dueAtMs, stamp)
    this.#arm()
    await this.#committed()
    return handle
  }

  async cancel(handle: string, address: string): Promise<boolean> {
    // A handle begins with its time. The owner before may have published the message since then.
    if (Number.parseInt(handle, 10) <= this.#options.clock.wallMs()) return false
    const isMeant = (record: NewRecord): boolean =>
      address === '' || messageOf(record, 0).address === address
    const isCancelled = await this.#delay.cancel(handle, isMeant)
    if (isCancelled) await this.#committed()
    return isCancelled
  }

  async cancelAll(isMeant: (address: string) => boolean): Promise<number> {
    // The list comes from storage, which must have what is staged.
    await this.#committed()
    let found = 0
    for (let after: string | undefined = ''; after !== undefined; ) {
      const page: Delayed[] = await this.#delay.list(after, PAGE)
      const meant = page.filter(({ record }) => isMeant(messageOf(record, 0).address))
      for (const { handle } of meant) await this.#delay.cancel(handle)
      found += meant.length
      after = page.at(-1)?.handle
    }
    this.#backlogs.cancelAll(isMeant)
    return found
  }

  /** Rejects when the shard is lost. */
  async #committed(): Promise<void> {
    const { writer } = this.#options
    requireCommitted(await new Promise((resolve) => writer.onCommit(resolve)))
  }

  stop(): void {
    this.#stopped = true
    this.#alarm.stop()
    this.#backlogs.stop()
  }

  #arm(): void {
    if (this.#stopped || this.#underWay >= UNDER_WAY_MAX) return
    const dueAtMs = this.#delay.nextDueAtMs
    const nextRoundMs = this.#roundAtMs + ROUND_MS
    const isSoon = dueAtMs !== undefined && dueAtMs > this.#roundAtMs && dueAtMs < nextRoundMs
    this.#alarm.set(isSoon ? nextRoundMs : dueAtMs)
  }

  #due(): void {
    if (this.#stopped) return
    const { clock, writer } = this.#options
    const due = this.#delay.startDue(clock.wallMs(), UNDER_WAY_MAX - this.#underWay)
    if (due.length > 0) {
      this.#underWay += due.length
      this.#roundAtMs = clock.wallMs()
      // An owner that is one no more finds out before it publishes what is another's.
      writer.put(BEGUN, new Uint8Array(0))
      writer.onCommit((outcome) => {
        if (outcome === 'lost') return
        for (const { handle, record } of due) void this.#publish(handle, record)
      })
    }
    this.#delay.refill().then(
      () => this.#arm(),
      (error: unknown) => {
        this.#failed(error)
        clock.after(RETRY_MS, () => this.#arm())
      },
    )
  }

  async #publish(handle: string, record: NewRecord): Promise<void> {
    const { clock, publish } = this.#options
    while (!this.#stopped) {
      try {
        await publish(messageOf(record, clock.wallMs()), this.#backlogs.setAside(handle))
        break
      } catch (error) {
        this.#failed(error)
        await new Promise<void>((resolve) => clock.after(RETRY_MS, resolve))
      }
    }
    this.#underWay--
    if (this.#stopped) return
    this.#delay.finishDue(handle)
    this.#arm()
  }

  #failed(error: unknown): void {
    if (this.#stopped) return
    this.#options.onError(error instanceof Error ? error : new Error(String(error)))
  }
}

/** Makes a record that keeps the message's expiry, which counts from the time when it is published. */
function recordOf(message: Message): NewRecord {
  const lifeMs = message.expiresAtMs === 0 ? 0 : message.expiresAtMs - message.timestampMs
  return withHeaders(toRecord(message), {
    [HEADER.expiresAt]: lifeMs > 0 ? String(lifeMs) : undefined,
  })
}

function messageOf(record: NewRecord, nowMs: number): Message {
  // Its batch has nothing else in it.
  const { message } = fromRecord({ ...record, offset: 0 }, (view) => view)
  const expiresAtMs = message.expiresAtMs === 0 ? 0 : nowMs + message.expiresAtMs
  return { ...message, timestampMs: nowMs, expiresAtMs }
}
