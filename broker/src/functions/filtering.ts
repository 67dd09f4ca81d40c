/**
 * Which messages a receiver wants: selectors, the subset of SQL-92 that JMS defines (Jakarta Messaging 3.1, section
 * 3.8.1), and lists of tags. Parsed once; size, depth and the time to evaluate are bounded.
 *
 * Logic has three values: a property that is absent makes what compares it unknown, and only what is true matches.
 */
import { isLike, LikeBudget, likeParts } from '../core/like.ts'
import { computed, difference, isNumeric, type Numeric, numericOf } from '../core/longs.ts'
import { SelectorError, type Token, tokensOf } from './selector-lexer.ts'

/** A property that came as text and may stand for a number or a truth value, as its protocol has no types. */
export class Untyped {
  readonly text: string
  #number: Numeric | undefined

  constructor(text: string) {
    this.text = text
  }

  /** NaN: the text is no number. It is converted once, however many terms compare it. */
  get number(): Numeric {
    this.#number ??= this.text.trim() === '' ? Number.NaN : numericOf(this.text)
    return this.#number
  }
}

export type SelectorValue = string | Numeric | boolean | Untyped | undefined

export type Properties = (name: string) => SelectorValue

export interface Selector {
  (properties: Properties): boolean
  /** Messages without it do not match, so that a selector can be found by the message. */
  readonly equality?: Equality | undefined
}

/** A property has this value. */
export interface Equality {
  readonly name: string
  readonly value: string | Numeric
}

/** The terms of a selector share this while they look at one message. */
interface Evaluation {
  readonly properties: Properties
  /** A property may be large, so it is read once and kept in the slot of its name. Null: it is absent. */
  readonly values: (SelectorValue | null)[]
  readonly budget: LikeBudget
}

type Evaluate = (evaluation: Evaluation) => SelectorValue

const CHARACTERS_MAX = 4_096
const DEPTH_MAX = 64
const LIST_MAX = 256
/** RocketMQ's operators, by the ends of the LIKE that they are. They are no keywords, since a property of JMS may have such a name. */
const PARTS = new Map([
  ['CONTAINS', ['%', '%']],
  ['STARTSWITH', ['', '%']],
  ['ENDSWITH', ['%', '']],
])

/** Throws SelectorError. An empty text matches everything. */
export function compileSelector(source: string): Selector {
  if (source.length > CHARACTERS_MAX) {
    throw new SelectorError(`a selector has at most ${CHARACTERS_MAX} characters`, CHARACTERS_MAX)
  }
  if (source.trim() === '') return () => true
  const tokens = tokensOf(source)
  const parser = new Parser(tokens)
  const evaluate = parser.parse()
  const { size } = parser.slots
  const matches = (properties: Properties): boolean =>
    truth(evaluate({ properties, values: new Array(size), budget: new LikeBudget() })) === true
  return Object.assign(matches, { equality: equalityIn(tokens) })
}

/** The first comparison `name = literal` without which the whole does not hold. */
function equalityIn(tokens: readonly Token[]): Equality | undefined {
  let found: Equality | undefined
  let depth = 0
  for (const [at, { kind, value }] of tokens.entries()) {
    if (kind === 'sign' && value === '(') depth++
    if (kind === 'sign' && value === ')') depth--
    if (depth > 0) continue
    if (kind === 'word' && value === 'OR') return undefined
    const [sign, literal, behind] = tokens.slice(at + 1, at + 4)
    const isWhole = (at === 0 || isAnd(tokens[at - 1])) && (behind?.kind === 'end' || isAnd(behind))
    if (found !== undefined || kind !== 'name' || !isWhole || sign?.value !== '=') continue
    if (literal?.kind === 'text' || literal?.kind === 'number') {
      found = { name: value, value: literal.value }
    }
  }
  return found
}

function isAnd(token: Token | undefined): boolean {
  return token?.kind === 'word' && token.value === 'AND'
}

/** One of the keys of a property is that of each literal which it equals. */
export function equalityKeys(value: SelectorValue): readonly string[] {
  if (typeof value === 'string') return [`t${value}`]
  if (isNumeric(value)) return [`n${Number(value)}`]
  if (!(value instanceof Untyped)) return []
  const number = numeric(value)
  return number === undefined ? [`t${value.text}`] : [`t${value.text}`, `n${Number(number)}`]
}

/** RocketMQ's: `a || b`; `*` or nothing matches everything. `tag`: of the message. */
export function compileTags(source: string): (tag: string | undefined) => boolean {
  const tags = new Set(
    source
      .split('||')
      .map((tag) => tag.trim())
      .filter((tag) => tag !== ''),
  )
  if (tags.size === 0 || tags.has('*')) return () => true
  return (tag) => tag !== undefined && tags.has(tag)
}

