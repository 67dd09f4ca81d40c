/** One message in and out, by whichever protocol: what `robust pub` and `robust sub` need of a client library. */
import { once } from 'node:events'
import { connect } from 'node:net'

export interface Server {
  readonly host: string
  readonly port: number
}

export interface Credentials {
  readonly user: string
  readonly password: string
}

export interface ClientOptions {
  /** Brokers that speak the protocol; any will do. */
  readonly servers: readonly Server[]
  /** Undefined: none are needed. */
  readonly credentials: Credentials | undefined
  /** Told when nothing will be taken any more. Libraries that connect again by themselves never tell. */
  readonly onLost: (cause: unknown) => void
  /** Says how many more messages are wanted, for protocols that take them from others. Absent: all. */
  readonly wanted?: () => number
  /** Deletes a group as an operator, for protocols whose clients cannot. It never rejects. */
  readonly removeGroup?: (name: string) => Promise<void>
}

export interface Outgoing {
  readonly address: string
  readonly payload: Buffer
  readonly retain: boolean
  readonly headers: Readonly<Record<string, string>>
}

export interface Incoming {
  readonly address: string
  readonly payload: Buffer
  readonly headers: Readonly<Record<string, string>>
}

export interface MessageClient {
  /** Resolves when the broker has acknowledged the message. */
  publish(message: Outgoing): Promise<void>
  /** Resolves when everything that is published from then on is taken. */
  subscribe(filter: string, take: (message: Incoming) => void): Promise<void>
  close(): Promise<void>
}

/** Rejects when no broker lets it in. */
export type Connect = (options: ClientOptions) => Promise<MessageClient>

const CONNECT_MS = 5_000

/** For libraries that take one address: the cluster lists a dead broker until its time-out. Rejects when none listens. */
export async function firstListening(servers: readonly Server[]): Promise<Server> {
  let failure: unknown
  for (const server of servers) {
    const socket = connect(server.port, server.host)
    try {
      await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_MS) })
      return server
    } catch (error) {
      failure = error
    } finally {
      socket.destroy()
    }
  }
  throw failure
}

/** Header values as text; what is none is left out. */
export function textHeaders(headers: Readonly<Record<string, unknown>>): Record<string, string> {
  const texts = Object.entries(headers).flatMap(([name, value]) =>
    Buffer.isBuffer(value) || typeof value === 'string' ? [[name, value.toString()]] : [],
  )
  return Object.fromEntries(texts)
}
