/**
 * Headers exchange: a binding matches by the headers of the message. Argument `x-match` says how: `all` of the binding's
 * arguments (the usual) or `any`; those that begin with `x-` count with `all-with-x` and `any-with-x` only. An argument
 * without a value asks for the header, whatever it is. [AMQP 0-9-1 section 3.1.3.4]
 *
 * Bindings are found by what they ask for, so that those that ask for something else cost nothing: one that wants
 * everything by that which the fewest others want.
 */
import type { Value } from './exchanges.ts'
import type { BindingRule, ExchangeType, Matcher, RoutedMessage, Visit } from './matcher.ts'
import { forEachOf, type OneOrMore, sizeOf, withoutValue, withValue } from './one-or-more.ts'
import { jsonOf } from './value-text.ts'

const MATCH = 'x-match'
const KINDS: readonly Value[] = ['all', 'any', 'all-with-x', 'any-with-x']

export const headers: ExchangeType = {
  matcher: () => new HeadersMatcher(),
  bindingRefusal: ({ arguments: { [MATCH]: kind = 'all' } }) =>
    KINDS.includes(kind) ? undefined : `${MATCH} is one of ${KINDS.join(', ')}`,
}

class HeadersMatcher<B extends BindingRule> implements Matcher<B> {
  readonly isByHeaders = true
  /** By one wish. */
  readonly #bindings = new Map<string, OneOrMore<B>>()
  /** They want nothing, and match every message. */
  readonly #undemanding = new Set<B>()

  add(binding: B): void {
    const wishes = wishesOf(binding)
    if (isAny(binding)) {
      for (const wish of wishes) this.#put(wish, binding)
      return
    }
    const [first, ...others] = wishes
    if (first === undefined) {
      this.#undemanding.add(binding)
      return
    }
    const countOf = (wish: string): number => sizeOf(this.#bindings.get(wish))
    this.#put(
      others.reduce((rare, wish) => (countOf(wish) < countOf(rare) ? wish : rare), first),
      binding,
    )
  }

  remove(binding: B): void {
    this.#undemanding.delete(binding)
    for (const wish of wishesOf(binding)) {
      const left = withoutValue(this.#bindings.get(wish), binding)
      if (left === undefined) this.#bindings.delete(wish)
      else this.#bindings.set(wish, left)
    }
  }

  match(message: RoutedMessage, visit: Visit<B>): void {
    for (const binding of this.#undemanding) visit(binding)
    if (this.#bindings.size === 0) return
    const has = new Set<string>()
    for (const [name, value] of Object.entries(message.headers())) {
      has.add(wishOf(name, null)).add(wishOf(name, value))
    }
    for (const wish of has) {
      forEachOf(this.#bindings.get(wish), (binding) => {
        if (isAny(binding) || wishesOf(binding).every((wish) => has.has(wish))) visit(binding)
      })
    }
  }

  #put(wish: string, binding: B): void {
    this.#bindings.set(wish, withValue(this.#bindings.get(wish), binding))
  }
}

function kindOf({ arguments: { [MATCH]: kind } }: BindingRule): string {
  return typeof kind === 'string' ? kind : 'all'
}

function isAny(binding: BindingRule): boolean {
  return kindOf(binding).startsWith('any')
}

function wishesOf(binding: BindingRule): string[] {
  const countsAll = kindOf(binding).endsWith('-with-x')
  const wishes: string[] = []
  for (const name in binding.arguments) {
    if (name === MATCH || (!countsAll && name.startsWith('x-'))) continue
    wishes.push(wishOf(name, binding.arguments[name] as Value))
  }
  return wishes
}

/** A header with its value, as text; null: with any. */
function wishOf(name: string, value: Value): string {
  if (value === null) return name
  // Most are texts, which need no JSON.
  return typeof value === 'string' ? `${name}\0"${value}` : `${name}\0${jsonOf(value)}`
}
