/** The brokers of the cluster as clients reach them. */
import type { Topic, TopicLogs } from '../../core/topics/topic-logs.ts'
import { BROKER_NAMES } from './names.ts'

export interface MemberNode {
  readonly node: string
  /** A host that means every interface: wherever this broker is reached now. */
  readonly host: string
  readonly port: number
}

export interface MembersOptions {
  /** Id of this broker. */
  readonly self: string
  /** Brokers that take clients by the listener, in the order of their names. */
  readonly nodes: (listenerName: string) => readonly MemberNode[]
  readonly hashOf: (text: string) => number
  readonly topics: Pick<TopicLogs, 'owner'>
}

const EVERY_INTERFACE: readonly string[] = ['0.0.0.0', '::', '']
const REMOTING = 'rocketmq'
export const GRPC = 'rocketmq-grpc'

/**
 * A dead broker is a member for seconds after its links have broken, and a client that is told of it then keeps it for half a
 * minute more. A broker that reaches no majority is more likely cut off itself, and must not leave its clients only itself.
 */
export function withoutDead(
  nodes: readonly MemberNode[],
  isLinked: (node: string) => boolean,
): readonly MemberNode[] {
  const linked = nodes.filter(({ node }) => isLinked(node))
  return 2 * linked.length > nodes.length ? linked : nodes
}

export class Members {
  readonly #options: MembersOptions

  constructor(options: MembersOptions) {
    this.#options = options
  }

  /** This broker is in no route any more, and clients come to it only until they look for the next one. */
  get isDrained(): boolean {
    const { nodes, self } = this.#options
    return [REMOTING, GRPC].every((name) => nodes(name).every(({ node }) => node !== self))
  }

  /** `dialled`: the address of this machine that the client dialled. */
  endpoints(listenerName: string, dialled = '127.0.0.1'): readonly MemberNode[] {
    return this.#options.nodes(listenerName).map((member) => {
      const isEverywhere = EVERY_INTERFACE.includes(member.host)
      return isEverywhere ? { ...member, host: dialled.replace(/^::ffff:/, '') } : member
    })
  }

  /** For clients over Remoting, with their ports. */
  addresses(dialled: string | undefined): readonly string[] {
    return this.endpoints(REMOTING, dialled).map(
      ({ host, port }) => `${host.includes(':') ? `[${host}]` : host}:${port}`,
    )
  }

  /**
   * Tools ask every broker of a route and join the answers, so only the first broker tells what the cluster has. Every broker
   * does where a route may miss the first one: in a larger cluster, and behind a shared address.
   */
  answersForCluster(): boolean {
    const { nodes, self } = this.#options
    const addresses = this.addresses(undefined)
    const reachesAll = new Set(addresses.slice(0, BROKER_NAMES.length)).size === addresses.length
    return !reachesAll || (nodes(REMOTING)[0]?.node ?? self) === self
  }

  /** Clients of the same text begin at the same broker, others at others. */
  firstFor(client: string, count: number): number {
    return count === 0 ? 0 : (this.#options.hashOf(client) & 0x7fff_ffff) % count
  }

  /** Number of the owner among the addresses of a route, where 0 is any broker. */
  ownerOf(topic: Topic, partition: number): number {
    const owner = this.#options.topics.owner(topic, partition)?.node
    return this.#options.nodes(REMOTING).findIndex(({ node }) => node === owner) + 1
  }
}
