/**
 * Keeps the order of what this broker sends to one destination: a shard, or a queue. All messages of a flow are with
 * one owner at a time. While the owner before still has some, or has sent some back, later ones wait.
 */
import type { HostedShard, HostedShards } from './hosted-shard.ts'
import type { Message } from './message.ts'
import type { Directory, ShardOwner } from './ports/directory.ts'
import type { Destination } from './ports/peers.ts'

/** A published message, and what is still to be confirmed. */
export interface Published {
  readonly message: Message
  /** Grows with each message. */
  readonly order: number
}

/** One message for one destination. */
export interface Parcel<T extends Published> {
  readonly published: T
  readonly place: Destination
}

/** A shard that is served here, or its owner elsewhere. */
export type Target = HostedShard | ShardOwner

export function isHere(target: Target): target is HostedShard {
  return 'writer' in target
}

export class Flow<T extends Published> {
  readonly shard: number
  /** Names the owner that has what is in flight: the served shard itself, or the epoch of an owner elsewhere. */
  #owner: HostedShard | number = 0
  #inFlight = 0
  /** Came back, in any order. All of them are older than what waits. */
  #returned: Parcel<T>[] = []
  #waiting: Parcel<T>[] = []
  /** Monotonic, ms: the owner has sent something back and is not asked again before. */
  retryAtMs = 0
  /** Nothing that waits is sent while storage is full. */
  awaitsRoom = false

  constructor(shard: number) {
    this.shard = shard
  }

  get length(): number {
    return this.#returned.length + this.#waiting.length
  }

  get isIdle(): boolean {
    return this.#inFlight === 0 && this.length === 0
  }

  /** True: the next message may go to this target now, and counts as in flight. */
  admits(target: Target | undefined): boolean {
    if (target === undefined || this.length > 0) return false
    const owner = isHere(target) ? target : target.epoch
    if (this.#inFlight > 0 && this.#owner !== owner) return false
    this.#owner = owner
    this.#inFlight++
    return true
  }

  wait(parcel: Parcel<T>): void {
    this.#waiting.push(parcel)
  }

  /** The owner has the message. */
  arrived(): void {
    this.#inFlight--
  }

  /** The owner did not take the message. */
  returned(parcel: Parcel<T>): void {
    this.#inFlight--
    this.#returned.push(parcel)
  }

  /** Whether what waits may be sent again: nothing is in flight, and the pause is over or the owner is another one. */
  isReady(target: Target | undefined, nowMs: number): boolean {
    if (this.#inFlight > 0 || this.length === 0 || target === undefined) return false
    return nowMs >= this.retryAtMs || this.#owner !== (isHere(target) ? target : target.epoch)
  }

  /** Takes out what waits and is so. */
  remove(isSo: (published: T) => boolean): Parcel<T>[] {
    const removed: Parcel<T>[] = []
    const keeps = (parcel: Parcel<T>): boolean => {
      const goes = isSo(parcel.published)
      if (goes) removed.push(parcel)
      return !goes
    }
    this.#returned = this.#returned.filter(keeps)
    this.#waiting = this.#waiting.filter(keeps)
    return removed
  }

  /** Everything that waits, in the order of publishing. The caller sends it again, or lets it wait again. */
  take(): Parcel<T>[] {
    const all = this.#returned
    all.sort((one, other) => one.published.order - other.published.order)
    for (const parcel of this.#waiting) all.push(parcel)
    this.#returned = []
    this.#waiting = []
    this.retryAtMs = 0
    return all
  }
}

/** Undefined: the shard has no owner that is known. */
export function targetOf(
  shard: number,
  { directory, hosted }: { readonly directory: Directory; readonly hosted: HostedShards },
): Target | undefined {
  const here = hosted.get(shard)
  if (here !== undefined && !here.writer.lost) return here
  const owner = directory.owner(shard)
  return owner?.node === directory.self ? undefined : owner
}
