/** A command that waits because storage is away, or has lost data, says so. It goes on waiting for some seconds, since storage is usually back by then. */
import { setTimeout as sleep } from 'node:timers/promises'
import { inspectBroker } from './clients.ts'
import { leaderStatus } from './cluster/readiness.ts'
import type { Context } from './context.ts'

/** Most commands end before the first look. */
const LOOK_MS = 1_000

/** Never rejects. */
export async function watchStorage(
  { output, ended }: Context,
  placement: readonly string[],
): Promise<void> {
  let brokers: string[] = []
  /** The broker whose wait was told, until it is over. */
  let waiting: string | undefined
  let isLossTold = false
  try {
    for (;;) {
      await sleep(LOOK_MS, undefined, { signal: ended, ref: false })
      if (brokers.length === 0) {
        const nodes = (await leaderStatus(placement))?.metadata?.nodes ?? []
        brokers = nodes.map(({ grpcAddress }) => grpcAddress)
      }
      // Brokers take turns, since only its owner knows that a shard has lost data.
      const broker = brokers.shift()
      const reply = broker === undefined || ended.aborted ? undefined : await inspectBroker(broker)
      if (broker === undefined || reply === undefined || ended.aborted) continue
      brokers.push(broker)
      const { nodeId, storageAvailable, storageTrouble, shards } = reply
      if (storageAvailable && waiting === nodeId) waiting = undefined
      if (!storageAvailable && waiting === undefined) {
        waiting = nodeId
        output.warn(`${nodeId} waits for storage: ${storageTrouble}`)
      }
      if (!isLossTold && shards.some(({ state }) => state === 'data-loss')) {
        isLossTold = true
        output.warn(`${nodeId} has shards with DATA_LOSS, and does not serve what is in them`)
      }
    }
  } catch {
    // The command has ended, or fails by itself for the same reason.
  }
}
