/** Arguments and headers as JSON, with the integers that JSON numbers cannot hold. */
import type { Arguments, Binding, Value } from './exchanges.ts'

/** Equal for equal values: of whole numbers the size alone counts, not the type that they came in. */
export function jsonOf(value: Value): string {
  if (typeof value === 'number') return String(value)
  return JSON.stringify(value, (_name, inner: unknown) => {
    if (typeof inner !== 'bigint') return inner
    return Number.isSafeInteger(Number(inner)) ? Number(inner) : { [INTEGER]: String(inner) }
  })
}

/** Arguments that came back from JSON. */
export function argumentsOf(parsed: unknown): Arguments {
  if (typeof parsed !== 'object' || parsed === null) return NO_ARGUMENTS
  const entries = Object.entries(parsed)
  if (entries.length === 0) return NO_ARGUMENTS
  return tableFrom(entries.map(([name, value]) => [name, restored(value)]))
}

/** A table of a client's. `String` and `Number` would throw for one with a field called `toString`. */
export function tableFrom(entries: Iterable<readonly [string, Value]>): Arguments {
  const table = Object.fromEntries(entries)
  if (!Object.hasOwn(table, 'toString')) return table
  return Object.defineProperty(table, Symbol.toPrimitive, { value: Object.prototype.toString })
}

/** One object for all that have none. */
export const NO_ARGUMENTS: Arguments = Object.freeze({})

const INTEGER = '$integer'

function restored(parsed: unknown): Value {
  if (typeof parsed !== 'object' || parsed === null) return parsed as Value
  if (Array.isArray(parsed)) return parsed.map(restored)
  const integer = (parsed as Readonly<Record<string, unknown>>)[INTEGER]
  return typeof integer === 'string' && /^-?[0-9]+$/.test(integer)
    ? BigInt(integer)
    : argumentsOf(parsed)
}

/** The same for equal bindings, and for no others. Never change it: stored bindings are named by it. */
export function textOfBinding({ source, destination, routingKey, ...binding }: Binding): string {
  const given = Object.entries(binding.arguments).map(([name, value]) => [name, jsonOf(value)])
  const sorted = given.sort(([a = ''], [b = '']) => (a < b ? -1 : 1))
  return JSON.stringify([source, destination.kind, destination.name, routingKey, sorted])
}
