/** Whether a storage that is there already is free for a new cluster. */
import { isRedis, withoutPassword } from '../cluster/topology.ts'
import type { Context } from '../context.ts'
import { CliError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { withStorage } from './storage-open.ts'

/** An import for a new cluster leaves this epoch; a cluster's own begin above it. */
const importedEpoch = 1

function hintFor(url: string): string {
  if (isRedis(url)) return `another prefix (?prefix=NAME), or robust storage take-over ${url}`
  if (url.startsWith('leveldb:')) return `another folder, or robust storage take-over ${url}`
  return 'another storage node, or robust storage take-over with the URL that it was started with'
}

/** The fences of another cluster would keep a new one out for ever: that is said before anything starts. */
export async function refuseForeignData(context: Context, storageUrl: string): Promise<void> {
  await withStorage(context, { url: storageUrl, forReading: true }, async (adapter) => {
    const [shard] = await adapter.shards()
    const epoch = shard === undefined ? 0 : (await adapter.stats(shard)).epoch
    if (epoch <= importedEpoch) return exitCodes.ok
    const url = withoutPassword(storageUrl)
    throw new CliError('CLUSTER_EXISTS', {
      message: `${url} holds the data of another cluster`,
      cause: `shard ${shard} has epoch ${epoch}. If an interrupted restore left it, remove it and restore again`,
      hint: hintFor(url),
      exit: exitCodes.cannotCreate,
    })
  })
}
