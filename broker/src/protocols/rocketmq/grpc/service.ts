/** The service of clients of version 5: who calls, which handler, and what went wrong, as a status in the answer. */
import { withFieldsMax } from '@robust/proto/bounded-fields'
import { Code, MessagingServiceService, type Status } from '@robust/proto/rocketmq'
import { homeOf } from '../../../security/access.ts'
import type { Services } from '../call.ts'
import type { Method, ServerCall } from '../http2/grpc.ts'
import type { Doors } from '../identity.ts'
import { FIELDS_MAX } from '../limits.ts'
import { hostBytes } from '../names.ts'
import { type GrpcCall, identify, type Origin } from './call.ts'
import { heartbeat, notifyTermination, telemetry } from './clients.ts'
import {
  ackMessage,
  changeInvisibleDuration,
  forwardToDeadLetters,
  receiveMessage,
} from './consumers.ts'
import { GrpcError, statusOf } from './errors.ts'
import { syncLiteSubscription } from './lite.ts'
import { getOffset, pullMessage, queryOffset, updateOffset } from './offsets.ts'
import { endTransaction, recallMessage, sendMessage } from './producers.ts'
import { queryAssignment, queryRoute } from './routes.ts'

export interface GrpcServiceOptions extends Origin, Pick<GrpcCall, 'onFault'> {
  readonly servicesOf: (tenant: string) => Services
  /** Counts the client's connection in the tenant, once. Returns the reason if the tenant has too many. */
  readonly enter: (tenant: string) => string | undefined
  readonly doors: Doors
  readonly port: number
}

type Definitions = typeof MessagingServiceService
type Name = keyof Definitions
type Handler<Asked, Told> = (called: ServerCall<Asked, Told>) => void
type Handlers = {
  readonly [N in Name]: Handler<
    ReturnType<Definitions[N]['requestDeserialize']>,
    Parameters<Definitions[N]['responseSerialize']>[0]
  >
}

/** The methods of one connection, by path. */
export function messagingService(options: GrpcServiceOptions): ReadonlyMap<string, Method> {
  const entries = Object.entries(handlersOf(options)).map(([name, handle]) => {
    const definition = MessagingServiceService[name as Name]
    const requestDeserialize = withFieldsMax<unknown>(definition.requestDeserialize, FIELDS_MAX)
    return [definition.path, { ...definition, requestDeserialize, handle } as Method] as const
  })
  return new Map(entries)
}

function handlersOf(options: GrpcServiceOptions): Handlers {
  const { servicesOf, enter, doors, remote, onFault, port } = options
  const host = hostBytes('127.0.0.1', port).toString('hex')

  /** Rejects with GrpcError. */
  const open = async (headers: ReadonlyMap<string, string>, gone: AbortSignal) => {
    const { access, clientId, caller, language } = await identify(doors, headers, options)
    const tenant = homeOf(access)
    const refusal = enter(tenant)
    if (refusal !== undefined) throw new GrpcError(Code.TOO_MANY_REQUESTS, refusal)
    const services = servicesOf(tenant)
    return { services, remote, host, gone, onFault, access, clientId, caller, language }
  }

  const unary =
    <Asked, Told extends { status: Status | undefined }>(
      handler: (call: GrpcCall, asked: Asked) => Promise<Told>,
      none: Omit<Told, 'status'>,
      echo?: (asked: Asked) => Partial<Told>,
    ): Handler<Asked, Told> =>
    async (called) => {
      try {
        called.write(await handler(await open(called.headers, NEVER), called.request))
      } catch (error) {
        called.write({
          ...none,
          ...echo?.(called.request),
          status: statusOf(error, onFault),
        } as Told)
      }
      called.end()
    }

  const streaming =
    <Asked, Told extends { content?: { $case: 'status'; value: Status } | object | undefined }>(
      handler: (call: GrpcCall, called: ServerCall<Asked, Told>) => Promise<void>,
    ): Handler<Asked, Told> =>
    async (called) => {
      try {
        await handler(await open(called.headers, called.gone), called)
      } catch (error) {
        called.write({ content: { $case: 'status', value: statusOf(error, onFault) } } as Told)
      }
      called.end()
    }

  return {
    queryRoute: unary(queryRoute, { messageQueues: [] }),
    queryAssignment: unary(queryAssignment, { assignments: [] }),
    heartbeat: unary(heartbeat, {}),
    notifyClientTermination: unary(notifyTermination, {}),
    sendMessage: unary(sendMessage, { entries: [] }),
    endTransaction: unary(endTransaction, {}),
    receiveMessage: streaming(receiveMessage),
    ackMessage: unary(ackMessage, { entries: [] }),
    // Java's client takes the handle of the answer before it looks at the status.
    changeInvisibleDuration: unary(
      changeInvisibleDuration,
      { receiptHandle: '' },
      ({ receiptHandle }) => ({ receiptHandle }),
    ),
    forwardMessageToDeadLetterQueue: unary(forwardToDeadLetters, {}),
    pullMessage: streaming(pullMessage),
    updateOffset: unary(updateOffset, {}),
    getOffset: unary(getOffset, { offset: 0 }),
    queryOffset: unary(queryOffset, { offset: 0 }),
    recallMessage: unary(recallMessage, { messageId: '' }),
    syncLiteSubscription: unary(syncLiteSubscription, {}),
    telemetry: async (called) => {
      try {
        telemetry(await open(called.headers, called.gone), called)
      } catch (error) {
        called.end({ status: 'unauthenticated', message: statusOf(error, onFault).message })
      }
    },
  }
}

/** No unary handler waits for long, and a signal for each call costs as much as storing its message. */
const NEVER = new AbortController().signal
