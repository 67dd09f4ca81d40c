/** Reports RocketMQ's deliveries to the tracer. They leave in the stored form, which is decoded only while tracing is on. */
import type { Tracing } from '../../core/ports/telemetry.ts'
import type { Fields } from './codec/remoting-command.ts'
import { parseProperties, readStored } from './codec/stored-message.ts'
import { toRecord } from './mapping.ts'

export function traceDelivered(
  tracing: Tracing | undefined,
  bytes: Buffer | undefined,
  group = '',
): void {
  if (tracing?.active === undefined || bytes === undefined) return
  for (const message of readStored(bytes)) {
    const properties = parseProperties(Buffer.from(message.properties).toString())
    tracing.active.delivered(toRecord({ ...message, properties }, 0), message.topic, group)
  }
}

/** A reply is stored nowhere, and has its properties among the fields of its request. */
export function traceReply(
  tracing: Tracing | undefined,
  step: 'received' | 'delivered',
  { properties = '', topic = '' }: Fields,
): void {
  if (tracing?.active === undefined) return
  const headers = parseProperties(properties).map(
    ([name, text]) => [name, Buffer.from(text)] as const,
  )
  tracing.active[step]({ headers }, topic)
}
