/** `robust topic`: logs that keep what is published to an address, and to every address they capture. */
import {
  isTopicSetting,
  parseSettingText,
  refusalOfTopic,
  TOPIC_SETTINGS,
  type TopicConfig,
} from '@robust/proto'
import { addressesOf, type TargetOptions, who } from '../cluster/target.ts'
import type { Context } from '../context.ts'
import { CliError, usageError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { tableFor } from '../output.ts'
import {
  deleteTopic,
  existingTopic,
  kafkaSettingsOf,
  listTopics,
  putTopic,
  refuseStream,
  topicPartitions,
} from '../topics-client.ts'
import { existingTenant } from './tenant.ts'
import { warnOfLoss } from './topic-loss.ts'

export interface TopicOptions extends TargetOptions {
  readonly partitions?: number
  readonly capture?: readonly string[]
  /** NAME=VALUE. */
  readonly set?: readonly string[]
  /** Names of settings that are to be as usual again. */
  readonly unset?: readonly string[]
}

export async function topicCreate(
  context: Context,
  name: string,
  options: TopicOptions,
): Promise<number> {
  if (options.tenant !== undefined)
    await existingTenant(addressesOf(context, options), options.tenant)
  const { partitions = 1, capture = [] } = options
  const value = { partitions, capture, config: configOf(options) }
  refuseBad(name, value)
  const addresses = addressesOf(context, options)
  await putTopic(addresses, { name, value, expectedVersion: 0, by: who() }).catch(asExisting(name))
  const what = partitions === 1 ? 'one partition' : `${partitions} partitions`
  if (context.format === 'json') context.output.json({ name, ...value })
  else context.output.print(`topic ${name} with ${what}`)
  return exitCodes.ok
}

export async function topicAlter(
  context: Context,
  name: string,
  options: TopicOptions,
): Promise<number> {
  const addresses = addressesOf(context, options)
  const topic = await existingTopic(addresses, name)
  const { version } = topic
  const { partitions = topic.partitions, capture = topic.capture } = options
  if (partitions < topic.partitions) {
    const message = `the topic has ${topic.partitions} partitions, and no topic loses any`
    throw new CliError('BAD_VALUE', { message, exit: exitCodes.badData })
  }
  if (partitions > topic.partitions)
    await refuseStream(
      addresses,
      name,
      'a topic of its own: consumers of a stream read one partition',
    )
  const more = partitions > topic.partitions ? await kafkaSettingsOf(addresses, topic) : {}
  if (more['message.type'] === 'LITE') {
    const message =
      'a topic for lite topics keeps its number of partitions: their messages are found by it'
    throw new CliError('BAD_VALUE', { message, exit: exitCodes.badData })
  }
  const config = { ...topic.config, ...usualOf(options.unset ?? []), ...configOf(options) }
  const value = { partitions, capture, config: withoutDefaults(config) }
  refuseBad(name, value)
  await putTopic(addresses, { name, value, expectedVersion: version, by: who() })
  if (context.format === 'json') context.output.json({ name, ...value })
  else context.output.print(`topic ${name} is changed`)
  return exitCodes.ok
}

export async function topicDelete(
  context: Context,
  name: string,
  options: TopicOptions,
): Promise<number> {
  const addresses = addressesOf(context, options)
  const topic = await existingTopic(addresses, name)
  await refuseStream(addresses, name, `robust queue delete ${name}`)
  await deleteTopic(addresses, topic, who())
  if (context.format === 'json') context.output.json({ name, deleted: true })
  else context.output.print(`topic ${name} is deleted; its records go within seconds`)
  return exitCodes.ok
}

export async function topicList(context: Context, options: TopicOptions): Promise<number> {
  const { output, format } = context
  const topics = await listTopics(addressesOf(context, options))
  if (format === 'json') {
    output.json(topics)
    return exitCodes.ok
  }
  const columns = [
    { title: 'TOPIC' },
    { title: 'PARTITIONS', right: true },
    { title: 'CLEANUP' },
    { title: 'CAPTURES' },
  ]
  const rows = topics.map(({ name, partitions, config, capture }) => [
    name,
    String(partitions),
    String(config.cleanup),
    capture.join(' '),
  ])
  output.print(tableFor(context, columns, rows))
  return exitCodes.ok
}

export async function topicDescribe(
  context: Context,
  name: string,
  options: TopicOptions,
): Promise<number> {
  const { output, format } = context
  const addresses = addressesOf(context, options)
  const topic = await existingTopic(addresses, name)
  const partitions = await topicPartitions(addresses, name)
  const kafkaSettings = await kafkaSettingsOf(addresses, topic)
  await warnOfLoss(context, addresses, name)
  if (format === 'json') {
    output.json({ ...topic, kafkaSettings, partitions })
    return exitCodes.ok
  }
  const settings = Object.entries({ ...topic.config, ...kafkaSettings }).map(
    ([setting, value]) => `${output.paint.dim(setting.padEnd(18))} ${value ?? 'no limit'}`,
  )
  const columns = [
    { title: 'PARTITION', right: true },
    { title: 'SHARD', right: true },
    { title: 'OWNER' },
    { title: 'START', right: true },
    { title: 'END', right: true },
    { title: 'BYTES', right: true },
    { title: 'RECORDS/S', right: true },
    { title: 'BYTES/S', right: true },
  ]
  const rows = partitions.map((one) => {
    const { partition, shard, owner, startOffset, endOffset, hasReport } = one
    const reported = (value: number) => (hasReport ? String(Math.round(value)) : '-')
    const figures = [one.bytes, one.recordsPerSecond, one.bytesPerSecond].map(reported)
    const places = [String(partition), String(shard), owner || '-']
    return [...places, String(startOffset), String(endOffset), ...figures]
  })
  const captures = topic.capture.length === 0 ? 'nothing else' : topic.capture.join(' ')
  output.print([`${output.paint.dim('captures'.padEnd(18))} ${captures}`, ...settings].join('\n'))
  output.print(`\n${tableFor(context, columns, rows)}`)
  return exitCodes.ok
}

function asExisting(name: string): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof CliError) || error.id !== 'CONFLICT') throw error
    throw new CliError('TOPIC_EXISTS', {
      message: `topic ${name} exists`,
      hint: `robust topic describe ${name}`,
      exit: exitCodes.failed,
    })
  }
}

