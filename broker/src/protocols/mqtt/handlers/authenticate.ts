/** Identifies the client of a CONNECT, and checks its will. */
import type { Access } from '../../../security/access.ts'
import type { Authenticated } from '../../../security/authenticator.ts'
import { replyQueueOf } from '../../shared/reply-to.ts'
import { isSystem, mayPublish } from '../mapping.ts'
import {
  type ConnectPacket,
  NO_PROPERTIES,
  type Properties,
  ReasonCode,
  type Will,
} from '../packets.ts'
import { Rewriter } from '../rewrite.ts'
import type { MqttSession } from '../session.ts'
import { exchange } from './auth.ts'

export interface Identity {
  readonly user: string
  readonly access: Access | undefined
  /** Owner of the session; empty: nobody in particular. */
  readonly owner: string
  /** Wall clock, ms: it must not stay for longer. */
  readonly until: number | undefined
  /** Properties of the authentication method for the client. */
  readonly proof: Properties
}

/** Undefined: the client was refused. A promise only where somebody has to be asked. */
export function authenticate(
  session: MqttSession,
  packet: ConnectPacket,
): Identity | undefined | Promise<Identity | undefined> {
  const { authenticationMethod: method, authenticationData } = packet.properties
  const found =
    method === undefined
      ? byPassword(session, packet)
      : byExchange(session, method, authenticationData)
  if (found instanceof Promise) return found.then((who) => withWill(session, packet, who))
  return withWill(session, packet, found)
}

/** Undefined: it may not have the will that it brings. */
function withWill(
  session: MqttSession,
  { will }: ConnectPacket,
  found: Identity | undefined,
): Identity | undefined {
  if (found === undefined || will === undefined) return found
  const address = willAddress(session, found.user, will)
  if (isSystem(address) || !mayPublish(found.access, address, will)) {
    refuseAccess(session, ReasonCode.notAuthorized, `it may not publish its will to ${address}`)
  } else if (will.retain && replyQueueOf(address) !== undefined) {
    refuseAccess(session, ReasonCode.topicNameInvalid, 'a will for a queue cannot be retained')
  } else return found
  return undefined
}

/** Address that the topic of a will stands for. */
export function willAddress(
  { services, clientId }: MqttSession,
  user: string,
  { topic }: Will,
): string {
  return new Rewriter(services.rules, { clientId, user }).topic(topic)
}

function byPassword(
  session: MqttSession,
  { userName: username, password }: ConnectPacket,
): Identity | undefined | Promise<Identity | undefined> {
  const { address, certificateName } = session.transport.peer
  const { clientId } = session
  const { security } = session.services
  const credentials = { clientId, username, password, certificateName, remoteAddress: address }
  const found = security.authenticateNow(credentials)
  if (found !== undefined) return foundOf(session, found)
  return security.authenticate(credentials).then((later) => foundOf(session, later))
}

function foundOf(session: MqttSession, found: Authenticated): Identity | undefined {
  if (found.kind === 'in') {
    const { user, access, until, isUnproved } = found
    return { user, access, until, owner: isUnproved === true ? '' : user, proof: NO_PROPERTIES }
  }
  if (found.kind === 'unavailable') {
    refuseAccess(session, ReasonCode.serverUnavailable, 'who could know it does not answer')
    return undefined
  }
  const isBad = found.kind === 'bad-credentials'
  const reason = isBad ? 'bad user name or password' : 'a user name and password are needed'
  const { badUserNameOrPassword, notAuthorized } = ReasonCode
  refuseAccess(session, isBad ? badUserNameOrPassword : notAuthorized, reason)
  return undefined
}

async function byExchange(
  session: MqttSession,
  method: string,
  first: Buffer | undefined,
): Promise<Identity | undefined> {
  const found = await exchange(session, method, first)
  if (found.kind === 'in') {
    const { user, access, properties } = found
    return { user, access, until: undefined, owner: user, proof: properties }
  }
  session.services.security.failures.add('bad-credentials')
  refuseAccess(session, ReasonCode.badUserNameOrPassword, found.reason)
  return undefined
}

function refuseAccess(session: MqttSession, reasonCode: number, reason: string): void {
  const { clientId: client, transport } = session
  session.services.log.warn(
    { errId: 'MQTT_NOT_AUTHORISED', client, remote: transport.remote, reason },
    'a client was not let in',
  )
  session.refuse(reasonCode, { reason })
}
