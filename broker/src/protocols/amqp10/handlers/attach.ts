/** A client opens its end of a link. [AMQP 1.0 section 2.7.3] */
import { addressOf } from '../addresses.ts'
import { CoordinatingLink } from '../coordinating-link.ts'
import { Amqp10Error } from '../errors.ts'
import { frameWithin } from '../frames.ts'
import { HANDLE_MAX } from '../limits.ts'
import type { Link } from '../link.ts'
import { MANAGEMENT, ManagementAnswers, ManagementRequests } from '../management/links.ts'
import { type CompositeOf, Role } from '../packets.ts'
import { ReceivingLink } from '../receiving-link.ts'
import { SendingLink } from '../sending-link.ts'
import type { Session } from '../session.ts'

/** Throws Amqp10Error, which ends the session. */
export function attachLink(session: Session, attach: CompositeOf<'attach'>): void {
  const { handle = 0, linkName = '', role = Role.sender } = attach
  if (session.links.has(handle)) {
    throw new Amqp10Error('amqp:session:handle-in-use', `a link has the handle ${handle}`)
  }
  if (handle > session.handleMax) {
    throw new Amqp10Error('amqp:connection:framing-error', `the handle ${handle} is too high`)
  }
  if (session.detaching.size > HANDLE_MAX + 1) {
    throw new Amqp10Error('amqp:resource-limit-exceeded', 'too many links are being detached')
  }
  // Even a refusal has to repeat the name.
  const refusal = { name: 'attach', linkName, handle, role, initialDeliveryCount: 0 } as const
  if (frameWithin(refusal, session.endpoint.frameBytesMax) === undefined) {
    throw new Amqp10Error('amqp:frame-size-too-small', 'the name of the link fits no frame')
  }
  steal(session, linkName, role)
  const link = linkFor(session, attach)
  session.links.set(handle, link)
  link.start()
}

/** A name may exist once for each direction: who attaches it again has it. [AMQP 1.0 section 2.6.1] */
function steal(session: Session, name: string, role: boolean): void {
  for (const { links } of session.endpoint.sessions) {
    for (const link of links.values()) {
      if (link.name === name && link.role === role) link.stolen(true)
    }
  }
}

function linkFor(session: Session, attach: CompositeOf<'attach'>): Link {
  if (attach.role === Role.receiver) {
    const isAnswers = addressOf(attach.source) === MANAGEMENT
    return isAnswers ? new ManagementAnswers(session, attach) : new SendingLink(session, attach)
  }
  if (addressOf(attach.target) === MANAGEMENT) return new ManagementRequests(session, attach)
  return attach.target?.name === 'coordinator'
    ? new CoordinatingLink(session, attach)
    : new ReceivingLink(session, attach)
}
