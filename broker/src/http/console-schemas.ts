/** Answers that came with the console, in JSON Schema. */
import { flag, list, number, pageSchema, record, ref, type Schema, text } from './schema-parts.ts'

const orNull = (type: string, description?: string): Schema => ({
  type: [type, 'null'],
  ...(description !== undefined && { description }),
})
const object = (properties: Readonly<Record<string, Schema>>): Schema => ({
  type: 'object',
  required: Object.keys(properties),
  properties,
})
const any: Schema = {}

const message = {
  timeMs: number('Unix time'),
  address: text(),
  payload: { type: 'string', contentEncoding: 'base64', description: 'Its first 64 KiB' },
  bytes: number('Of the whole payload'),
  headers: list(object({ name: text(), value: text() })),
  key: text(),
  partition: number(),
  offset: number(),
  messageId: text(),
  deliveries: number('That one included'),
  protocol: text(),
  retain: flag,
  qos: number(),
}

const topic = {
  name: text(),
  partitions: number(),
  capture: list(text('A filter whose messages it keeps')),
  records: orNull('integer', 'Null: storage did not tell in time'),
}

const counts = ['ready', 'inFlight', 'delayed', 'bytes', 'oldestAgeMs', 'consumers']

const queue = {
  name: text(),
  owner: text('The broker that serves it; empty: nobody now'),
  shard: number(),
  bindings: list(text('A filter whose messages it gets')),
  counts: {
    type: ['object', 'null'],
    description: 'Null: its owner did not answer in time',
    required: counts,
    properties: Object.fromEntries(counts.map((name) => [name, number()])),
  },
  config: { type: 'object', additionalProperties: true },
}

const redrive = {
  task: text(),
  state: text('running, completed, cancelling, cancelled or failed'),
  to: orNull('string', 'Null: each message goes back to where it came from'),
  moved: number(),
  toMove: number('Messages that were ready when it began'),
  startedAtMs: number('Unix time'),
  failure: text('Empty: there was none'),
}

const group = { name: text(), type: text(), state: text(), members: number() }

const groupState = {
  ...group,
  consumers: list(
    object({
      memberId: text(),
      clientId: text(),
      host: text(),
      partitions: list(object({ topic: text(), partitions: list(number()) })),
    }),
  ),
  lags: list(object({ timeMs: number('Unix time'), lag: number('Messages behind') })),
  offsets: list(
    object({
      topic: text(),
      partition: number(),
      offset: orNull('integer', 'Of the next record to be read; null: nothing is committed'),
      startOffset: number(),
      endOffset: number(),
      done: number('Records beyond the offset that were acknowledged out of order'),
      committedAtMs: number('Unix time'),
    }),
  ),
}

const setting = {
  name: text(),
  description: text(),
  value: any,
  fallback: any,
  origin: { type: 'string', enum: ['cluster', 'flag', 'default'] },
  unit: text(),
  role: text('Who obeys it'),
  type: text(),
  choices: list(text()),
}

const load = {
  isRunning: flag,
  acknowledged: number(),
  received: number(),
  waiting: number('Acknowledged and not received yet'),
  lost: number('Waiting although the queue is empty'),
  twice: number(),
  failed: number('Sends that were not acknowledged'),
  longestGapMs: number('The longest time without an acknowledgement'),
}

const items = (name: string): Record<string, Schema> => ({ items: list(ref(name)) })

export const CONSOLE_SCHEMAS = [
  record('Visit', {
    user: text(),
    mayChange: flag,
    isOpen: flag,
    node: text('The broker that answers'),
    clusterId: text(),
    version: text(),
    isLocal: flag,
  }),
  record('Message', message, Object.keys(message).slice(5)),
  record('Messages', items('Message')),
  record('TopicSummary', topic),
  pageSchema('TopicPage', 'TopicSummary'),
  record('Topic', {
    ...topic,
    config: { type: 'object', additionalProperties: true },
    parts: list(
      object({
        partition: number(),
        shard: number(),
        owner: text(),
        startOffset: number(),
        endOffset: number('Of the next record'),
      }),
    ),
  }),
  record('Queue', queue),
  pageSchema('QueuePage', 'Queue'),
  record('Redrive', redrive),
  record('Redrives', items('Redrive')),
  record('GroupSummary', group),
  pageSchema('GroupPage', 'GroupSummary'),
  record('Group', groupState),
  record('Offsets', {
    items: list(
      object({ topic: text(), partition: number(), before: orNull('integer'), offset: number() }),
    ),
  }),
  record('User', {
    name: text(),
    tags: list(text()),
    tenant: text(),
    vhosts: list(text()),
    hasPassword: flag,
    isDisabled: flag,
  }),
  pageSchema('UserPage', 'User'),
  record('Rule', {
    id: text(),
    user: text(),
    action: text(),
    pattern: text(),
    allow: flag,
    only: text('Further conditions, in words'),
  }),
  pageSchema('RulePage', 'Rule'),
  record('Setting', setting),
  record('Settings', items('Setting')),
  record('SettingHistory', {
    items: list(object({ version: number(), timeMs: number('Unix time'), value: any, by: text() })),
  }),
  record('Departure', {
    node: text(),
    clientId: text(),
    user: text(),
    protocol: text(),
    connectedAtMs: number('Unix time'),
    endedAtMs: number('Unix time'),
    reason: text(),
  }),
  record('Departures', items('Departure')),
  record('Local', {
    nodes: list(
      object({
        name: text(),
        role: text(),
        state: text('running, paused or stopped'),
        isCut: flag,
      }),
    ),
    links: text('fixed, whole or disturbed'),
    chaos: object({ scenarios: list(text()), isRunning: flag, output: text() }),
    load: object(load),
  }),
] as const
