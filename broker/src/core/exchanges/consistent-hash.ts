/**
 * Consistent hash exchange: each message goes by one of the bindings, always the same for a routing key, or for the header
 * that argument `hash-header` of the exchange names. The routing key of a binding is its weight. A binding that comes or
 * goes takes or leaves its share, and the other keys stay where they are: each binding draws a number for the key, and the
 * highest one wins. That looks at all bindings of the exchange, of which there are as many as there are consumers.
 */
import { hashOf } from '../shard-hash.ts'
import type { BindingRule, ExchangeType, Matcher, RoutedMessage, Visit } from './matcher.ts'
import { jsonOf } from './value-text.ts'

const HEADER = 'hash-header'
const PROPERTY = 'hash-property'

export const consistentHash: ExchangeType = {
  matcher: ({ [HEADER]: header }) =>
    new HashMatcher(typeof header === 'string' ? header : undefined),
  refusal: ({ [HEADER]: header, [PROPERTY]: property }) => {
    if (property !== undefined) return `${PROPERTY} is not supported; ${HEADER} is`
    return header === undefined || typeof header === 'string' ? undefined : `${HEADER} is a text`
  },
  bindingRefusal: ({ routingKey }) =>
    weightOf(routingKey) > 0 ? undefined : 'the routing key is a weight: a whole number above 0',
}

class HashMatcher<B extends BindingRule> implements Matcher<B> {
  readonly isByHeaders: boolean
  /** With the hash of where each leads to. */
  readonly #bindings = new Map<B, number>()
  readonly #header: string | undefined

  constructor(header: string | undefined) {
    this.#header = header
    this.isByHeaders = header !== undefined
  }

  add(binding: B): void {
    this.#bindings.set(binding, hashOf(binding.to))
  }

  remove(binding: B): void {
    this.#bindings.delete(binding)
  }

  match(message: RoutedMessage, visit: Visit<B>): void {
    const key = hashOf(this.#hashed(message))
    const gone = new Set<B>()
    while (gone.size < this.#bindings.size) {
      const chosen = this.#chosen(key, gone)
      if (chosen === undefined || visit(chosen)) return
      gone.add(chosen)
    }
  }

  #hashed({ routingKey, headers }: RoutedMessage): string {
    if (this.#header === undefined) return routingKey
    return jsonOf(headers()[this.#header] ?? '')
  }

  #chosen(key: number, gone: ReadonlySet<B>): B | undefined {
    let chosen: B | undefined
    let highest = Number.NEGATIVE_INFINITY
    for (const [binding, hash] of this.#bindings) {
      const drawn = Math.log(drawnFrom(key, hash)) / weightOf(binding.routingKey)
      if (drawn <= highest || gone.has(binding)) continue
      highest = drawn
      chosen = binding
    }
    return chosen
  }
}

/** Between 0 and 1, and spread evenly. */
function drawnFrom(key: number, binding: number): number {
  let hash = Math.imul(key ^ binding, 0x9e3779b1) ^ Math.imul(binding, 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 16), 0x21f0aaad)
  hash = Math.imul(hash ^ (hash >>> 15), 0x735a2d97)
  hash ^= hash >>> 15
  return ((hash >>> 0) + 0.5) / 2 ** 32
}

/** 0: it is none. */
function weightOf(routingKey: string): number {
  return /^[0-9]{1,9}$/.test(routingKey) ? Number(routingKey) : 0
}
