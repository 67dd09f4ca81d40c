/**
 * Identity of a connection's client: whoever may come in without a word, or the user whose access key signs a request.
 * Every request is checked, since each is signed by itself. It knows no socket.
 */
import type { AccessKeys } from '../../security/access-keys.ts'
import type { Authenticator } from '../../security/authenticator.ts'
import { type Gate, type Visit, Visitor } from '../shared/visitor.ts'
import type { Caller } from './call.ts'
import type { RemotingCommand } from './codec/remoting-command.ts'
import { RocketMqError } from './errors.ts'
import { isSignedBy } from './signature.ts'

export interface Doors extends Gate {
  readonly authenticator: Pick<Authenticator, 'greet' | 'admit' | 'isOpen'>
  readonly accessKeys: Pick<AccessKeys, 'find'>
}

export class ClientIdentity extends Visitor {
  readonly #visit: Visit & Doors

  constructor(visit: Visit & Doors) {
    super(visit)
    this.#visit = visit
  }

  /** False: nobody may come in here now. */
  async greet(): Promise<boolean> {
    return this.refusal() === undefined && this.greetAnyway()
  }

  /** The same for a client that is served although the broker takes no more. */
  async greetAnyway(): Promise<boolean> {
    const { authenticator, peer, id } = this.#visit
    const { address: remoteAddress, certificateName } = peer
    const found = await authenticator.greet({ clientId: id, certificateName, remoteAddress })
    if (found.kind === 'in') return this.enter({ ...found, data: undefined }) === undefined
    return true
  }

  /** Throws RocketMqError noPermission. */
  callerOf(command: RemotingCommand): Caller {
    const signed = this.#signedBy(command)
    if (signed === undefined) {
      if (this.isIn) return this
      throw new RocketMqError('noPermission', 'the request has no AccessKey and no Signature')
    }
    const isSame = signed.user === this.user
    const refusal = isSame ? undefined : this.enter({ ...signed, data: undefined })
    if (refusal !== undefined) throw new RocketMqError('noPermission', refusal)
    return signed
  }

  /** For a client that may not come in now, and is only told where else to go. Throws as `callerOf`. */
  visitorOf(command: RemotingCommand): Caller {
    const isAnybody = this.#visit.authenticator.isOpen && !this.isIn
    return this.#signedBy(command) ?? (isAnybody ? { access: undefined } : this.callerOf(command))
  }

  /** Undefined: the request is not signed, or there is nobody to sign it. */
  #signedBy(command: RemotingCommand) {
    const { authenticator, accessKeys, peer } = this.#visit
    const id = command.fields['AccessKey']
    if (id === undefined || authenticator.isOpen) return undefined
    const key = accessKeys.find(id)
    if (key === undefined || !isSignedBy(command, key.secret)) {
      throw new RocketMqError('noPermission', `the signature by the access key ${id} is wrong`)
    }
    const found = authenticator.admit(key.user, peer.address)
    if (found.kind === 'in') return found
    throw new RocketMqError('noPermission', `the user of the access key ${id} may not come in`)
  }
}
