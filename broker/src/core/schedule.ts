/** Messages that are published at a time, on an owned shard, as the core uses them. How is in `functions/scheduled.ts`. */
import type { Message } from './message.ts'
import type { Stamp } from './queues/stamps.ts'

export interface ScheduleRequest {
  readonly message: Message
  /** Wall clock, ms. */
  readonly dueAtMs: number
  /** A request that is repeated has the same one. A broker of the version before sends none. */
  readonly stamp?: Stamp | undefined
}

export interface HostedSchedule {
  /** Rejects with a StorageError. */
  load(): Promise<void>
  start(): void
  /** Durable when it resolves, with what it can be cancelled by. */
  schedule(request: ScheduleRequest): Promise<string>
  /**
   * False: there is none at the address, or its time has come. Handles can be guessed, so the address keeps a client from the
   * messages of others. A broker of the version before names an empty one, which stands for any.
   */
  cancel(handle: string, address: string): Promise<boolean>
  /** Reads every message, and stages the removal of those that are meant. Resolves with how many it found. */
  cancelAll(isMeant: (address: string) => boolean): Promise<number>
  stop(): void
}