class Parser {
  /** Numbers the names of properties, from 0. */
  readonly slots = new Map<string, number>()
  readonly #tokens: readonly Token[]
  #at = 0
  #depth = 0

  constructor(tokens: readonly Token[]) {
    this.#tokens = tokens
  }

  parse(): Evaluate {
    const whole = this.#or()
    if (this.#peek.kind !== 'end') throw this.#unexpected()
    return whole
  }

  get #peek(): Token {
    return this.#tokens[this.#at] as Token
  }

  #take(): Token {
    return this.#tokens[this.#at++] as Token
  }

  #accept(kind: Token['kind'], ...values: string[]): string | undefined {
    const { kind: found, value } = this.#peek
    if (found !== kind || !values.includes(String(value))) return undefined
    this.#at++
    return String(value)
  }

  #expect(kind: 'sign' | 'word', value: string): void {
    if (this.#accept(kind, value) === undefined) throw this.#unexpected()
  }

  #unexpected(): SelectorError {
    const { value, at, kind } = this.#peek
    return new SelectorError(kind === 'end' ? 'it ends too early' : `unexpected ${value}`, at)
  }

  #nested<T>(parse: () => T): T {
    this.#depth++
    if (this.#depth > DEPTH_MAX) throw new SelectorError('too deep', this.#peek.at)
    const parsed = parse()
    this.#depth--
    return parsed
  }

  #or(): Evaluate {
    const parts = [this.#and()]
    while (this.#accept('word', 'OR')) parts.push(this.#and())
    const [first] = parts
    if (parts.length === 1 && first !== undefined) return first
    return (evaluation) => {
      let result: boolean | undefined = false
      for (const part of parts) {
        const value = truth(part(evaluation))
        if (value === true) return true
        if (value === undefined) result = undefined
      }
      return result
    }
  }

  #and(): Evaluate {
    const parts = [this.#not()]
    while (this.#accept('word', 'AND')) parts.push(this.#not())
    const [first] = parts
    if (parts.length === 1 && first !== undefined) return first
    return (evaluation) => {
      let result: boolean | undefined = true
      for (const part of parts) {
        const value = truth(part(evaluation))
        if (value === false) return false
        if (value === undefined) result = undefined
      }
      return result
    }
  }

  #not(): Evaluate {
    if (!this.#accept('word', 'NOT')) return this.#predicate()
    const part = this.#nested(() => this.#not())
    return (evaluation) => not(truth(part(evaluation)))
  }

  #predicate(): Evaluate {
    const left = this.#sum()
    const sign = this.#accept('sign', '=', '<>', '<', '<=', '>', '>=')
    if (sign !== undefined) {
      const right = this.#sum()
      return (evaluation) => compare(sign, left(evaluation), right(evaluation))
    }
    if (this.#accept('word', 'IS')) {
      const negated = this.#accept('word', 'NOT') !== undefined
      this.#expect('word', 'NULL')
      return (evaluation) => (left(evaluation) === undefined) !== negated
    }
    const negated = this.#accept('word', 'NOT') !== undefined
    const positive = this.#range(left)
    if (positive === undefined) {
      if (negated) throw this.#unexpected()
      return left
    }
    return negated ? (evaluation) => not(truth(positive(evaluation))) : positive
  }

  #range(left: Evaluate): Evaluate | undefined {
    if (this.#accept('word', 'BETWEEN')) {
      const low = this.#sum()
      this.#expect('word', 'AND')
      const high = this.#sum()
      return (evaluation) => {
        const value = left(evaluation)
        const above = compare('>=', value, low(evaluation))
        const below = compare('<=', value, high(evaluation))
        if (above === false || below === false) return false
        return above === undefined || below === undefined ? undefined : true
      }
    }
    if (this.#accept('word', 'IN')) return this.#in(left)
    return this.#accept('word', 'LIKE') ? this.#like(left) : this.#part(left)
  }

  #part(left: Evaluate): Evaluate | undefined {
    const { kind, value: word } = this.#peek
    const ends = kind === 'name' ? PARTS.get(word.toUpperCase()) : undefined
    if (ends === undefined) return undefined
    this.#at++
    return like(left, ends.join(this.#text().replaceAll(/[%_!]/g, '!$&')), '!')
  }

  #in(left: Evaluate): Evaluate {
    this.#expect('sign', '(')
    const list: (string | Numeric)[] = []
    do {
      const { kind, value, at } = this.#take()
      if (kind !== 'text' && kind !== 'number') throw new SelectorError('IN takes literals', at)
      list.push(value)
      if (list.length > LIST_MAX) throw new SelectorError(`IN takes at most ${LIST_MAX}`, at)
    } while (this.#accept('sign', ','))
    this.#expect('sign', ')')
    return (evaluation) => {
      const value = left(evaluation)
      if (value === undefined) return undefined
      return list.some((each) => compare('=', value, each) === true)
    }
  }

  #like(left: Evaluate): Evaluate {
    const pattern = this.#text()
    const escapeBy = this.#accept('word', 'ESCAPE') ? this.#text() : undefined
    if (escapeBy !== undefined && [...escapeBy].length !== 1) {
      throw new SelectorError('ESCAPE takes one character', this.#peek.at)
    }
    return like(left, pattern, escapeBy)
  }

  #text(): string {
    const { kind, value, at } = this.#take()
    if (kind !== 'text') throw new SelectorError('a text is expected', at)
    return value
  }

  #sum(): Evaluate {
    let left = this.#product()
    for (let sign = this.#accept('sign', '+', '-'); sign; sign = this.#accept('sign', '+', '-')) {
      left = arithmetic(sign, left, this.#product())
    }
    return left
  }

  #product(): Evaluate {
    let left = this.#factor()
    for (
      let sign = this.#accept('sign', '*', '/', '%');
      sign;
      sign = this.#accept('sign', '*', '/', '%')
    ) {
      left = arithmetic(sign, left, this.#factor())
    }
    return left
  }

  #factor(): Evaluate {
    const sign = this.#accept('sign', '+', '-')
    if (sign === undefined) return this.#primary()
    const value = this.#nested(() => this.#factor())
    return (evaluation) => {
      const number = numeric(value(evaluation))
      return number === undefined || sign === '+' ? number : -number
    }
  }

  #primary(): Evaluate {
    const token = this.#take()
    const { kind, value, at } = token
    if (kind === 'number' || kind === 'text') return () => value
    if (kind === 'name') return this.#property(value)
    if (kind === 'word' && (value === 'TRUE' || value === 'FALSE')) return () => value === 'TRUE'
    if (kind === 'sign' && value === '(') {
      const inner = this.#nested(() => this.#or())
      this.#expect('sign', ')')
      return inner
    }
    throw new SelectorError(kind === 'end' ? 'it ends too early' : `unexpected ${value}`, at)
  }

  #property(name: string): Evaluate {
    const slot = this.slots.get(name) ?? this.slots.size
    this.slots.set(name, slot)
    return ({ properties, values }) => {
      if (values[slot] === undefined) values[slot] = properties(name) ?? null
      return values[slot] ?? undefined
    }
  }
}

