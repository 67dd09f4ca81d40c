/** Clients of every protocol, with what they are subscribed to and what waits for them. */
import { useLocation, useRoute } from 'preact-iso'
import { firstCommands } from '../commands.ts'
import { endpointsHere, events } from '../live.ts'
import { act, confirmed } from '../parts/notice.tsx'
import { BrokerName, Card, Fact, Facts, Head, Time, TryIt } from '../parts/pieces.tsx'
import { ONCE_MORE, usePaged, usePolled } from '../parts/polled.ts'
import { Stories } from '../parts/stories.tsx'
import { List, Table } from '../parts/table.tsx'
import { ask, named, query, visitor } from '../request.ts'
import { duration, whole } from '../words.ts'

interface Client {
  readonly node: string
  readonly clientId: string
  readonly user: string
  readonly protocol: string
  readonly remote: string
  readonly connectedAtMs: number
  readonly subscriptions: number
  readonly messagesIn: number
  readonly messagesOut: number
  readonly dropped: number
}

interface Session {
  readonly connectedTo: string
  readonly awaySinceMs: number
  readonly expirySeconds: number
  readonly queued: number
}

interface ClientState {
  readonly client?: Client
  readonly session?: Session
  readonly subscriptions: readonly { readonly filter: string; readonly guarantee: number }[]
}

/** Connections of these protocols count requests and answers, not the messages in them. */
const asksAndIsAnswered = ({ protocol }: Client) => /^(Kafka|RocketMQ|SQS)/.test(protocol)
const inOf = (client: Client) =>
  `${whole(client.messagesIn)}${asksAndIsAnswered(client) ? ' requests' : ''}`
const outOf = (client: Client) =>
  `${whole(client.messagesOut)}${asksAndIsAnswered(client) ? ' answers' : ''}`

export function ClientsPage() {
  const list = usePaged<Client>('clients', ONCE_MORE)
  return (
    <>
      <Head title="Clients" />
      <List
        label="Connected clients"
        list={list}
        placeholder="Find a client"
        keyOf={({ clientId, node }) => `${clientId} ${node}`}
        empty={
          <TryIt
            text="Nobody is connected. Any client of MQTT, Kafka, AMQP, RocketMQ or SQS will do."
            command={firstCommands(endpointsHere()).client}
          />
        }
        columns={[
          {
            title: 'Client',
            cell: ({ clientId }) => <a href={`/clients/${named(clientId)}`}>{clientId}</a>,
          },
          { title: 'Protocol', cell: ({ protocol }) => protocol },
          { title: 'User', cell: ({ user }) => user || '–', isExtra: true },
          { title: 'Broker', cell: ({ node }) => <BrokerName name={node} />, isExtra: true },
          { title: 'Address', cell: ({ remote }) => remote, isExtra: true },
          { title: 'In', cell: inOf, isNumber: true },
          { title: 'Out', cell: outOf, isNumber: true },
        ]}
      />
      <Departures filter={list.filter} />
    </>
  )
}

export function ClientPage() {
  const clientId = useRoute().params['clientId'] ?? ''
  const { route } = useLocation()
  const { data, error } = usePolled<ClientState>(`clients/${named(clientId)}`, ONCE_MORE)
  const end = (kind: 'clients' | 'sessions', text: string): void =>
    confirmed({
      text,
      action: kind === 'clients' ? 'Disconnect' : 'End session',
      run: () => {
        const path = `${kind}/${named(clientId)}`
        void act(ask(path, { method: 'DELETE' }), 'Done').then(
          (isDone) => isDone && route('/clients'),
        )
      },
    })
  const { mayChange } = visitor()
  const own = events.value.filter(({ subject }) => subject === clientId)
  return (
    <>
      <Head title={clientId} from={{ title: 'Clients', url: '/clients' }}>
        {mayChange && data?.client && (
          <button
            type="button"
            onClick={() => end('clients', `Disconnect ${clientId}? It may connect again.`)}
          >
            Disconnect
          </button>
        )}
        {mayChange && data?.session && (
          <button
            type="button"
            onClick={() =>
              end('sessions', `End the session of ${clientId}, with all that waits for it?`)
            }
          >
            End session
          </button>
        )}
      </Head>
      {error !== undefined && <p class="problem">{error}</p>}
      {data && <ClientFacts {...data} />}
      <div class="columns">
        {data && <Subscriptions {...data} />}
        <Card title="What happened to it">
          <Stories events={own} />
        </Card>
      </div>
      <Departures filter={clientId} isExact />
    </>
  )
}

