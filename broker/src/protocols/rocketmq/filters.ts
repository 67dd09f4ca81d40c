/** Which messages a consumer wants: by tags, or by SQL92 over their properties. Compiled once for each text. */
import type { StoredRecord } from '../../core/topics/topic-logs.ts'
import { RocketMqError } from './errors.ts'
import { propertyOf, propertyReader } from './mapping.ts'
import { EXPRESSION, PROPERTY, type SubscriptionData } from './packets.ts'

export interface Filter {
  readonly type: 'tags' | 'sql'
  readonly source: string
}

/** `property`: text of a message's property; undefined: it has none. Throws an Error for what is no selector. */
export type CompileSelector = (
  source: string,
) => (property: (name: string) => string | undefined) => boolean

type Matcher = (record: StoredRecord) => boolean

const MATCHERS_MAX = 1_000

export class Filters {
  readonly #compile: CompileSelector
  readonly #matchers = new Map<string, Matcher>()

  constructor(compile: CompileSelector) {
    this.#compile = compile
  }

  /** Throws RocketMqError subscriptionParseFailed. */
  matcher({ type, source }: Filter): Matcher {
    const key = `${type} ${source}`
    const known = this.#matchers.get(key)
    if (known !== undefined) return known
    const made = type === 'tags' ? matcherOfTags(source) : this.#matcherOfSql(source)
    if (this.#matchers.size >= MATCHERS_MAX) this.#matchers.clear()
    this.#matchers.set(key, made)
    return made
  }

  #matcherOfSql(source: string): Matcher {
    try {
      const matches = this.#compile(source)
      return (record) => matches(propertyReader(record))
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error)
      throw new RocketMqError('subscriptionParseFailed', `the filter ${source} is wrong: ${why}`)
    }
  }
}

function matcherOfTags(source: string): Matcher {
  const tags = new Set(tagsIn(source))
  return (record) => {
    const tag = propertyOf(record, PROPERTY.tags)
    return tag !== undefined && tags.has(tag)
  }
}

function tagsIn(source: string): string[] {
  return source
    .split('||')
    .map((tag) => tag.trim())
    .filter((tag) => tag !== '')
}

/** Undefined: every message is wanted. */
export function filterOf({
  expressionType,
  subString,
}: Pick<SubscriptionData, 'expressionType' | 'subString'>): Filter | undefined {
  const source = subString.trim()
  if (source === '' || source === '*') return undefined
  if (expressionType === EXPRESSION.sql) return { type: 'sql', source }
  return tagsIn(source).includes('*') ? undefined : { type: 'tags', source }
}
