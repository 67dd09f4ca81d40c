/**
 * Batches that one connection was told to send again. A log takes any sequence from a producer that it does not know, so a
 * later batch that was under way already would overtake a refused first one, which librdkafka then reports as delivered.
 * Demanding sequence 0 instead would stop producers that a log has forgotten, or whose topic was made anew.
 */
import { baseSequence, batchHeaderBytes, producerEpoch, producerId } from '@robust/storage-adapters'
import { forgetOldest } from '../forget-oldest.ts'
import type { Producers } from './producers.ts'

const GAPS_MAX = 10_000

/** `partition` is any text that tells partitions apart; batches may be malformed. */
export class SequenceGaps {
  /** The lowest sequence that is owed. */
  readonly #gaps = new Map<string, number>()

  refused(partition: string, batch: Uint8Array): void {
    const key = keyOf(partition, batch)
    if (key === '') return
    this.#gaps.set(key, Math.min(baseSequence(batch), this.#gaps.get(key) ?? Infinity))
    forgetOldest(this.#gaps, GAPS_MAX)
  }

  /** False: an earlier batch must come first. True ends the gap: from here on the log sees to the order. */
  admits(partition: string, batch: Uint8Array, producers: Producers): boolean {
    if (this.#gaps.size === 0) return true
    const key = keyOf(partition, batch)
    const owed = this.#gaps.get(key)
    if (owed === undefined) return true
    if (baseSequence(batch) > owed && !producers.knows(producerId(batch))) return false
    this.#gaps.delete(key)
    return true
  }
}

/** Empty: the batch has no sequence. */
function keyOf(partition: string, batch: Uint8Array): string {
  if (batch.length < batchHeaderBytes || producerId(batch) < 0 || baseSequence(batch) < 0) return ''
  return `${producerId(batch)}/${producerEpoch(batch)}/${partition}`
}
