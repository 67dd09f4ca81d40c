/** The way between two brokers: frames of `broker.proto` over a link, on the port of the broker's gRPC server. */
import { EventEmitter } from 'node:events'
import {
  broker,
  dialLink,
  type Link,
  type LinkEvents,
  LinkRefusedError,
  type LinkService,
  type PeerSecurity,
  SaturatingWriter,
} from '@robust/proto'
import type { PeerStream } from './peer-link.ts'

const SERVICE = 'robust.broker.v1'
/** Brokers are replaced one after the other, so each speaks with those of the version before. */
const VERSIONS = { protocolVersion: 5, oldestVersion: 3 }
const FRAME_KIND = 16
const LIVE_KIND = 17
/** The largest message that a client may be allowed to send, and what else is in its frame. */
const FRAME_BYTES_MAX = 320 * 1024 * 1024
const CHANNEL = { frameBytesMax: FRAME_BYTES_MAX } as const

export interface PeerIdentity {
  readonly clusterId: string
  readonly senderId: string
  /** A new one for each start of the process. */
  readonly incarnation: string
}

/** The service that peers dial. `accept`: a peer has dialled. */
export function peerService(
  identity: () => PeerIdentity,
  accept: (stream: PeerStream) => void,
): LinkService {
  return {
    ...CHANNEL,
    ...VERSIONS,
    callers: ['broker'],
    name: SERVICE,
    greet: () => identity(),
    opened: (link) => {
      const stream = new LinkStream(link)
      accept(stream)
      return stream.events
    },
  }
}

interface Dial {
  readonly address: string
  readonly node: string
  readonly identity: PeerIdentity
  readonly security?: PeerSecurity
  readonly signal: AbortSignal
}

/** In the newest version, then in those before. Rejects with LinkRefusedError or LinkBrokenError. */
export async function dialPeer(options: Dial): Promise<PeerStream> {
  for (let version = VERSIONS.protocolVersion; version > VERSIONS.oldestVersion; version--) {
    try {
      return await dialIn(version, options)
    } catch (error) {
      if (!(error instanceof LinkRefusedError) || options.signal.aborted) throw error
    }
  }
  return dialIn(VERSIONS.oldestVersion, options)
}

async function dialIn(protocolVersion: number, { node, ...dial }: Dial): Promise<PeerStream> {
  let stream: LinkStream | undefined
  const link = await dialLink(
    { ...CHANNEL, ...dial, protocolVersion, service: SERVICE, expectedId: node },
    (opened) => {
      stream = new LinkStream(opened)
      return stream.events
    },
  )
  return stream ?? new LinkStream(link)
}

class LinkStream extends EventEmitter implements PeerStream {
  readonly #link: Link
  readonly events: LinkEvents

  constructor(link: Link) {
    super()
    this.#link = link
    this.events = {
      frame: (kind, payload) => {
        if (kind === LIVE_KIND) this.emit('live', payload)
        else this.emit('data', broker.PeerFrame.decode(payload))
      },
      drained: () => this.emit('drain'),
      closed: (error) => this.emit('close', error),
    }
  }

  get version(): number {
    return this.#link.peer.protocolVersion
  }

  get node(): string {
    return this.#link.peer.senderId
  }

  write(frame: broker.PeerFrame): boolean {
    return this.#link.send(
      FRAME_KIND,
      broker.PeerFrame.encode(frame, new SaturatingWriter()).finish(),
    )
  }

  writeLive(frame: Buffer): boolean {
    return this.#link.send(LIVE_KIND, frame)
  }

  end(): void {
    this.#link.end()
  }
}
