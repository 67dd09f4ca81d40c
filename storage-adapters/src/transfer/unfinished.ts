/**
 * A restore or an import puts this key into a shard before its data, and deletes it once all shards have theirs. Without
 * it, half a shard would look like a whole one to a cluster that has never seen the rest.
 */
import type { Operation, StorageAdapter } from '../storage-adapter.ts'

const key = '!unfinished'

export const MARK_UNFINISHED: Operation = { kind: 'put', key, value: Uint8Array.of(1) }
export const MARK_FINISHED: Operation = { kind: 'delete', key }

/** Undefined: the shard has no such mark. Rejects with the StorageError of the adapter. */
export async function whyUnfinished(
  storage: Pick<StorageAdapter, 'get'>,
  shard: number,
): Promise<string | undefined> {
  if ((await storage.get(shard, key)) === undefined) return undefined
  return 'a restore or an import did not finish: run it again, into an empty storage'
}
