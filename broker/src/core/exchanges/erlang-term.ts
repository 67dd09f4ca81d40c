/** Terms of Erlang as text, as far as compiled selectors have them: `{'=',{'ident',<<"size">>},7}.` */
import { type Numeric, numericOf } from '../longs.ts'

export type Term =
  | { readonly kind: 'atom' | 'text'; readonly value: string }
  | { readonly kind: 'number'; readonly value: Numeric }
  | { readonly kind: 'list' | 'tuple'; readonly items: readonly Term[] }

const CHARACTERS_MAX = 16_384
const DEPTH_MAX = 64
const TOKEN =
  /\s*(?:<<"((?:[^"\\]|\\.)*)">>|'((?:[^'\\]|\\.)*)'|(-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?)|([a-z]\w*)|([{}[\],.]))/suy

/** Undefined: it is none, or larger than any selector. */
export function parseTerm(source: string): Term | undefined {
  if (source.length > CHARACTERS_MAX) return undefined
  const tokens = tokensOf(source)
  if (tokens === undefined) return undefined
  const reader = { tokens, at: 0 }
  const term = read(reader, 0)
  const isWhole = reader.at === tokens.length || tokens[reader.at] === '.'
  return isWhole ? term : undefined
}

/** Signs are texts. */
type Token = Term | string

function tokensOf(source: string): Token[] | undefined {
  const tokens: Token[] = []
  const end = source.trimEnd().length
  TOKEN.lastIndex = 0
  while (TOKEN.lastIndex < end) {
    const found = TOKEN.exec(source)
    if (found === null) return undefined
    const [, text, quoted, number, plain, sign] = found
    const unescaped = (value: string): string => value.replaceAll(/\\(.)/gsu, '$1')
    if (text !== undefined) tokens.push({ kind: 'text', value: unescaped(text) })
    else if (number !== undefined) tokens.push({ kind: 'number', value: numericOf(number) })
    else if (sign !== undefined) tokens.push(sign)
    else tokens.push({ kind: 'atom', value: unescaped(quoted ?? plain ?? '') })
  }
  return tokens
}

interface Reader {
  readonly tokens: readonly Token[]
  at: number
}

const ENDS: Readonly<Record<string, string>> = { '{': '}', '[': ']' }

function read(reader: Reader, depth: number): Term | undefined {
  const token = reader.tokens[reader.at++]
  if (typeof token !== 'string') return token
  const end = ENDS[token]
  if (end === undefined || depth > DEPTH_MAX) return undefined
  const items: Term[] = []
  while (reader.tokens[reader.at] !== end) {
    if (items.length > 0 && reader.tokens[reader.at++] !== ',') return undefined
    const item = read(reader, depth + 1)
    if (item === undefined) return undefined
    items.push(item)
  }
  reader.at++
  return { kind: token === '{' ? 'tuple' : 'list', items }
}