function refuseBad(name: string, value: object): void {
  const refusal = refusalOfTopic(name, value)
  if (refusal !== undefined) {
    throw new CliError('BAD_VALUE', { message: refusal, exit: exitCodes.badData })
  }
}

function configOf({ set = [] }: TopicOptions): Record<string, unknown> {
  return Object.fromEntries(
    set.map((setting) => {
      const [, name = '', value = ''] = /^([a-z-]+)=(.*)$/.exec(setting) ?? []
      if (!isTopicSetting(name)) {
        throw usageError(`--set ${setting} is not NAME=VALUE; ${namesOfSettings()}`)
      }
      return [name, value === 'null' ? null : parseSettingText(value)]
    }),
  )
}

function usualOf(names: readonly string[]): Record<string, unknown> {
  return Object.fromEntries(
    names.map((name) => {
      if (!isTopicSetting(name)) throw usageError(`--unset ${name}: ${namesOfSettings()}`)
      return [name, TOPIC_SETTINGS[name].default]
    }),
  )
}

function namesOfSettings(): string {
  return `names are ${Object.keys(TOPIC_SETTINGS).join(', ')}`
}

function withoutDefaults(config: TopicConfig): Record<string, unknown> {
  const entries = Object.entries(config).filter(
    ([name, value]) => !isTopicSetting(name) || TOPIC_SETTINGS[name].default !== value,
  )
  return Object.fromEntries(entries)
}
