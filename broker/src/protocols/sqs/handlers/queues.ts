/** Queues themselves: CreateQueue, DeleteQueue, GetQueueUrl, ListQueues, PurgeQueue. */
import { BrokerError } from '../../../core/errors.ts'
import type { KnownQueue, QueueChange } from '../../../core/queues/queues.ts'
import { type Attributes, attributesOf, changeOf, ownOf, policyOfNew } from '../attributes.ts'
import { ask, type Call, findQueue, queueAt, queueNamed, queuesOf, regionFrom } from '../call.ts'
import { invalidParameter, noSuchQueue, SqsError } from '../errors.ts'
import { PAGE_MAX, PURGE_EVERY_MS } from '../limits.ts'
import { isAccount, isQueueName, queueUrl, tenantOf } from '../mapping.ts'
import type { Input, Output } from '../packets.ts'
import { pageOf } from '../pages.ts'
import { isSameRedrivePolicy } from '../redrive-policy.ts'
import { isSeenFrom, nameOf, PROTOCOL, placesOf, REGION } from '../regions.ts'
import { authorize, mayUse } from '../rights.ts'
import { checkTags, taggedWith } from '../tags.ts'
import { linkedChange } from './queue-attributes.ts'

export async function createQueue(
  { QueueName, Attributes = {}, tags = {} }: Input<'CreateQueue'>,
  call: Call,
): Promise<Output<'CreateQueue'>> {
  const { caller, origin } = call
  const isFifoQueue = checkQueueName(QueueName, Attributes)
  const tenant = tenantOf(caller.account)
  authorize(call, 'CreateQueue', { tenant, name: QueueName })
  checkTags(tags)
  const known = findQueue(call, { account: caller.account, name: QueueName })
  if (known !== undefined) {
    checkSame(known, Attributes, call)
    await call.services.queues.knownEverywhere(known)
    return { QueueUrl: queueUrl(origin, known) }
  }
  const asked = linkedChange(Attributes, {
    queue: { tenant, name: QueueName },
    isFifoQueue,
    call,
    change: changeOf(Attributes, isFifoQueue, {}),
  })
  const seconds = secondsOf(call)
  const region = regionFrom(call)
  const own = {
    CreatedTimestamp: seconds,
    LastModifiedTimestamp: seconds,
    ...(region !== undefined && { [REGION]: region }),
  }
  const change: QueueChange = {
    policy: { ...policyOfNew(isFifoQueue), ...asked.policy },
    dialects: { [PROTOCOL]: { ...own, ...present(asked.own), ...taggedWith(tags) } },
  }
  for (const place of placesOf(QueueName, region)) {
    const { queue, existed } = await queuesOf(call).create(place, change, tenant).catch(overLimit)
    // The name is that of another region's queue.
    if (!isSeenFrom(region, queue)) continue
    if (existed) checkSame(queue, Attributes, call)
    return { QueueUrl: queueUrl(origin, queue) }
  }
  throw new Error(`a queue ${QueueName} of ${region} is of another region`)
}

/** The core's refusal would be told as throttling, which clients try again. */
function overLimit(error: unknown): never {
  const isRefused = error instanceof BrokerError && error.code === 'REFUSED'
  throw isRefused ? new SqsError('OverLimit', error.message) : error
}

/** Whether it is to be an ordered queue. Throws SqsError. */
function checkQueueName(name: string, attributes: Attributes): boolean {
  const isFifoQueue = attributes['FifoQueue']?.toLowerCase() === 'true'
  if (isFifoQueue && !(isQueueName(name) && name.endsWith('.fifo'))) {
    throw invalidParameter(
      'The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, must end with .fifo suffix and be 1 to 80 in length.',
    )
  }
  if (!isQueueName(name) || name.endsWith('.fifo') !== isFifoQueue) {
    throw invalidParameter(
      'Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length',
    )
  }
  return isFifoQueue
}

/** A queue that is there already is as good, if it is as it was asked for. Throws SqsError QueueNameExists. */
function checkSame(queue: KnownQueue, asked: Attributes, call: Call): void {
  const has = attributesOf(queue, call.region)
  for (const [name, value] of Object.entries(asked)) {
    const own = has[name] ?? ownOf(queue)[name]
    const isSame =
      name === 'RedrivePolicy' && own !== undefined
        ? isSameRedrivePolicy(own, value)
        : (own ?? '').toLowerCase() === value.toLowerCase()
    if (isSame) continue
    const message = `A queue already exists with the same name and a different value for attribute ${name}`
    throw new SqsError('QueueNameExists', message)
  }
}

