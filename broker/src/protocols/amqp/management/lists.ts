/** Lists as clients ask for them: sorted, a page at a time, and with some of the columns only. */

import { namePattern } from '../../../security/name-pattern.ts'
import { badRequest, type Call, HttpError } from './call.ts'
import { isObject, type JsonObject } from './json-values.ts'

const PAGE_SIZE = 100
const PAGE_SIZE_MAX = 500
/** Items that are completed at once. */
const AT_ONCE = 200

/** Adds what takes time to find out; only for items that are shown, unless the list is sorted by it. */
export type Complete = (item: JsonObject) => Promise<JsonObject>

export async function listed(
  { query }: Call,
  items: readonly JsonObject[],
  complete: Complete = (item) => Promise.resolve(item),
): Promise<unknown> {
  const sort = query.get('sort')?.split('.') ?? null
  const isLate = sort !== null && items.some((item) => at(item, sort) === undefined)
  const known = isLate ? await completed(items, complete) : items
  const sorted = sort === null ? known : sortedBy(known, sort, query.get('sort_reverse') === 'true')
  const finish = async (some: readonly JsonObject[]) =>
    columnsOf(query, isLate ? some : await completed(some, complete))
  const isPaged = query.has('page') || query.get('pagination') === 'true'
  if (!isPaged) return finish(sorted)
  const page = whole(query.get('page') ?? '1')
  const size = whole(query.get('page_size') ?? String(PAGE_SIZE))
  if (size > PAGE_SIZE_MAX) throw badRequest(`Page size must not exceed ${PAGE_SIZE_MAX}`)
  const found = sorted.filter(nameFilter(query))
  const start = (page - 1) * size
  if (start > 0 && start >= found.length) {
    const reason = `Page out of range, page: ${page} page size: ${size}, len: ${found.length}`
    throw new HttpError(400, 'page_out_of_range', reason)
  }
  const shown = await finish(found.slice(start, start + size))
  return {
    filtered_count: found.length,
    item_count: shown.length,
    items: shown,
    page,
    page_count: Math.max(1, Math.ceil(found.length / size)),
    page_size: size,
    total_count: items.length,
  }
}

async function completed(
  items: readonly JsonObject[],
  complete: Complete,
): Promise<readonly JsonObject[]> {
  const all: JsonObject[] = []
  for (let from = 0; from < items.length; from += AT_ONCE) {
    all.push(...(await Promise.all(items.slice(from, from + AT_ONCE).map(complete))))
  }
  return all
}

function whole(text: string): number {
  const value = Number(text)
  if (/^\d+$/.test(text) && value > 0) return value
  throw badRequest('Pagination parameters are invalid')
}

function nameFilter(query: URLSearchParams): (item: JsonObject) => boolean {
  const wanted = query.get('name') ?? ''
  if (wanted === '') return () => true
  if (query.get('use_regex') !== 'true') return ({ name }) => String(name).includes(wanted)
  const pattern = namePattern(wanted, { isPart: true })
  if (pattern === undefined) throw badRequest('name is no regular expression')
  return ({ name }) => pattern(String(name))
}

/** `path`: names of fields within each other. */
function at(item: JsonObject, path: readonly string[]): unknown {
  let value: unknown = item
  for (const name of path) {
    if (!isObject(value)) return undefined
    value = value[name]
  }
  return value
}

function sortedBy(
  items: readonly JsonObject[],
  path: readonly string[],
  isReverse: boolean,
): readonly JsonObject[] {
  const order = (one: unknown, other: unknown): number => {
    if (typeof one === 'number' && typeof other === 'number') return one - other
    const [a, b] = [String(one), String(other)]
    return a < b ? -1 : a > b ? 1 : 0
  }
  const sorted = items.toSorted((a, b) => order(at(a, path), at(b, path)))
  return isReverse ? sorted.reverse() : sorted
}

function columnsOf(query: URLSearchParams, items: readonly JsonObject[]): readonly JsonObject[] {
  const paths = query.get('columns')?.split(',') ?? []
  return paths.length === 0 ? items : items.map(pickerOf(paths))
}

type Picker = (item: JsonObject) => JsonObject

/** A request may name thousands of columns, so they are searched once for each field's name and not for each item. */
function pickerOf(paths: readonly string[]): Picker {
  const wanted = new Set(paths)
  const pickers = new Map<string, Picker | undefined>()
  const within = (name: string): Picker | undefined => {
    if (!pickers.has(name)) {
      const prefix = `${name}.`
      const inner = paths
        .filter((path) => path.startsWith(prefix))
        .map((path) => path.slice(prefix.length))
      pickers.set(name, inner.length > 0 ? pickerOf(inner) : undefined)
    }
    return pickers.get(name)
  }
  return (item) => {
    const found: Record<string, unknown> = {}
    for (const [name, value] of Object.entries(item)) {
      const picked = wanted.has(name) ? value : isObject(value) ? within(name)?.(value) : undefined
      if (picked !== undefined) found[name] = picked
    }
    return found
  }
}
