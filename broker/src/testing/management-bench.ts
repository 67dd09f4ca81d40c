/** RabbitMQ's HTTP API over a core in memory, on a port of its own. */
import { followPolicies } from '../cluster/policy-directory.ts'
import { systemClock } from '../cluster/system-clock.ts'
import type { KnownResource } from '../core/ports/resources.ts'
import { onTenantEnd, openTenant } from '../core/tenant-directory.ts'
import type { ClusterClient, Entry, Metadata } from '../protocols/amqp/management/ports.ts'
import { Policies } from '../protocols/amqp/policies.ts'
import { AmqpBench } from './amqp-fixtures.ts'
import { LocalResources } from './sqs-fixtures.ts'

export interface Answered {
  readonly status: number
  readonly body: unknown
  readonly headers: Headers
}

export interface Asked {
  readonly body?: unknown
  /** `NAME:PASSWORD` */
  readonly user?: string
  readonly headers?: Readonly<Record<string, string>>
}

const entryOf = ({ tenant, name, value }: KnownResource): Entry => ({
  tenant,
  name,
  value: JSON.parse(value) as Entry['value'],
})

export class ManagementBench {
  readonly amqp: AmqpBench
  readonly resources = new LocalResources()
  readonly kicked: string[] = []
  /** At other brokers. */
  others: ClusterClient[] = []
  storagePressure = 0
  certificateEndMs: number | undefined
  hasOlderBroker = false
  #port = 0

  constructor() {
    const { resources } = this
    const metadata: Metadata = {
      get: (kind, tenant, name) => {
        const known = resources.get(kind, tenant, name)
        return known && entryOf(known)
      },
      list: (kind, tenant) => Array.from(resources.list(kind, tenant), entryOf),
      edit: (now) => metadata.change([now()]),
      change: async (changes) => {
        for (const { kind, tenant, name, value } of changes) {
          // Nobody sweeps here: what is marked is gone at once.
          const isMarked = kind === 'tenant' && (value as { isDeleted?: true })?.isDeleted === true
          resources.set(kind, name, isMarked ? undefined : value, tenant)
        }
      },
    }
    const policies = new Policies()
    followPolicies(resources, { policies, clock: systemClock, changed: () => undefined })
    const tenantOf = (virtualHost: string): string | undefined => {
      const tenant = virtualHost === '/' ? 'default' : virtualHost
      return virtualHost !== 'default' && openTenant(resources, tenant) ? tenant : undefined
    }
    this.amqp = new AmqpBench({
      clock: systemClock,
      resources,
      listenOptions: {
        host: '127.0.0.1',
        httpHost: '127.0.0.1',
        ports: { 'amqp-http': 0 },
        tls: undefined,
        proxied: [],
      },
      tenantOf,
      queueTypeOf: (tenant) => openTenant(resources, tenant)?.queueType,
      onTenantEnd: (listener) => onTenantEnd(resources, listener),
      management: { metadata, cluster: this.#cluster(), policies },
    })
  }

  #cluster() {
    return {
      self: 'b1',
      name: 'test',
      nodes: () => [
        { node: 'b1', endpoints: [{ protocol: 'amqp', host: '127.0.0.1', port: 5672 }] },
        { node: 'b2', endpoints: [{ protocol: 'mqtt', host: '10.0.0.2', port: 1883 }] },
      ],
      inspect: async (node: string) => ({
        memoryBytes: 1_000,
        connections: 1,
        storageAvailable: true,
        storagePressure: node === 'b2' ? this.storagePressure : 0,
      }),
      clients: async () => [
        ...Array.from(this.amqp.server.clients(), (client) => ({
          ...client,
          node: 'b1',
          details: client.details?.(),
        })),
        ...this.others,
      ],
      kick: async (clientId: string) => this.kicked.push(clientId) > 0,
      ownerOf: () => 'b1',
      knowsLocalUsers: () => !this.hasOlderBroker,
      certificateEndMs: () => this.certificateEndMs,
    }
  }

  async start(): Promise<this> {
    const endpoints = await this.amqp.server.start()
    this.#port = endpoints.find(({ protocol }) => protocol === 'amqp-http')?.port ?? 0
    return this
  }

  /** `path`: behind `/api`. */
  async ask(method: string, path: string, asked: Asked = {}): Promise<Answered> {
    const { body, user = 'guest:guest', headers = {} } = asked
    const response = await fetch(`http://127.0.0.1:${this.#port}/api${path}`, {
      method,
      headers: { authorization: `Basic ${Buffer.from(user).toString('base64')}`, ...headers },
      ...(body !== undefined && { body: typeof body === 'string' ? body : JSON.stringify(body) }),
    })
    const text = await response.text()
    const { status } = response
    return { status, body: text === '' ? undefined : JSON.parse(text), headers: response.headers }
  }

  stop(): Promise<void> {
    return this.amqp.server.stop()
  }
}
