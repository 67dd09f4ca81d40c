/** Replies to a message that waits for one: handed to the client that asked, wherever it is connected. */
import { type Answer, type Call, numberField } from '../call.ts'
import { parseProperties } from '../codec/stored-message.ts'
import { RocketMqError } from '../errors.ts'
import { propertyIn } from '../mapping.ts'
import { PROPERTY, REQUEST } from '../packets.ts'
import { traceReply } from '../tracing.ts'
import { longFields } from './send.ts'

export function sendReply(call: Call): Answer {
  const { command, services, remote } = call
  const isShort = command.code === REQUEST.sendReplyV2
  const fields = isShort ? longFields(command.fields) : command.fields
  const asker = propertyIn(parseProperties(fields['properties'] ?? ''), PROPERTY.replyTo)
  if (asker === undefined) throw new RocketMqError('messageIllegal', 'the reply names no client')
  // A signature covers no names of fields, so the asker could sign other requests with it.
  const { AccessKey: _, Signature: __, ...unsigned } = fields
  const told = {
    ...unsigned,
    bornHost: `/${remote.address}:${remote.port}`,
    storeHost: '/127.0.0.1:0',
    storeTimestamp: String(services.clock.wallMs()),
  }
  traceReply(services.tracing, 'received', fields)
  const push = { clientId: asker, code: REQUEST.pushReply, fields: told, body: command.body }
  if (!services.clients.tell(push)) {
    throw new RocketMqError('systemError', `the client ${asker} is not connected`)
  }
  const queueId = String(numberField({ command: { ...command, fields } }, 'queueId', 0))
  return { fields: { msgId: '', queueId, queueOffset: '0' } }
}