const NEVER = 4_294_967_295

function ClientFacts({ client, session }: ClientState) {
  return (
    <Facts>
      {client === undefined && <Fact title="Connected">no</Fact>}
      {client && (
        <>
          <Fact title="Connected since">
            <Time ms={client.connectedAtMs} />
          </Fact>
          <Fact title="To">
            <BrokerName name={client.node} />
          </Fact>
          <Fact title="Protocol">{client.protocol}</Fact>
          <Fact title="Address">{client.remote}</Fact>
          <Fact title="User">{client.user || '–'}</Fact>
          <Fact title="In">{inOf(client)}</Fact>
          <Fact title="Out">{outOf(client)}</Fact>
          <Fact title="Too slow for">{whole(client.dropped)}</Fact>
        </>
      )}
      {session && (
        <>
          <Fact title="Waiting for it">{whole(session.queued)}</Fact>
          <Fact title="Session ends">
            {session.expirySeconds === NEVER
              ? 'never'
              : `${duration(session.expirySeconds * 1_000)} after it went`}
          </Fact>
        </>
      )}
    </Facts>
  )
}

function Subscriptions({ subscriptions }: ClientState) {
  return (
    <Card title="Subscriptions">
      {subscriptions.length === 0 && <p class="empty">It has none.</p>}
      {subscriptions.length > 0 && (
        <Table
          label="Subscriptions"
          rows={subscriptions}
          keyOf={({ filter }) => filter}
          columns={[
            {
              title: 'Filter',
              cell: ({ filter }) => <a href={`/messages?filter=${named(filter)}`}>{filter}</a>,
            },
            { title: 'QoS', cell: ({ guarantee }) => guarantee, isNumber: true },
          ]}
        />
      )}
    </Card>
  )
}

interface Departure extends Pick<Client, 'node' | 'clientId' | 'protocol' | 'connectedAtMs'> {
  readonly endedAtMs: number
  readonly reason: string
}

function Departures({
  filter,
  isExact = false,
}: {
  readonly filter: string
  readonly isExact?: boolean
}) {
  const path = `departures${query({ filter, limit: isExact ? 500 : 20 })}`
  const { data } = usePolled<{ readonly items: readonly Departure[] }>(path, {
    ...ONCE_MORE,
    everyMs: 6_000,
  })
  const rows = data?.items.filter(({ clientId }) => !isExact || clientId === filter) ?? []
  if (rows.length === 0) return null
  return (
    <Card title="Connections that have ended">
      <Table
        label="Ended connections"
        rows={rows}
        keyOf={({ node, clientId, endedAtMs }) => `${node} ${clientId} ${endedAtMs}`}
        columns={[
          { title: 'Time', cell: ({ endedAtMs }) => <Time ms={endedAtMs} /> },
          { title: 'Client', cell: ({ clientId }) => clientId },
          { title: 'Why', cell: ({ reason }) => reason },
          {
            title: 'After',
            cell: (one) => duration(one.endedAtMs - one.connectedAtMs),
            isExtra: true,
          },
          { title: 'Protocol', cell: ({ protocol }) => protocol, isExtra: true },
          { title: 'Broker', cell: ({ node }) => <BrokerName name={node} />, isExtra: true },
        ]}
      />
    </Card>
  )
}
