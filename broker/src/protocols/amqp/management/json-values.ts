/** Arguments, headers and properties as the HTTP API has them in JSON, and as AMQP has them. */

import { long, text } from '../codec/field-table.ts'
import { argumentsOf } from '../mapping.ts'
import {
  type Field,
  PROPERTIES,
  type Properties,
  type PropertyName,
  type Table,
} from '../packets.ts'

export type JsonObject = Readonly<Record<string, unknown>>

export function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

export function tableOf(values: JsonObject): Table {
  return new Map(Object.entries(values).map(([name, value]) => [name, fieldOf(value)]))
}

function fieldOf(value: unknown): Field {
  switch (typeof value) {
    case 'string':
      return text(value)
    case 'boolean':
      return { type: 't', value }
    case 'number':
      return Number.isSafeInteger(value) ? long(value) : { type: 'd', value }
    default:
      if (Array.isArray(value)) return { type: 'A', value: value.map(fieldOf) }
      return isObject(value) ? { type: 'F', value: tableOf(value) } : { type: 'V', value: null }
  }
}

/** Integers above 2^53 lose their last digits, as they do in all JSON. */
export function jsonOf(table: Table): JsonObject {
  return plainNumbers(argumentsOf(table)) as JsonObject
}

export function plainNumbers(value: unknown): unknown {
  if (typeof value === 'bigint') return Number(value)
  if (Array.isArray(value)) return value.map(plainNumbers)
  if (!isObject(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, plainNumbers(one)]))
}

const NAMES = Object.keys(PROPERTIES) as PropertyName[]

/** `contentType` is `content_type` there. */
function jsonName(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}

export function jsonProperties(properties: Properties): JsonObject {
  const known = NAMES.flatMap((name) => {
    const value: unknown = properties[name]
    if (value === undefined) return []
    return [[jsonName(name), value instanceof Map ? jsonOf(value) : value] as const]
  })
  return Object.fromEntries(known)
}

/** Undefined: a property has a value of another type than it should. */
export function propertiesOf(given: JsonObject): Properties | undefined {
  const found: Record<string, unknown> = {}
  for (const name of NAMES) {
    const value = given[jsonName(name)]
    if (value === undefined) continue
    const type = PROPERTIES[name]
    if (type === 'table' && isObject(value)) found[name] = tableOf(value)
    else if (type === 'shortstr' && typeof value === 'string') found[name] = value
    else if ((type === 'octet' || type === 'longlong') && isWhole(value))
      found[name] = Number(value)
    else return undefined
  }
  return found as Properties
}

/** `rabbitmqadmin` sends numbers as texts. */
function isWhole(value: unknown): boolean {
  return typeof value !== 'object' && /^\d+$/.test(String(value))
}
