/** A tool tells every broker the same; the owner of the group knows whether one of them has done it (`shards/resets.ts`). */
import { type Call, shardOfGroup } from '../call.ts'
import type { ResetCalls } from '../shards/resets.ts'

const RESETS_MS = 500

export interface JoinedReset {
  /** Another broker has done it a moment ago. */
  readonly isDone: boolean
  /** Says that this one has. */
  readonly note: () => Promise<unknown>
}

export async function joinReset(
  { services, host, command }: Call,
  { group, wish }: { readonly group: string; readonly wish: string },
): Promise<JoinedReset> {
  const reset = { group, wish, broker: host.toString('hex'), request: command.opaque }
  // Brokers of the version before do not know these calls; then every broker resets.
  const ask = <N extends keyof ResetCalls>(name: N) =>
    services.calls
      .ask(shardOfGroup(services, group), [name, reset], { waitMs: RESETS_MS })
      .catch(() => undefined)
  return { isDone: (await ask('joinReset'))?.isDone === true, note: () => ask('noteReset') }
}
