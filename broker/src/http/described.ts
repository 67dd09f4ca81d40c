/** Pieces of every route of the administration: its description, its pages, its refusals. */
import type { FastifySchema } from 'fastify'
import type { Page } from './ports.ts'
import { PROBLEM_TYPE, ProblemError } from './problem.ts'
import { pageQuery } from './schemas.ts'

export interface Asked {
  readonly Querystring: Page
  readonly Params: Readonly<Record<string, string>>
}

export interface Described {
  readonly tag: string
  readonly summary: string
  /** Undefined: nothing but the status. */
  readonly answer?: string
  readonly more?: FastifySchema
}

export interface Listed<T> {
  readonly items: readonly T[]
  readonly next: string | undefined
  readonly missingShards?: number
}

export const paged: FastifySchema = { querystring: pageQuery }

export function described({ tag, summary, answer, more }: Described): { schema: FastifySchema } {
  const ok =
    answer === undefined
      ? { 204: { type: 'null', description: 'Done' } }
      : { 200: { description: summary, $ref: `${answer}#` } }
  const problem = {
    description: 'RFC 9457',
    content: { [PROBLEM_TYPE]: { schema: { $ref: 'Problem#' } } },
  }
  const response = { ...ok, '4xx': problem, '5xx': problem }
  return { schema: { tags: [tag], summary, ...more, response } }
}

export function pageOf({
  filter = '',
  after = '',
  limit,
}: Partial<Page> & { limit: number }): Page {
  return { filter, after, limit }
}

export async function shown<T>(page: Promise<Listed<T>>) {
  const { items, next, missingShards } = await page
  return { items, next: next ?? null, missingShards }
}

export function require(existed: boolean, detail: string): void {
  if (!existed) throw new ProblemError('not-found', detail)
}

/** Levels, of which `+` is any one and `#`, at the end, all that follow. */
const FILTER = /^(#|([^+#\0/]*|\+)(\/([^+#\0/]*|\+))*(\/#)?)$/

/** Throws ProblemError. */
export function requireFilter(filter: string): void {
  if (!FILTER.test(filter)) throw new ProblemError('bad-request', `${filter} is no filter`)
}
