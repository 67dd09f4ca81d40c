/**
 * A connection of AMQP without a socket, for what the broker itself does as a client: the HTTP API, shovels. It is treated as
 * any other, so that rights, checks and texts are the same.
 */
import { Duplex } from 'node:stream'
import type { Access } from '../../security/access.ts'
import { Outbox } from '../shared/outbox.ts'
import { AmqpError } from './codec/amqp-error.ts'
import { FrameReader, type TakeFrame } from './codec/frame-reader.ts'
import { ClientIdentity } from './identity.ts'
import { FRAME_BYTES_MAX } from './limits.ts'
import type { AmqpServices } from './services.ts'
import { AmqpSession } from './session.ts'

export interface InnerUser {
  readonly name: string
  /** Undefined: everything is allowed. */
  readonly access: Access | undefined
  readonly address: string
}

export interface InnerSessionOptions {
  readonly user: InnerUser
  readonly virtualHost: string
  /** The name of a listener, as others see it. */
  readonly listenerName: string
  /** Hears the frames for the client. */
  readonly take: TakeFrame
  readonly onClose: () => void
}

/** Throws AmqpError. */
export function openInnerSession(
  services: AmqpServices,
  { user, virtualHost, listenerName, take, onClose }: InnerSessionOptions,
): AmqpSession {
  const tenant = services.tenantOf(virtualHost, user.access)
  if (tenant === undefined) throw new AmqpError('NOT_FOUND', 'vhost_not_found')
  const reader = new FrameReader(FRAME_BYTES_MAX, take)
  const socket = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => {
      try {
        reader.push(chunk)
      } catch (error) {
        services.log.error({ errId: 'AMQP_REQUEST_FAILED', err: error }, 'a request failed')
        session.finish()
      }
      done()
    },
  })
  const id = `${listenerName}-${services.newName()}`
  const peer = { address: user.address, certificateName: undefined }
  const identity = new ClientIdentity({ ...services.doors, id, listenerName, peer })
  const transport = {
    outbox: new Outbox(socket),
    hold: () => undefined,
    answered: () => undefined,
    pauseReading: () => undefined,
    agreed: () => undefined,
    close: onClose,
  }
  const session = new AmqpSession(id, { services, transport, identity })
  socket.on('drain', () => session.drained())
  const { name, access } = user
  const refusal = identity.enter({ kind: 'in', user: name, access, data: undefined })
  if (refusal !== undefined) throw new AmqpError('ACCESS_REFUSED', refusal)
  session.virtualHost = virtualHost
  session.tenant = tenant
  session.state = 'running'
  return session
}
