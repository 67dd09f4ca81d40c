/**
 * `robust bench`: how much one client of a protocol gets through the cluster, and how long a message takes. It measures what a
 * program with the same client library would see; the library is often the slower end.
 */
import { randomBytes } from 'node:crypto'
import { createHistogram } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { addressesOf, who } from '../cluster/target.ts'
import type { Context } from '../context.ts'
import { exitCodes } from '../exit-codes.ts'
import type { MessageClient } from '../messages/client.ts'
import { deleteQueue } from '../queues-client.ts'
import { deleteTopic, existingTopic } from '../topics-client.ts'
import { connect, type MessageOptions } from './pub-sub.ts'

export interface BenchOptions extends MessageOptions {
  /** Seconds. */
  readonly duration?: number
  /** Bytes of a message. */
  readonly size?: number
  /** Messages that wait for their acknowledgement at once. */
  readonly inFlight?: number
}

interface Load {
  readonly address: string
  readonly size: number
  readonly inFlight: number
  readonly untilMs: number
}

/** The last messages have so long to arrive. */
const ARRIVE_MS = 5_000
const LISTEN_MS = 30_000
const STEP_MS = 50
const NS_PER_MS = 1_000_000

export async function bench(context: Context, options: BenchOptions): Promise<number> {
  const { output, format, signal } = context
  const { as, duration: seconds = 5, size = 256, inFlight = 100 } = options
  const address = `robust-bench-${randomBytes(4).toString('hex')}`
  const client = await connect(context, options)
  const latencies = createHistogram()
  let received = 0
  let sent = 0
  try {
    const probe = { address, payload: Buffer.from('-'), retain: false, headers: {} }
    let isListening = false
    // Topics and queues are made by their first message.
    await client.publish(probe)
    await client.subscribe(address, ({ payload }) => {
      isListening = true
      const sentMs = Number.parseFloat(payload.toString('latin1'))
      if (Number.isNaN(sentMs)) return
      received++
      latencies.record(Math.max(1, Math.round((performance.now() - sentMs) * NS_PER_MS)))
    })
    // Clients do not say when they really listen.
    for (let waited = 0; !isListening && waited < LISTEN_MS; waited += STEP_MS) {
      await client.publish(probe)
      await sleep(STEP_MS)
    }
    output.progress(`publishing by ${as} for ${seconds} s`)
    const beginMs = performance.now()
    const load = { address, size, inFlight, untilMs: beginMs + seconds * 1_000 }
    sent = await publishUntil(client, load, signal)
    const publishedMs = performance.now() - beginMs
    for (let waited = 0; received < sent && waited < ARRIVE_MS; waited += STEP_MS)
      await sleep(STEP_MS)
    const receivedMs = performance.now() - beginMs
    const result = {
      as,
      size,
      inFlight,
      sent,
      received,
      sentPerSecond: Math.round((sent * 1_000) / publishedMs),
      receivedPerSecond: Math.round((received * 1_000) / receivedMs),
      latencyMs: {
        p50: latencies.percentile(50) / NS_PER_MS,
        p99: latencies.percentile(99) / NS_PER_MS,
        max: latencies.max / NS_PER_MS,
      },
    }
    if (format === 'json') output.json(result)
    else output.print(textOf(result))
  } finally {
    await client.close()
    // An error here would hide the one that has ended the run.
    await remove(context, address, options).catch(({ message }: Error) =>
      output.warn(`${address} was not deleted: ${message}`),
    )
  }
  return received < sent ? exitCodes.failed : exitCodes.ok
}

/** Resolves with the number of messages, when all are acknowledged. */
async function publishUntil(
  client: MessageClient,
  load: Load,
  signal: AbortSignal,
): Promise<number> {
  let sent = 0
  const publisher = async (): Promise<void> => {
    while (performance.now() < load.untilMs && !signal.aborted) {
      const payload = Buffer.from(`${performance.now()} `.padEnd(load.size, '.'))
      await client.publish({ address: load.address, payload, retain: false, headers: {} })
      sent++
    }
  }
  await Promise.all(Array.from({ length: load.inFlight }, publisher))
  return sent
}

/** Clients of logs and queues leave what they have made. */
async function remove(context: Context, name: string, options: BenchOptions): Promise<void> {
  const addresses = addressesOf(context, options)
  if (options.as === 'kafka' || options.as === 'rocketmq')
    await deleteTopic(addresses, await existingTopic(addresses, name), who())
  if (options.as === 'sqs') await deleteQueue({ addresses, name })
}

interface Result {
  readonly as: string
  readonly size: number
  readonly inFlight: number
  readonly sent: number
  readonly received: number
  readonly sentPerSecond: number
  readonly receivedPerSecond: number
  readonly latencyMs: { readonly p50: number; readonly p99: number; readonly max: number }
}

function textOf({ latencyMs: { p50, p99, max }, ...all }: Result): string {
  const { as, size, inFlight, sent, received, sentPerSecond, receivedPerSecond } = all
  const times = [p50, p99, max].map((ms) => `${Number(ms.toPrecision(3))} ms`)
  const lost = received < sent ? `   ${sent - received} did not arrive` : ''
  return [
    `${as}, ${size} B, ${inFlight} in flight`,
    `acknowledged  ${sentPerSecond}/s`,
    `received      ${receivedPerSecond}/s${lost}`,
    `latency       half within ${times[0]}, 99% within ${times[1]}, all within ${times[2]}`,
  ].join('\n')
}
