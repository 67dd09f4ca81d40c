/** Pages of several brokers, joined into one. Pure: the brokers are asked elsewhere. */

export interface JoinedPage<Item> {
  readonly items: readonly (Item & { readonly node: string })[]
  /** Position after which the next page begins; undefined: this is the last one. */
  readonly next: string | undefined
  /** No broker has listed so many shards, because they move or have no owner. It is absent when there are none. */
  readonly missingShards?: number
}

export interface BrokerPage<Item> {
  readonly node: string
  /** In the order of their names, `limit` at most. */
  readonly items: readonly Item[]
  /** The items are of these shards. It is absent when they belong to none, or the broker does not tell. */
  readonly listed?: { readonly shards: readonly number[] } | undefined
}

/** The first names of all brokers together. */
export function joinPages<Item>(
  pages: readonly BrokerPage<Item>[],
  { limit, shardCount }: { readonly limit: number; readonly shardCount: number },
  nameOf: (item: Item) => string,
): JoinedPage<Item> {
  const named = pages.flatMap(({ node, items }) =>
    items.map((item) => ({ name: nameOf(item), node, item })),
  )
  named.sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0))
  const shown = named.slice(0, limit)
  const isFull = named.length > limit || pages.some(({ items }) => items.length >= limit)
  const next = isFull ? shown[shown.length - 1]?.name : undefined
  const items = shown.map(({ node, item }) => ({ ...item, node }))
  const missingShards = shardCount - new Set(pages.flatMap(({ listed }) => listed?.shards)).size
  const isTold = pages.every(({ listed }) => listed !== undefined)
  return { items, next, ...(isTold && missingShards > 0 && { missingShards }) }
}
