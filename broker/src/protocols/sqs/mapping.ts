/** Names and fields of the protocol, and the core's: accounts, addresses and messages. */
import { isUtf8 } from 'node:buffer'
import { createHash } from 'node:crypto'
import { HEADER, lastSentAtMs, numberHeader, textHeader } from '../../core/queues/headers.ts'
import type { Received } from '../../core/queues/queue-requests.ts'
import type { KnownQueue } from '../../core/queues/queues.ts'
import { decodeReceipt, encodeReceipt, type ReceiptHandle } from '../../core/queues/receipt.ts'
import { hasForbidden } from './codec/characters.ts'
import { noSuchQueue, SqsError } from './errors.ts'
import { MESSAGE_ATTRIBUTES_MAX } from './limits.ts'
import type { AttributeValue, MessageContent, WrittenAttribute } from './packets.ts'
import { nameOf, regionOf, type Subject } from './regions.ts'

export type QueueRecord = Received['record']

export const DEFAULT_ACCOUNT = '000000000000'
export const DEFAULT_REGION = 'us-east-1'
const DEFAULT_TENANT = 'default'
/** The protocol's own part of a message, kept as it came. */
const PROPERTIES = 'sqs-properties'

export function tenantOf(account: string): string {
  return account === DEFAULT_ACCOUNT ? DEFAULT_TENANT : account
}

export function accountOf(tenant: string): string {
  return tenant === DEFAULT_TENANT ? DEFAULT_ACCOUNT : tenant
}

export interface QueueName {
  readonly account: string
  readonly name: string
  /** Undefined: that from which it is asked for. */
  readonly region?: string | undefined
}

const NAME = /^[\w-]{1,80}$/

export function isQueueName(name: string): boolean {
  // The suffix counts, and its dot is no letter of a name.
  return NAME.test(name.endsWith('.fifo') ? `${name.slice(0, -5)}_fifo` : name)
}

/** Whether an attribute of a message may have this name. */
export function isAttributeName(name: string): boolean {
  const isReserved = /^(aws|amazon)\.|^\.|\.$|\.\./i.test(name)
  return /^[\w.-]{1,256}$/.test(name) && !isReserved
}

export function isAccount(text: string): boolean {
  return /^\d{12}$/.test(text)
}

/**
 * Any host: clients come by names and ports that this broker does not know. Throws SqsError: InvalidAddress, and
 * QueueDoesNotExist where there is a host only.
 */
export function parseQueueUrl(url: string): QueueName {
  // By hand, since it is done for each request.
  const scheme = url.indexOf('://')
  const at = scheme < 0 ? 0 : url.indexOf('/', scheme + 3)
  const path = at < 0 ? '' : url.slice(at)
  if (path === '' || path === '/') throw noSuchQueue()
  const found = PATH.exec(path)
  if (found === null) {
    throw new SqsError('InvalidAddress', `The address ${url} is not valid for this endpoint.`)
  }
  return { region: found[1], account: found[2] as string, name: found[3] as string }
}

const PATH = /^(?:\/queue\/([\w-]+))?\/([\w-]+)\/([\w-]+(?:\.fifo)?)\/?$/

export function queueUrl(origin: string, queue: KnownQueue): string {
  return `${origin}/${accountOf(queue.tenant)}/${nameOf(queue)}`
}

/** `region`: of a queue that is seen from each. */
export function arnOf(queue: Subject, region: string): string {
  const { tenant } = queue
  return `arn:aws:sqs:${regionOf(queue) ?? region}:${accountOf(tenant)}:${nameOf(queue)}`
}

/** Undefined: it is no queue's. */
export function parseArn(arn: string): QueueName | undefined {
  const found = /^arn:[\w-]+:sqs:([\w-]*):([\w-]+):([\w-]+(?:\.fifo)?)$/.exec(arn)
  if (found === null) return undefined
  const [, region, account = '', name = ''] = found
  return { region: region || undefined, account, name }
}

