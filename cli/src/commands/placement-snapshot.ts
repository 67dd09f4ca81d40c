/** `robust placement snapshot`: each node's log made shorter now, or all metadata in a file elsewhere. */

import { backupHead, backupTail, parseBackup } from '@robust/placement'
import type { placement } from '@robust/proto'
import { noAnswer } from '../answers.ts'
import { addressesOf, type TargetOptions } from '../cluster/target.ts'
import type { Context } from '../context.ts'
import { CliError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { table } from '../output.ts'
import { connectedTo, lookAtLeader, takeSnapshot } from '../placement-client.ts'
import { cannotWrite, whyNotReplaced, writeWhole } from '../replaced-file.ts'
import { silent } from './placement.ts'

export interface SnapshotOptions extends TargetOptions {
  /** A file. */
  readonly out?: string
}

export async function placementSnapshot(
  context: Context,
  options: SnapshotOptions,
): Promise<number> {
  const { out } = options
  if (out !== undefined) {
    const refusal = await whyNotReplaced(out)
    if (refusal !== undefined) throw cannotWrite(out, refusal)
  }
  const addresses = addressesOf(context, options)
  const center = await lookAtLeader(addresses)
  const { best, leader } = center
  if (best === undefined) throw silent(addresses, center)
  if (out === undefined) return snapshotEach(context, best.members)
  if (leader === undefined) {
    const message = 'a backup is made by the leader, and there is none at the moment'
    throw new CliError('NO_LEADER', { message, exit: exitCodes.tryAgain })
  }
  const made = await writeWhole(out, async (append) => {
    const client = await connectedTo(leader.leaderAddress)
    const { index, nodeId, content } = await fetchMetadata(client).finally(() => client.close())
    await append(content)
    return { index, nodeId, bytes: content.byteLength }
  })
  if (context.format === 'json') context.output.json({ file: out, ...made })
  else {
    const { bytes, index, nodeId } = made
    const what = `${bytes} bytes, everything up to index ${index}, from ${nodeId}`
    context.output.print(`${out}: ${what}`)
  }
  return exitCodes.ok
}

async function snapshotEach(
  { output, format }: Context,
  members: readonly { readonly nodeId: string; readonly address: string }[],
): Promise<number> {
  const taken = await Promise.all(
    members.map(async ({ nodeId, address }) => {
      const answer = await takeSnapshot(address)
      const { index = null, bytes = null } = answer.kind === 'reply' ? answer.reply : {}
      return { node: nodeId, answer: answer.kind, index, bytes }
    }),
  )
  if (format === 'json') output.json(taken)
  else {
    const columns = ['INDEX', 'BYTES'].map((title) => ({ title, right: true }))
    const rows = taken.map(({ node, answer, index, bytes }) => [
      node,
      String(index ?? answer),
      String(bytes ?? '-'),
    ])
    output.print(table([{ title: 'NODE' }, ...columns], rows, output.paint))
  }
  if (taken.some(({ answer }) => answer === 'unknown')) return exitCodes.tryAgain
  return taken.every(({ index }) => index !== null) ? exitCodes.ok : exitCodes.failed
}

interface MetadataBackup {
  readonly index: number
  readonly nodeId: string
  /** The file that `placement start --restore` reads. */
  readonly content: Buffer
}

/** It bounds each part, not the whole: there may be much metadata. */
const SILENT_MS = 5_000

/** Asks the leader, whose client this is. `onFrozen` runs as soon as later changes can no longer get in. Throws REFUSED, NO_ANSWER. */
export async function fetchMetadata(
  client: placement.PlacementClient,
  onFrozen?: () => void,
  silentMs = SILENT_MS,
): Promise<MetadataBackup> {
  const parts: Uint8Array[] = []
  const call = client.backup({})
  let isSilent = false
  const silence = setTimeout(() => {
    isSilent = true
    call.cancel()
  }, silentMs)
  try {
    for await (const { kind } of call as AsyncIterable<placement.BackupPart>) {
      silence.refresh()
      if (kind?.$case === 'header') {
        onFrozen?.()
        parts.push(backupHead(kind.value))
      } else if (kind?.$case === 'chunk') parts.push(kind.value)
      else if (kind?.$case === 'sha256') parts.push(backupTail(kind.value))
    }
    const content = Buffer.concat(parts)
    const { index, nodeId } = parseBackup(content).head
    return { index, nodeId, content }
  } catch (error) {
    if (isSilent) throw noAnswer('the leader of the Placement Center')
    throw broken(error instanceof Error ? error.message : String(error))
  } finally {
    clearTimeout(silence)
  }
}

function broken(cause: string): CliError {
  const message = 'the backup did not arrive whole; no file was made'
  return new CliError('REFUSED', { message, cause, exit: exitCodes.failed })
}
