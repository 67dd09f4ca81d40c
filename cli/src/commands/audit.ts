/** `robust audit`: the audit logs of all Placement Center nodes as one, since each may have gaps. */
import type { AuditEntry, placement } from '@robust/proto'
import { askLeader } from '../clients.ts'
import { addressesOf, type TargetOptions } from '../cluster/target.ts'
import type { Context } from '../context.ts'
import { exitCodes } from '../exit-codes.ts'
import { tableWithText } from '../output.ts'
import { lookAtCenter } from '../placement-client.ts'
import { silent } from './placement.ts'

export interface AuditOptions extends TargetOptions {
  readonly filter?: string
  readonly limit: number
}

export async function audit(context: Context, options: AuditOptions): Promise<number> {
  const { output, format } = context
  const { filter = '', limit } = options
  const center = await lookAtCenter(addressesOf(context, options))
  const all = [...center.answers.keys()]
  if (center.best === undefined) throw silent(all, center)
  const addresses = all.filter((address) => center.answers.get(address)?.kind === 'reply')
  const asked = addresses.map((address) =>
    askLeader<placement.AuditReply>([address], (client, call, done) =>
      client.audit({ filter, limit }, call.metadata, call.options, done),
    ),
  )
  const answers = await Promise.allSettled(asked)
  const failed = addresses.filter((_, at) => answers[at]?.status === 'rejected')
  if (failed.length === addresses.length) await asked[0]
  const away = all.filter((address) => !addresses.includes(address) || failed.includes(address))
  if (away.length > 0) output.warn(`entries may be missing: no answer from ${away.join(', ')}`)
  const lines = new Set(
    answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value.entries : [])),
  )
  const entries = Array.from(lines, (line) => JSON.parse(line) as AuditEntry)
    .sort((one, other) => one.revision - other.revision)
    .slice(-limit)
  if (format === 'json') output.json(entries)
  else {
    const columns = ['TIME', 'BY', 'FROM', 'CHANGE'].map((title) => ({ title }))
    const rows = entries.map((entry) => [entry.time, entry.by, entry.from, changeOf(entry)])
    output.print(tableWithText(context, columns, rows))
  }
  return exitCodes.ok
}

function changeOf({ action, subject, before, after, changed = [] }: AuditEntry): string {
  const part = (value: unknown) =>
    changed.length === 0
      ? value
      : Object.fromEntries(
          Object.entries(Object(value)).filter(([field]) => changed.includes(field)),
        )
  const values = [before, after].filter((value) => value !== undefined)
  return `${action} ${subject} ${values.map((value) => JSON.stringify(part(value))).join(' -> ')}`.trimEnd()
}
