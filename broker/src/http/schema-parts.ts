/** Pieces of which the schemas of answers are made. */

export type Schema = Readonly<Record<string, unknown>>

export const text = (description?: string): Schema => ({
  type: 'string',
  ...(description !== undefined && { description }),
})
export const number = (description?: string): Schema => ({
  type: 'integer',
  ...(description !== undefined && { description }),
})
export const flag: Schema = { type: 'boolean' }
export const list = (items: Schema): Schema => ({ type: 'array', items })
export const ref = (name: string): Schema => ({ $ref: `${name}#` })

export function record(
  id: string,
  properties: Readonly<Record<string, Schema>>,
  optional: string[] = [],
) {
  const required = Object.keys(properties).filter((name) => !optional.includes(name))
  return { $id: id, type: 'object', required, properties } as const
}

export function pageSchema(id: string, item: string) {
  const next = {
    type: ['string', 'null'],
    description: 'What to give as `after` for the next page; null: this is the last one',
  }
  const missingShards = number('So many shards are not served, and the page lacks what they keep')
  return record(id, { items: list(ref(item)), next, missingShards }, ['missingShards'])
}
