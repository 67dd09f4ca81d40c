/** Prints a page of a list that all brokers have made together, and says what it lacks. */
import type { Listed, OnNode } from '../administration-client.ts'
import type { Context } from '../context.ts'
import { exitCodes } from '../exit-codes.ts'
import { type Column, tableFor } from '../output.ts'

export interface Shown<T> {
  readonly columns: readonly Column[]
  readonly row: (item: OnNode<T>) => readonly string[]
}

export function show<T>(
  { output, format }: Context,
  { items, next, missingShards }: Listed<T>,
  { columns, row }: Shown<T>,
): number {
  if (missingShards !== undefined)
    output.warn(`the list may be incomplete: ${unserved(missingShards)}`)
  if (format === 'json') {
    output.json({ items, next: next ?? null, missingShards })
    return exitCodes.ok
  }
  output.print(tableFor({ output, format }, columns, items.map(row)))
  if (next !== undefined) output.warn(`there may be more: --after ${JSON.stringify(next)}`)
  return exitCodes.ok
}

export function unserved(shards: number): string {
  return `${shards} ${shards === 1 ? 'shard is' : 'shards are'} not served now`
}
