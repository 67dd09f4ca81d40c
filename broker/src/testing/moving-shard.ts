/** A cluster of one shard, which is about to get another owner. */
import { createMemoryStorage } from '@robust/storage-adapters'
import { CoreCluster } from './core-cluster.ts'

/** `owner` has the shard, `next` is to get it, and `far` has the client that the test is about. */
export async function movingShard() {
  const cluster = new CoreCluster(createMemoryStorage(), 1)
  const nodes = { far: cluster.join('far'), next: cluster.join('next') }
  cluster.join('owner')
  await cluster.ownAll(() => 'owner')
  return { cluster, ...nodes }
}
