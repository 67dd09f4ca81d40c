/**
 * An index of filters (`a/+/c`, `a/#`) that finds the values whose filter matches an address. Filters without a
 * wildcard, which are most, are looked up as they are; the others are in a radix trie. That has a node only where
 * filters part or end, so a filter costs two nodes at most, however many levels it has. Matches come in no order.
 */
import { SpreadMap } from './spread-map.ts'

export type AddResult = 'first' | 'added' | 'replaced'
export type RemoveResult = 'last' | 'removed' | 'absent'

/** One value as it is, several by their keys. */
type Values<T> = T | Map<string, T>

/** A run of levels: those of `filter` from the parent's `end` to this one's. */
class Node<T> {
  /** Any filter that has led through here. */
  readonly filter: string
  /** The start of the next level, in every filter below. */
  readonly end: number
  /** By their first level, unless that is a wildcard. */
  children: Map<string, Node<T>> | undefined
  /** The child that begins with `+`. */
  any: Node<T> | undefined
  /** The child `#`. */
  rest: Node<T> | undefined
  /** Values of the filter that ends here. */
  values: Values<T> | undefined

  constructor(filter: string, end: number) {
    this.filter = filter
    this.end = end
  }
}

export class FilterIndex<T> {
  readonly #root = new Node<T>('', 0)
  /** Filters without a wildcard. */
  readonly #exact = new SpreadMap<Values<T>>()
  /** How many of those begin with a level of the system's. */
  readonly #exactBelow = new Map<string, number>()
  /** Filters in the trie. */
  #wild = 0
  #size = 0
  readonly #keyOf: (value: T) => string

  /** `keyOf`: two values of one filter are the same when their keys are. A value is no Map and not undefined. */
  constructor(keyOf: (value: T) => string) {
    this.#keyOf = keyOf
  }

  /** Number of (filter, key) pairs. */
  get size(): number {
    return this.#size
  }

