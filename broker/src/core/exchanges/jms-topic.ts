/**
 * The exchange by which RabbitMQ's JMS client selects what its subscribers get: a binding matches when its selector is true of
 * the headers, whatever the routing key is. The client compiles selectors to terms of Erlang.
 */
import { isLike, LikeBudget, likeParts } from '../like.ts'
import { computed, difference, isNumeric, type Numeric } from '../longs.ts'
import { parseTerm, type Term } from './erlang-term.ts'
import type { Arguments } from './exchanges.ts'
import type { BindingRule, ExchangeType, Matcher, RoutedMessage, Visit } from './matcher.ts'

const SELECTOR = 'rjms_erlang_selector'

/** Undefined is unknown: what compares it is neither true nor false. */
type Result = string | Numeric | boolean | undefined
type Evaluate = (headers: Arguments, budget: LikeBudget) => Result

export const jmsTopic: ExchangeType = {
  matcher: () => new JmsTopicMatcher(),
  bindingRefusal: ({ arguments: { [SELECTOR]: selector } }) =>
    compile(selector) === undefined ? `cannot parse selector '${String(selector)}'` : undefined,
}

class JmsTopicMatcher<B extends BindingRule> implements Matcher<B> {
  readonly isByHeaders = true
  readonly #bindings = new Map<B, Evaluate>()

  add(binding: B): void {
    const evaluate = compile(binding.arguments[SELECTOR])
    if (evaluate !== undefined) this.#bindings.set(binding, evaluate)
  }

  remove(binding: B): void {
    this.#bindings.delete(binding)
  }

