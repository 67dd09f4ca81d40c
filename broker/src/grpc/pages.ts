/** Pages of what operators list. */
import type { admin } from '@robust/proto'
import { answering } from './answering.ts'

export interface Page {
  readonly filter: string
  readonly after: string
  readonly limit: number
}

const PAGE_DEFAULT = 100
const PAGE_MAX = 10_000

export function pageOf({ filter, after, limit }: admin.ListRequest): Page {
  return { filter, after, limit: Math.min(limit || PAGE_DEFAULT, PAGE_MAX) }
}

export interface ShardLists {
  withShards<T>(list: () => Promise<T>): Promise<T & { listed: admin.ListedShards }>
}

/** Answers with a page of what shards keep, and says of which shards it is. */
export function listing<T>(lists: ShardLists, list: (page: Page) => Promise<T>) {
  return answering((request: admin.ListRequest) => lists.withShards(() => list(pageOf(request))))
}
