/**
 * Tokens of the newest exactly-once messages, delayed records and dead letters in a log, by which a repetition is known: whoever
 * published one sends it again when the owner of the log dies before its answer. The tokens of a batch are a key in its commit,
 * until a checkpoint replaces those keys. They are never read from records, since clients can write any header.
 */
import type { StorageAdapter } from '@robust/storage-adapters'
import { forgetOldest } from '../forget-oldest.ts'
import { TOKENS_REMEMBERED_MAX } from '../limits.ts'
import { repeatedToken } from '../queues/headers.ts'
import type { ShardWriter } from '../shard-writer.ts'
import { decodeJson, encodeJson, rangeOf, scanAll } from '../stored.ts'
import { batchTokensKey, tokensKey } from './log-keys.ts'

export class MessageTokens {
  readonly #log: string
  readonly #writer: ShardWriter
  /** The oldest first. */
  readonly #tokens = new Set<string>()
  /** The records of these are not staged yet. */
  readonly #pending: string[] = []
  /** The keys of batches since the last checkpoint begin here, and hold so many tokens. */
  #recent: { readonly from: string; count: number } | undefined

  constructor(log: string, writer: ShardWriter) {
    this.#log = log
    this.#writer = writer
  }

  /** Rejects with a StorageError. */
  async load(storage: StorageAdapter): Promise<void> {
    const checkpoint = tokensKey(this.#log)
    for await (const { key, value } of scanAll(storage, this.#writer.shard, rangeOf(checkpoint))) {
      const tokens = decodeJson<string[]>(value)
      for (const token of tokens) this.#note(token)
      if (key !== checkpoint) this.#countRecent(key, tokens.length)
    }
  }

  get hasPending(): boolean {
    return this.#pending.length > 0
  }

  has(token: string): boolean {
    return this.#tokens.has(token)
  }

  /** The record of the token waits for the end of the turn. */
  notePending(given: string): void {
    const token = repeatedToken(given)
    if (this.has(token)) return
    this.#note(token)
    this.#pending.push(token)
  }

  /** The caller has staged the batch of the pending tokens at this offset, in the same commit. */
  stage(base: number): void {
    if (!this.hasPending) return
    const tokens = this.#pending.splice(0)
    const key = batchTokensKey(this.#log, base)
    if (this.#countRecent(key, tokens.length) >= TOKENS_REMEMBERED_MAX) this.checkpoint()
    else this.#writer.put(key, encodeJson(tokens))
  }

  checkpoint(): void {
    if (this.#recent === undefined) return
    // A token that is stored ahead of its record would make the next owner drop the repetition of a lost message.
    const staged = [...this.#tokens].slice(0, Math.max(0, this.#tokens.size - this.#pending.length))
    const key = tokensKey(this.#log)
    this.#writer.put(key, encodeJson(staged))
    this.#writer.deleteRange(this.#recent.from, rangeOf(key).to)
    this.#recent = undefined
  }

  #note(token: string): void {
    forgetOldest(this.#tokens.add(token), TOKENS_REMEMBERED_MAX)
  }

  #countRecent(key: string, tokens: number): number {
    this.#recent ??= { from: key, count: 0 }
    this.#recent.count += tokens
    return this.#recent.count
  }
}