  match(message: RoutedMessage, visit: Visit<B>): void {
    if (this.#bindings.size === 0) return
    const headers = message.headers()
    for (const [binding, evaluate] of this.#bindings) {
      if (evaluate(headers, new LikeBudget()) === true) visit(binding)
    }
  }
}

/** Undefined: it is no selector. */
function compile(selector: unknown): Evaluate | undefined {
  const term = typeof selector === 'string' ? parseTerm(selector) : undefined
  try {
    return term && evaluatorOf(term)
  } catch (error) {
    if (error instanceof SyntaxError) return undefined
    throw error
  }
}

/** Throws SyntaxError. */
function evaluatorOf(term: Term): Evaluate {
  if (term.kind === 'number' || term.kind === 'text') return () => term.value
  if (term.kind === 'atom' && (term.value === 'true' || term.value === 'false')) {
    return () => term.value === 'true'
  }
  if (term.kind !== 'tuple') throw new SyntaxError('a list or a name by itself')
  const [operator, ...operands] = term.items
  const name = operator?.kind === 'atom' ? operator.value : ''
  const build = Object.hasOwn(OPERATORS, name) ? OPERATORS[name] : undefined
  if (build === undefined) throw new SyntaxError(`no operator is called ${name}`)
  return build(operands)
}

type Build = (operands: readonly Term[]) => Evaluate

const not = (value: Result): Result => (typeof value === 'boolean' ? !value : undefined)

/** Throws SyntaxError. */
function all(operands: readonly Term[], count: number): Evaluate[] {
  if (operands.length !== count) throw new SyntaxError(`${count} operands are wanted`)
  return operands.map(evaluatorOf)
}

function unary(apply: (value: Result) => Result): Build {
  return (operands) => {
    const [of] = all(operands, 1) as [Evaluate]
    return (headers, budget) => apply(of(headers, budget))
  }
}

function binary(apply: (left: Result, right: Result) => Result): Build {
  return (operands) => {
    const [left, right] = all(operands, 2) as [Evaluate, Evaluate]
    return (headers, budget) => apply(left(headers, budget), right(headers, budget))
  }
}

/** Values of different kinds are not in any order. */
function comparing(compare: (left: string | number, right: string | number) => boolean): Build {
  return binary((left, right) => {
    if (left === undefined || right === undefined) return undefined
    if (isNumeric(left) && isNumeric(right)) return compare(difference(left, right), 0)
    if (typeof left !== typeof right || typeof left === 'boolean') return false
    return compare(left as string, right as string)
  })
}

const equal = binary((left, right) => {
  if (left === undefined || right === undefined) return undefined
  return left === right || (isNumeric(left) && isNumeric(right) && difference(left, right) === 0)
})

function arithmetic(sign: string): Build {
  return binary((left, right) =>
    isNumeric(left) && isNumeric(right) ? computed(sign, left, right) : undefined,
  )
}

/** `{Op, Value, {range, From, To}}`, or without the inner tuple. */
const between: Build = (operands) => {
  const [value, from, to] = operands
  const range = from?.kind === 'tuple' && to === undefined ? from.items.slice(1) : [from, to]
  const [of, low, high] = all(
    [value, ...range].filter((one) => one !== undefined),
    3,
  ) as [...[Evaluate, Evaluate, Evaluate]]
  return (headers, budget) => {
    const [found, least, most] = [of(headers, budget), low(headers, budget), high(headers, budget)]
    if (found === undefined || least === undefined || most === undefined) return undefined
    if (!isNumeric(found) || !isNumeric(least) || !isNumeric(most)) return false
    return difference(found, least) >= 0 && difference(found, most) <= 0
  }
}

const within: Build = ([value, list]) => {
  if (value === undefined || list?.kind !== 'list') throw new SyntaxError('a list is wanted')
  const of = evaluatorOf(value)
  const values = new Set(list.items.map((item) => evaluatorOf(item)({}, new LikeBudget())))
  return (headers, budget) => {
    const found = of(headers, budget)
    return found === undefined ? undefined : values.has(found)
  }
}

const like: Build = ([value, pattern, escapeBy]) => {
  if (value === undefined || pattern?.kind !== 'text') throw new SyntaxError('a pattern is wanted')
  const of = evaluatorOf(value)
  const parts = likeParts(pattern.value, escapeBy?.kind === 'text' ? escapeBy.value : undefined)
  return (headers, budget) => {
    const found = of(headers, budget)
    return found === undefined
      ? undefined
      : typeof found === 'string' && isLike(found, parts, budget)
  }
}

function negated(build: Build): Build {
  return (operands) => {
    const evaluate = build(operands)
    return (headers, budget) => not(evaluate(headers, budget))
  }
}

const OPERATORS: Readonly<Record<string, Build | undefined>> = {
  ident: ([name]) => {
    if (name?.kind !== 'text') throw new SyntaxError('a name is wanted')
    return (headers) => {
      const value = Object.hasOwn(headers, name.value) ? headers[name.value] : undefined
      return typeof value === 'object' ? undefined : value
    }
  },
  not: unary(not),
  is_null: unary((value) => value === undefined),
  not_null: unary((value) => value !== undefined),
  and: binary((left, right) => {
    if (left === false || right === false) return false
    return left === true && right === true ? true : undefined
  }),
  or: binary((left, right) => {
    if (left === true || right === true) return true
    return left === false && right === false ? false : undefined
  }),
  '=': equal,
  '<>': negated(equal),
  '<': comparing((left, right) => left < right),
  '<=': comparing((left, right) => left <= right),
  '>': comparing((left, right) => left > right),
  '>=': comparing((left, right) => left >= right),
  '+': (operands) =>
    operands.length === 1 ? evaluatorOf(operands[0] as Term) : arithmetic('+')(operands),
  '-': (operands) =>
    operands.length === 1
      ? unary((value) => (isNumeric(value) ? -value : undefined))(operands)
      : arithmetic('-')(operands),
  '*': arithmetic('*'),
  '/': arithmetic('/'),
  between,
  not_between: negated(between),
  in: within,
  not_in: negated(within),
  like,
  not_like: negated(like),
}
