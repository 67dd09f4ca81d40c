/**
 * The configuration file of a machine: YAML with a section for each role, whose keys are that role's flags. Its schema is
 * read from the roles' help texts, so a flag that is documented there can be in the file, and no second list can drift.
 */
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import type { Context } from '../context.ts'
import { CliError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { flagValue, withoutFlag } from './flags.ts'

const USAGES: Readonly<Record<string, () => Promise<string>>> = {
  placement: async () => (await import('@robust/placement')).PLACEMENT_USAGE,
  storage: async () => (await import('@robust/storage-adapters')).STORAGE_USAGE,
  broker: async () => (await import('@robust/broker')).BROKER_USAGE,
  server: async () => (await import('./server-config.ts')).SERVER_USAGE,
}

interface ValueType {
  readonly schema: object
  readonly wanted: string
  readonly accepts: (value: unknown) => boolean
}

interface Flag extends ValueType {
  readonly description: string
}

const isText = (value: unknown): value is string => typeof value === 'string' && value !== ''
const TEXT = { schema: { type: 'string', minLength: 1 }, wanted: 'a text', accepts: isText }
const ADDRESS = /^.+:\d{1,5}$/
const TIME = /^\d+(ms|s|m|h|d)?$/

function wholeUpTo(maximum: number): ValueType {
  return {
    schema: { type: 'integer', minimum: 0, maximum },
    wanted: `a whole number up to ${maximum}`,
    accepts: (value) => Number.isInteger(value) && Number(value) >= 0 && Number(value) <= maximum,
  }
}

function oneOf(...choices: readonly unknown[]): ValueType {
  const accepts = (value: unknown) => choices.includes(value)
  return { schema: { enum: choices }, wanted: choices.join(' or '), accepts }
}

/** By the flag, or else by the placeholder behind it in the help. Everything else is a text. */
const TYPES: Readonly<Record<string, ValueType>> = {
  'log-level': oneOf('debug', 'info', 'warn', 'error'),
  preset: oneOf('dev', 'production'),
  durability: oneOf('strict', 'as-configured'),
  '': oneOf(true, false),
  PORT: wholeUpTo(65_535),
  K: wholeUpTo(65_535),
  N: wholeUpTo(2 ** 32),
  TIME: {
    schema: {
      anyOf: [
        { type: 'string', pattern: TIME.source },
        { type: 'integer', minimum: 0 },
      ],
    },
    wanted: 'a time like 30s, 500ms or 2m',
    accepts: (value) => typeof value !== 'object' && TIME.test(String(value)),
  },
  'HOST:PORT': {
    schema: { type: 'string', pattern: ADDRESS.source },
    wanted: 'HOST:PORT',
    accepts: (value) => isText(value) && ADDRESS.test(value),
  },
  LIST: {
    schema: { anyOf: [TEXT.schema, { type: 'array', items: TEXT.schema }] },
    wanted: 'a list of texts',
    accepts: (value) => [value].flat().every(isText),
  },
}

async function flagsOf(role: string): Promise<ReadonlyMap<string, Flag>> {
  const usage = (await USAGES[role]?.()) ?? ''
  const lines = usage.replaceAll(/\n {4,}/g, ' ').matchAll(/^ {2}--(\S+)(?: (\S+))? +(.*)$/gm)
  const flags = new Map<string, Flag>()
  for (const [, name = '', placeholder = '', description = ''] of lines) {
    flags.set(name, { ...(TYPES[name] ?? TYPES[placeholder] ?? TEXT), description })
  }
  flags.delete('config')
  return flags
}

/** Replaces `--config FILE` by the flags of the role's section. Those on the command line win. Throws BAD_CONFIG. */
export async function withConfigFile(role: string, args: readonly string[]): Promise<string[]> {
  const file = flagValue(args, '--config') ?? ''
  const section = readSections(file)[role]
  if (section === undefined) throw badFile(file, [`it has no section ${role}`])
  const problems = await problemsIn(role, section)
  if (problems.length > 0) throw badFile(file, problems)
  const given = new Set(args.map((arg) => arg.replace(/=.*/s, '')))
  const flags = Object.entries(section).flatMap(([name, value]) => {
    if (value === false || given.has(`--${name}`)) return []
    return value === true ? [`--${name}`] : [`--${name}`, [value].flat().join(',')]
  })
  return [...flags, ...withoutFlag(args, '--config')]
}

/** `robust config check`. Throws BAD_CONFIG with every problem. */
export async function configCheck({ output }: Context, file: string): Promise<number> {
  const sections = Object.entries(readSections(file))
  const problems = await Promise.all(sections.map(([role, flags]) => problemsIn(role, flags)))
  if (problems.flat().length > 0) throw badFile(file, problems.flat())
  output.print(`${file} fits the schema: ${sections.map(([role]) => role).join(', ')}`)
  return exitCodes.ok
}

/** `robust config schema`. */
export async function configSchema({ output }: Context): Promise<number> {
  const closed = (properties: readonly (readonly [string, object])[]) => {
    return {
      type: 'object',
      additionalProperties: false,
      properties: Object.fromEntries(properties),
    }
  }
  const roles = Object.keys(USAGES).map(async (role) => {
    const flags = [...(await flagsOf(role))]
    const section = closed(
      flags.map(([name, { description, schema }]) => [name, { description, ...schema }]),
    )
    return [role, section] as const
  })
  const $schema = 'http://json-schema.org/draft-07/schema#'
  output.json({ $schema, title: 'robust.yaml', ...closed(await Promise.all(roles)) })
  return exitCodes.ok
}

async function problemsIn(role: string, section: object): Promise<readonly string[]> {
  const flags = await flagsOf(role)
  return Object.entries(section).flatMap(([name, value]) => {
    const flag = flags.get(name)
    if (flag === undefined) return [`${role}.${name} is not a flag of ${role} start`]
    return flag.accepts(value) ? [] : [`${role}.${name} must be ${flag.wanted}`]
  })
}

function readSections(file: string): Readonly<Record<string, object>> {
  let sections: unknown
  try {
    sections = parse(readFileSync(file, 'utf8'))
  } catch (error) {
    // The lines after the first one quote the file, which may hold a token.
    throw badFile(file, (error as Error).message.split(/:?\n/, 1))
  }
  const wanted = `its sections may be ${Object.keys(USAGES).join(', ')}, each with FLAG: VALUE`
  if (!isMapping(sections)) throw badFile(file, [wanted])
  for (const [role, section] of Object.entries(sections)) {
    if (!Object.hasOwn(USAGES, role) || !isMapping(section)) {
      throw badFile(file, [`${role}: ${wanted}`])
    }
  }
  return sections as Record<string, object>
}

function isMapping(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function badFile(file: string, problems: readonly string[]): CliError {
  return new CliError('BAD_CONFIG', {
    message: `the configuration file ${file} cannot be used`,
    cause: problems.join('\n       '),
    hint: 'robust config schema',
    exit: exitCodes.configuration,
  })
}