export function isFifo({ policy }: Pick<KnownQueue, 'policy'>): boolean {
  return policy.order === 'group'
}

/**
 * A queue that is bound to just one address stands for it: what is sent to the queue is published there. Not for an
 * ordered queue: its answers tell what the queue has made of the message.
 */
export function addressOf(queue: KnownQueue): string | undefined {
  const [only, ...more] = queue.bindings
  if (only === undefined || more.length > 0 || /[+#]/.test(only) || isFifo(queue)) return undefined
  return only
}

export interface Sending {
  readonly messageId: string
  /** Sender, as bytes. */
  readonly publisher: Uint8Array
  readonly nowMs: number
  /** Trace header for a message that brings none. */
  readonly trace: string | undefined
  /** Has a FIFO queue that deduplicates by content. */
  readonly hashesContent: boolean
  /** Not in a FIFO queue, whose own delay holds for every message. */
  readonly mayDelay: boolean
}

interface StoredAttribute {
  readonly type: string
  readonly text?: string
  /** Base64. */
  readonly bytes?: string
}

type StoredAttributes = Readonly<Record<string, StoredAttribute>>

/** Properties kept with a message besides its body and the shared headers. */
interface StoredProperties {
  readonly attributes?: StoredAttributes
  readonly trace?: string
  /** Only of what is published: else they are headers. */
  readonly group?: string
  readonly messageId?: string
  readonly isUndelayed?: boolean
}

export function toRecord(content: MessageContent, sending: Sending): QueueRecord {
  const { MessageBody, DelaySeconds, MessageGroupId, MessageDeduplicationId } = content
  const { messageId, publisher, nowMs, trace, hashesContent, mayDelay } = sending
  const body = bytesOf(MessageBody)
  const headers: [string, Uint8Array][] = [
    [HEADER.messageId, Buffer.from(messageId, 'latin1')],
    [HEADER.publisher, publisher],
  ]
  const add = (name: string, value: string | undefined): void => {
    if (value !== undefined) headers.push([name, Buffer.from(value)])
  }
  add(HEADER.group, MessageGroupId)
  add(
    HEADER.deduplicationId,
    MessageDeduplicationId ??
      (hashesContent ? createHash('sha256').update(body).digest('hex') : undefined),
  )
  if (DelaySeconds !== undefined && mayDelay) {
    add(HEADER.deliverAt, String(nowMs + DelaySeconds * 1_000))
  }
  const properties = propertiesOf(content, trace)
  if (properties !== undefined) {
    const bytes = Buffer.from(properties)
    headers.push([PROPERTIES, bytes], ...sharedHeaders(bytes))
  }
  return { timestamp: nowMs, key: null, value: body, headers }
}

/** Bytes of a message's body. */
export function bytesOf(body: MessageContent['MessageBody']): Buffer {
  return typeof body === 'string' ? Buffer.from(body) : body
}

/** Properties of a message that is published to the address of a queue: they carry everything. */
export function publishedProperties(
  content: MessageContent,
  { trace, messageId }: Pick<Sending, 'trace' | 'messageId'>,
): Uint8Array {
  const { MessageGroupId: group, DelaySeconds } = content
  // Whatever delay the queues have. What is to wait is not published.
  const isUndelayed = DelaySeconds === 0 || undefined
  const properties = parseProperties(propertiesOf(content, trace) ?? '{}')
  return Buffer.from(JSON.stringify({ ...properties, group, messageId, isUndelayed }))
}

/** Undefined: the message has none. */
function propertiesOf(
  content: MessageContent,
  requestTrace: string | undefined,
): string | undefined {
  const { MessageAttributes, MessageSystemAttributes } = content
  const trace = MessageSystemAttributes?.['AWSTraceHeader']?.StringValue ?? requestTrace
  if (MessageAttributes === undefined && trace === undefined) return undefined
  const properties: StoredProperties = {
    ...(MessageAttributes && { attributes: storedAttributes(MessageAttributes) }),
    ...(trace !== undefined && { trace }),
  }
  return JSON.stringify(properties)
}

function storedAttributes(attributes: Readonly<Record<string, AttributeValue>>): StoredAttributes {
  return Object.fromEntries(
    Object.entries(attributes).map(([name, { DataType, StringValue, BinaryValue }]) => [
      name,
      {
        type: DataType,
        ...(BinaryValue === undefined
          ? { text: StringValue ?? '' }
          : { bytes: BinaryValue.toString('base64') }),
      },
    ]),
  )
}

/** Attributes that an application gave, whatever protocol it spoke. */
export function messageAttributes(record: QueueRecord): Readonly<Record<string, AttributeValue>> {
  const { attributes } = storedProperties(record)
  if (attributes !== undefined) {
    return Object.fromEntries(
      Object.entries(attributes).map(([name, { type, text, bytes }]) => [
        name,
        bytes === undefined
          ? { DataType: type, StringValue: text ?? '' }
          : { DataType: type, BinaryValue: Buffer.from(bytes, 'base64') },
      ]),
    )
  }
  return foreignAttributes(record)
}

/** Headers that brokers and the service set; all others are the application's. */
const SHARED: ReadonlySet<string> = new Set([
  // A priority is for the application to say, and to see.
  ...Object.values(HEADER).filter((name) => name !== HEADER.priority),
  ...['delivery', 'subscription', 'transaction-checks', 'transaction-check-at'],
])

/** Attributes made from the headers of another protocol's message; as many as the service lets a message have. */
function foreignAttributes({ headers }: QueueRecord): Readonly<Record<string, AttributeValue>> {
  const attributes = new Map<string, AttributeValue>()
  // A trace must not end because the message has too many headers.
  const traces = headers.filter(([name]) => name === 'traceparent')
  for (const [name, value] of [...traces, ...headers]) {
    if (SHARED.has(name) || name.endsWith('-properties') || !isAttributeName(name)) continue
    if (value.byteLength === 0 || attributes.size === MESSAGE_ATTRIBUTES_MAX) continue
    const bytes = Buffer.from(value)
    const text = bytes.toString()
    attributes.set(
      name,
      isUtf8(value) && !hasForbidden(text)
        ? { DataType: 'String', StringValue: text }
        : { DataType: 'Binary', BinaryValue: bytes },
    )
  }
  return Object.fromEntries(attributes)
}

/** Headers that other protocols understand, of what was sent here: the protocol's own are kept beside them. */
export function sharedHeaders(properties: Uint8Array): [name: string, value: Uint8Array][] {
  const {
    attributes = {},
    group,
    messageId,
    isUndelayed,
  } = parseProperties(Buffer.from(properties).toString())
  const headers: [string, Uint8Array][] = []
  if (group !== undefined) headers.push([HEADER.group, Buffer.from(group)])
  if (messageId !== undefined) headers.push([HEADER.messageId, Buffer.from(messageId)])
  // Not the sender's time: the clock of the queue's owner may be behind.
  if (isUndelayed) headers.push([HEADER.deliverAt, Buffer.from('0')])
  for (const [name, { text, bytes }] of Object.entries(attributes)) {
    if (SHARED.has(name) || name.endsWith('-properties')) continue
    headers.push([
      name,
      bytes === undefined ? Buffer.from(text ?? '') : Buffer.from(bytes, 'base64'),
    ])
  }
  return headers
}

function storedProperties(record: QueueRecord): StoredProperties {
  const text = textHeader(record, PROPERTIES)
  return text === undefined ? NO_PROPERTIES : parseProperties(text)
}

function parseProperties(text: string): StoredProperties {
  return JSON.parse(text) as StoredProperties
}

const NO_PROPERTIES: StoredProperties = {}

export function writtenAttributes(
  attributes: Readonly<Record<string, AttributeValue>>,
): Readonly<Record<string, WrittenAttribute>> {
  return Object.fromEntries(
    Object.entries(attributes).map(([name, { BinaryValue, StringValue, DataType }]) => [
      name,
      BinaryValue === undefined
        ? { StringValue: StringValue ?? '', DataType }
        : { BinaryValue: BinaryValue.toString('base64'), DataType },
    ]),
  )
}

/** Attributes that the service itself sets. */
export function systemAttributes(
  received: Received,
  queue: Pick<KnownQueue, 'tenant' | 'name'>,
  region: string,
): Readonly<Record<string, string | undefined>> {
  const { record, deliveries, firstDeliveredAtMs } = received
  const source = sourceOf(record, queue)
  const sequence = numberHeader(record, HEADER.sequence)
  const sentAtMs = lastSentAtMs(record)
  return {
    SenderId: textHeader(record, HEADER.publisher),
    SentTimestamp: String(sentAtMs),
    // The service goes on counting in the dead-letter queue.
    ApproximateReceiveCount: String(deliveries + (source?.deliveries ?? 0)),
    ApproximateFirstReceiveTimestamp: String(Math.round(firstDeliveredAtMs)),
    SequenceNumber: sequence === undefined ? undefined : sequenceNumber(sequence),
    MessageGroupId: textHeader(record, HEADER.group),
    MessageDeduplicationId: textHeader(record, HEADER.deduplicationId),
    AWSTraceHeader: storedProperties(record).trace,
    DeadLetterQueueSourceArn: source && arnOf(source, region),
  }
}

interface DeadLetterSource extends Pick<KnownQueue, 'tenant' | 'name'> {
  readonly deliveries: number
}

interface StoredSource {
  readonly queue: string
  readonly to?: string
  readonly deliveries: number
}

/** From where it was dead-lettered to this queue; undefined: it was not, or was moved on since. */
function sourceOf(
  record: QueueRecord,
  { tenant, name }: Pick<KnownQueue, 'tenant' | 'name'>,
): DeadLetterSource | undefined {
  const text = textHeader(record, HEADER.deadLetters)
  if (text === undefined) return undefined
  const [newest] = JSON.parse(text) as readonly StoredSource[]
  if (newest === undefined) return undefined
  const { queue, to, deliveries } = newest
  const key = tenant === DEFAULT_TENANT ? name : `${tenant}\0${name}`
  if (queue === key || (to !== undefined && to !== key)) return undefined
  const at = queue.indexOf('\0')
  return {
    tenant: at < 0 ? DEFAULT_TENANT : queue.slice(0, at),
    name: queue.slice(at + 1),
    deliveries,
  }
}

/** 20 digits, as the service's are. */
export function sequenceNumber(sequence: number): string {
  return `1${String(sequence).padStart(19, '0')}`
}

/** Id of the message; other protocols have ids of another form, or none. */
export function messageIdOf(record: QueueRecord): string {
  return textHeader(record, HEADER.messageId) ?? ''
}

export function bodyOf({ value }: QueueRecord): string {
  return value === null
    ? ''
    : Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString()
}

export interface Handle {
  readonly receipt: ReceiptHandle
  /** Wall clock, ms. */
  readonly receivedAtMs: number
}

export function encodeHandle(receipt: ReceiptHandle, receivedAtMs: number): string {
  return `${encodeReceipt(receipt)}.${Math.round(receivedAtMs).toString(36)}`
}

/**
 * Decodes a handle, whichever owner it came from. Throws SqsError ReceiptHandleIsInvalid: it is none, or of another
 * queue.
 */
export function decodeHandle(text: string, queue: KnownQueue): Handle {
  const at = text.indexOf('.')
  const receipt = at < 0 ? undefined : decodeReceipt(text.slice(0, at))
  const receivedAtMs = Number.parseInt(text.slice(at + 1), 36)
  if (
    receipt === undefined ||
    receipt.queueId !== queue.id ||
    !Number.isSafeInteger(receivedAtMs)
  ) {
    const message = `The input receipt handle "${text.slice(0, 1_024)}" is not a valid receipt handle.`
    throw new SqsError('ReceiptHandleIsInvalid', message)
  }
  return { receipt, receivedAtMs }
}