function like(left: Evaluate, pattern: string, escapeBy: string | undefined): Evaluate {
  const parts = likeParts(pattern, escapeBy)
  return (evaluation) => {
    const value = left(evaluation)
    const text = value instanceof Untyped ? value.text : value
    return typeof text === 'string' ? isLike(text, parts, evaluation.budget) : undefined
  }
}

function truth(value: SelectorValue): boolean | undefined {
  if (typeof value === 'boolean') return value
  if (!(value instanceof Untyped) || value.text.length > 'false'.length) return undefined
  const text = value.text.toLowerCase()
  return text === 'true' ? true : text === 'false' ? false : undefined
}

function not(value: boolean | undefined): boolean | undefined {
  return value === undefined ? undefined : !value
}

function numeric(value: SelectorValue): Numeric | undefined {
  if (isNumeric(value)) return value
  if (!(value instanceof Untyped)) return undefined
  const { number } = value
  return Number.isNaN(number) ? undefined : number
}

/** Values of different kinds are neither equal nor unequal in order: JMS has that as false. */
function compare(sign: string, a: SelectorValue, b: SelectorValue): boolean | undefined {
  if (a === undefined || b === undefined) return undefined
  if (isNumeric(a) || isNumeric(b)) {
    const [left, right] = [numeric(a), numeric(b)]
    if (left === undefined || right === undefined) return false
    return ordered(sign, difference(left, right))
  }
  if (typeof a === 'boolean' || typeof b === 'boolean') {
    const [left, right] = [truth(a), truth(b)]
    if (left === undefined || right === undefined) return false
    return sign === '=' ? left === right : sign === '<>' ? left !== right : false
  }
  const [left, right] = [a, b].map((each) => (each instanceof Untyped ? each.text : each))
  if (sign === '=') return left === right
  if (sign === '<>') return left !== right
  // Texts have no order in JMS; numbers that came as texts have.
  const [low, high] = [numeric(a), numeric(b)]
  return low === undefined || high === undefined ? false : ordered(sign, difference(low, high))
}

function ordered(sign: string, above: number): boolean {
  switch (sign) {
    case '=':
      return above === 0
    case '<>':
      return above !== 0
    case '<':
      return above < 0
    case '<=':
      return above <= 0
    case '>':
      return above > 0
    default:
      return above >= 0
  }
}

function arithmetic(sign: string, left: Evaluate, right: Evaluate): Evaluate {
  return (evaluation) => {
    const [a, b] = [numeric(left(evaluation)), numeric(right(evaluation))]
    return a === undefined || b === undefined ? undefined : computed(sign, a, b)
  }
}