  /** `first`: no other key had this filter. */
  add(filter: string, value: T): AddResult {
    const node = hasWildcard(filter) ? insert(this.#root, filter) : undefined
    const known = node === undefined ? this.#exact.get(filter) : node.values
    const isKnown = known !== undefined && this.#valueOf(known, this.#keyOf(value)) !== undefined
    const values = known === undefined ? value : this.#with(known, value)
    if (node === undefined) this.#exact.set(filter, values)
    else node.values = values
    if (isKnown) return 'replaced'
    this.#size++
    if (known !== undefined) return 'added'
    if (node === undefined) this.#countBelow(filter, 1)
    else this.#wild++
    return 'first'
  }

  #countBelow(filter: string, by: number): void {
    if (!filter.startsWith('$')) return
    const level = levelAt(filter, 0)
    const count = (this.#exactBelow.get(level) ?? 0) + by
    if (count > 0) this.#exactBelow.set(level, count)
    else this.#exactBelow.delete(level)
  }

  /** `last`: no key has this filter any more. */
  remove(filter: string, key: string): RemoveResult {
    const values = this.#valuesOf(filter)
    if (values === undefined || this.#valueOf(values, key) === undefined) return 'absent'
    this.#size--
    if (values instanceof Map && values.size > 1) {
      values.delete(key)
      return 'removed'
    }
    if (hasWildcard(filter)) {
      clear(pathTo(this.#root, filter))
      this.#wild--
    } else {
      this.#exact.delete(filter)
      this.#countBelow(filter, -1)
    }
    return 'last'
  }

  get(filter: string, key: string): T | undefined {
    const values = this.#valuesOf(filter)
    return values === undefined ? undefined : this.#valueOf(values, key)
  }

  #valuesOf(filter: string): Values<T> | undefined {
    return hasWildcard(filter) ? pathTo(this.#root, filter).at(-1)?.values : this.#exact.get(filter)
  }

  /** Calls `visit` for each value whose filter matches; a value with several matching filters is seen for each. */
  match(address: string, visit: (value: T) => void): void {
    if (this.#size === 0) return
    const values = this.#exact.get(address)
    if (values !== undefined) visitAll(values, visit)
    if (this.#wild > 0) walk(this.#root, address, visit)
  }

  /** False: nothing here matches any address that begins with the level, which begins with `$`. */
  reaches(level: string): boolean {
    return this.#exactBelow.has(level) || this.#root.children?.has(level) === true
  }

  /** Each filter that has a value, once. */
  filters(): string[] {
    const found = [...this.#exact.keys()]
    const waiting = [this.#root]
    for (let node = waiting.pop(); node !== undefined; node = waiting.pop()) {
      if (node.values !== undefined) found.push(node.filter.slice(0, node.end - 1))
      for (const child of childrenOf(node)) waiting.push(child)
    }
    return found
  }

  #valueOf(values: Values<T>, key: string): T | undefined {
    if (values instanceof Map) return values.get(key)
    return this.#keyOf(values) === key ? values : undefined
  }

  #with(known: Values<T>, value: T): Values<T> {
    const key = this.#keyOf(value)
    if (known instanceof Map) return known.set(key, value)
    const knownKey = this.#keyOf(known)
    if (knownKey === key) return value
    return new Map([
      [knownKey, known],
      [key, value],
    ])
  }
}

/** A node whose levels are yet to be compared, from `from` in its filter and `at` in the address. */
interface Step<T> {
  readonly node: Node<T>
  readonly from: number
  readonly at: number
}

/** No recursion: an address may have more levels than the stack has room for. */
function walk<T>(root: Node<T>, address: string, visit: (value: T) => void): void {
  const steps: Step<T>[] = [{ node: root, from: 0, at: 0 }]
  for (let step = steps.pop(); step !== undefined; step = steps.pop()) {
    const at = follow(step, address)
    if (at < 0) continue
    const { children, any, rest, values, end } = step.node
    // Wildcards at the first level leave `$` addresses alone: they are the system's own. [MQTT-4.7.2-1]
    const wildcards = at > 0 || !address.startsWith('$')
    // `a/#` matches `a` itself too, so `rest` counts at every depth including the last.
    if (rest?.values !== undefined && wildcards) visitAll(rest.values, visit)
    if (at > address.length) {
      if (values !== undefined) visitAll(values, visit)
      continue
    }
    if (any !== undefined && wildcards) steps.push({ node: any, from: end, at })
    if (children === undefined) continue
    const level = levelAt(address, at)
    const node = children.get(level)
    if (node) steps.push({ node, from: end + level.length + 1, at: at + level.length + 1 })
  }
}

function visitAll<T>(values: Values<T>, visit: (value: T) => void): void {
  if (values instanceof Map) for (const value of values.values()) visit(value)
  else visit(values)
}

function levelAt(text: string, at: number): string {
  const end = text.indexOf('/', at)
  return end < 0 ? text.slice(at) : text.slice(at, end)
}

const PLUS = 0x2b
const HASH = 0x23
const SLASH = 0x2f

/** The last level ends with a slash like the others. */
function codeAt(text: string, at: number): number {
  return at < text.length ? text.charCodeAt(at) : SLASH
}

/** The place in the address after the node's levels: behind its end if nothing is left, -1 if they differ. */
function follow<T>({ node: { filter, end }, from, at }: Step<T>, address: string): number {
  let i = from
  let j = at
  while (i < end) {
    let code = codeAt(filter, i)
    if (code === HASH) return address.length + 1
    if (j > address.length) return -1
    if (code === PLUS) {
      i += 2
      j = address.indexOf('/', j) + 1 || address.length + 1
      continue
    }
    do {
      code = codeAt(filter, i++)
      if (code !== codeAt(address, j++)) return -1
    } while (code !== SLASH)
  }
  return j
}

/** Whether one filter matches one address; the same rules as the index. */
export function filterMatches(filter: string, address: string): boolean {
  const wanted = filter.split('/')
  const levels = address.split('/')
  if (address.startsWith('$') && (wanted[0] === '+' || wanted[0] === '#')) return false
  for (let i = 0; i < wanted.length; i++) {
    if (wanted[i] === '#') return true
    if (i >= levels.length) return false
    if (wanted[i] !== '+' && wanted[i] !== levels[i]) return false
  }
  return wanted.length === levels.length
}

export function hasWildcard(filter: string): boolean {
  return filter.includes('+') || filter.includes('#')
}

function* childrenOf<T>({ any, rest, children }: Node<T>): Generator<Node<T>> {
  if (any !== undefined) yield any
  if (rest !== undefined) yield rest
  if (children !== undefined) yield* children.values()
}

/** The child that begins with the filter's next level. */
function childFor<T>(node: Node<T>, filter: string): Node<T> | undefined {
  const level = levelAt(filter, node.end)
  if (level === '#') return node.rest
  return level === '+' ? node.any : node.children?.get(level)
}

function setChildFor<T>(node: Node<T>, filter: string, child: Node<T> | undefined): void {
  const level = levelAt(filter, node.end)
  if (level === '#') node.rest = child
  else if (level === '+') node.any = child
  else if (child === undefined) node.children?.delete(level)
  else {
    node.children ??= new Map()
    node.children.set(level, child)
  }
}

/** The end of those of the node's levels that the filter has too. */
function commonEnd<T>(node: Node<T>, filter: string, from: number): number {
  let end = from
  for (let at = from; at < node.end && at <= filter.length; at++) {
    const code = codeAt(filter, at)
    if (code !== codeAt(node.filter, at)) break
    if (code === SLASH) end = at + 1
  }
  return end
}

/** The node at which the filter ends, which is made if there is none. */
function insert<T>(root: Node<T>, filter: string): Node<T> {
  let node = root
  while (node.end <= filter.length) {
    const child = childFor(node, filter)
    const end = child === undefined ? filter.length + 1 : commonEnd(child, filter, node.end)
    if (end === child?.end) {
      node = child
      continue
    }
    const made = new Node<T>(filter, end)
    if (child !== undefined) setChildFor(made, child.filter, child)
    setChildFor(node, filter, made)
    node = made
  }
  return node
}

/** The nodes from the root to the one at which the filter ends; empty if there is none. */
function pathTo<T>(root: Node<T>, filter: string): Node<T>[] {
  const path = [root]
  for (let node = root; node.end <= filter.length; ) {
    const child = childFor(node, filter)
    if (child === undefined || commonEnd(child, filter, node.end) < child.end) return []
    path.push(child)
    node = child
  }
  return path
}

/** Takes the values from the last node of the path, and the nodes at which nothing parts or ends any more. */
function clear<T>(path: Node<T>[]): void {
  let node = path.pop() as Node<T>
  node.values = undefined
  for (const parent of path.reverse()) {
    // A large Map is not iterated: it would pass over every entry that was deleted from its front.
    if (node.values !== undefined || (node.children?.size ?? 0) > 1) return
    const [child, another] = childrenOf(node)
    if (another !== undefined) return
    setChildFor(parent, node.filter, child)
    node = parent
  }
}