function present(own: Readonly<Record<string, string | undefined>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(own).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
  )
}

function secondsOf({ services }: Call): string {
  return String(Math.floor(services.clock.wallMs() / 1_000))
}

export async function deleteQueue(
  { QueueUrl }: Input<'DeleteQueue'>,
  call: Call,
): Promise<Output<'DeleteQueue'>> {
  const queue = queueAt(call, QueueUrl)
  authorize(call, 'DeleteQueue', queue)
  const existed = await queuesOf(call).delete(queue.name, queue.tenant)
  if (!existed) throw noSuchQueue()
  return {}
}

export async function getQueueUrl(
  { QueueName, QueueOwnerAWSAccountId }: Input<'GetQueueUrl'>,
  call: Call,
): Promise<Output<'GetQueueUrl'>> {
  const account = QueueOwnerAWSAccountId ?? call.caller.account
  if (account !== call.caller.account && !isAccount(account)) {
    throw invalidParameter(
      `Value ${QueueOwnerAWSAccountId} for parameter QueueOwnerAWSAccountId is invalid. Reason: Must be the 12 digits of an account.`,
    )
  }
  // Other protocols make queues whose names fit in no URL of SQS.
  if (!isQueueName(QueueName)) throw noSuchQueue()
  const queue = queueNamed(call, { account, name: QueueName })
  authorize(call, 'GetQueueUrl', queue)
  return { QueueUrl: queueUrl(call.origin, queue) }
}

export async function listQueues(
  { QueueNamePrefix = '', NextToken, MaxResults }: Input<'ListQueues'>,
  call: Call,
): Promise<Output<'ListQueues'>> {
  const { services, caller, origin } = call
  const all = services.queues
    .list(tenantOf(caller.account))
    .filter((queue) => isSeenFrom(regionFrom(call), queue) && isQueueName(nameOf(queue)))
    .filter((queue) => nameOf(queue).startsWith(QueueNamePrefix))
    .filter((queue) => mayUse(caller, 'ListQueues', queue))
  const { items, next } = pageOf(all, { token: NextToken, size: MaxResults, most: PAGE_MAX })
  if (items.length === 0) return {}
  return {
    QueueUrls: items.map((queue) => queueUrl(origin, queue)),
    ...(next !== undefined && { NextToken: next }),
  }
}

export async function purgeQueue(
  { QueueUrl }: Input<'PurgeQueue'>,
  call: Call,
): Promise<Output<'PurgeQueue'>> {
  const queue = queueAt(call, QueueUrl)
  authorize(call, 'PurgeQueue', queue)
  const nowMs = call.services.clock.wallMs()
  let written: string | undefined
  // Kept with the queue, so that every broker knows of it.
  await setPurged(queue, call, (before) => {
    // A change whose answer was lost meets its own result.
    if (written !== undefined && before['PurgedAt'] === written) return before
    if (nowMs - Number(before['PurgedAt'] ?? 0) < PURGE_EVERY_MS) {
      const message = `Only one PurgeQueue operation on ${nameOf(queue)} is allowed every 60 seconds.`
      throw new SqsError('PurgeQueueInProgress', message)
    }
    written = String(nowMs)
    return { ...before, PurgedAt: written }
  })
  try {
    await ask(call, queue, { kind: 'done', request: { kind: 'purge' } })
  } catch (error) {
    await setPurged(queue, call, ({ PurgedAt: _, ...before }) => before)
    throw error
  }
  return {}
}

async function setPurged(
  { name, tenant, lifetime }: KnownQueue,
  call: Call,
  edit: (own: Attributes) => Attributes,
): Promise<void> {
  // A temporary queue cannot keep the time, so it may be purged at any.
  if (lifetime !== undefined) return
  await queuesOf(call).change(
    name,
    (queue) => ({ dialects: { [PROTOCOL]: edit(ownOf(queue)) } }),
    tenant,
  )
}
