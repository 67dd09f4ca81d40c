/** Messages as they pass, topics, retained messages, and publishing by hand. */
import { useEffect, useState } from 'preact/hooks'
import { useLocation, useRoute } from 'preact-iso'
import type { Page, ShownMessage, TopicState, TopicSummary } from '../../src/answers.ts'
import { followCommands, publishCommands, topicCommands } from '../commands.ts'
import { endpointsHere } from '../live.ts'
import { type Listed, Messages } from '../parts/messages.tsx'
import { act } from '../parts/notice.tsx'
import { BrokerName, Card, Commands, Fact, Facts, Head, TryIt } from '../parts/pieces.tsx'
import { FOR_EVER, usePaged, usePolled } from '../parts/polled.ts'
import { List, Table } from '../parts/table.tsx'
import { ask, named, query, RequestError, visitor } from '../request.ts'
import { duration, plural, whole } from '../words.ts'
import { Retained } from './retained.tsx'

const TABS = [
  ['/messages', 'Live'],
  ['/messages/topics', 'Topics'],
  ['/messages/retained', 'Retained'],
] as const

export function MessagesPage() {
  const { path } = useLocation()
  const Shown =
    path === '/messages/topics' ? Topics : path === '/messages/retained' ? Retained : Live
  return (
    <>
      <Head title="Messages" />
      <nav class="tabs" aria-label="Kinds of messages">
        {TABS.map(([url, title]) => (
          <a key={url} href={url} aria-current={path === url ? 'page' : undefined}>
            {title}
          </a>
        ))}
      </nav>
      <Shown />
    </>
  )
}

const KEPT = 200
const AGAIN_MS = 2_000

function Live() {
  const { query: asked, route } = useLocation()
  const filter = asked['filter'] ?? '#'
  const [typed, setTyped] = useState(filter)
  const { messages, passed, isOpen, problem } = useLive(filter)
  const submit = (event: Event): void => {
    event.preventDefault()
    route(`/messages${query({ filter: typed })}`)
  }
  return (
    <div class="columns">
      <Card title="Passing now" aside={<span class="faint">{plural(passed, 'message')}</span>}>
        <form class="toolbar" onSubmit={submit}>
          <input
            class="filter"
            aria-label="Address or filter"
            value={typed}
            onInput={(event) => setTyped(event.currentTarget.value)}
          />
          <button type="submit">Follow</button>
        </form>
        {problem !== undefined && <p class="problem">{problem}</p>}
        {messages.length > 0 && <Messages label="Messages, the newest first" messages={messages} />}
        {messages.length === 0 && problem === undefined && (
          <p class="empty">
            {isOpen
              ? `Listening to ${filter}. Publish something, from here or from any client.`
              : 'Connecting …'}
          </p>
        )}
        <Commands title="Follow with" all={followCommands(filter, endpointsHere())} />
      </Card>
      {visitor().mayChange && <Publish address={/[#+]/.test(filter) ? 'hello/world' : filter} />}
    </div>
  )
}

let ids = 0

function useLive(filter: string) {
  const [state, setState] = useState<{
    messages: readonly Listed[]
    passed: number
    isOpen: boolean
  }>()
  const [problem, setProblem] = useState<string>()
  const [turn, setTurn] = useState(0)
  useEffect(() => setState(undefined), [filter])
  useEffect(() => {
    setProblem(undefined)
    const end = new AbortController()
    const path = `messages/live${query({ filter })}`
    const stream = new EventSource(`/api/v1/${path}`)
    // The browser gives up when the broker says no, and does not tell why.
    stream.addEventListener('error', async () => {
      if (stream.readyState !== EventSource.CLOSED) return
      const signal = AbortSignal.any([end.signal, AbortSignal.timeout(AGAIN_MS)])
      const error = await ask(path, { signal }).catch((thrown: unknown) => thrown)
      if (end.signal.aborted) return
      if (error instanceof RequestError) setProblem(error.message)
      const isFinal = error instanceof RequestError && [400, 401, 403].includes(error.status)
      if (!isFinal) setTimeout(() => end.signal.aborted || setTurn(turn + 1), AGAIN_MS)
    })
    stream.addEventListener('open', () =>
      setState((known) => ({ messages: [], passed: 0, ...known, isOpen: true })),
    )
    stream.addEventListener('messages', (event) => {
      const data = JSON.parse((event as MessageEvent<string>).data) as {
        passed: number
        messages: ShownMessage[]
      }
      const fresh = data.messages.map((message) => ({ ...message, id: ids++ })).reverse()
      setState((known) => ({
        messages: [...fresh, ...(known?.messages ?? [])].slice(0, KEPT),
        passed: (known?.passed ?? 0) + data.passed,
        isOpen: true,
      }))
    })
    return () => {
      end.abort()
      stream.close()
    }
  }, [filter, turn])
  return { messages: [], passed: 0, isOpen: false, ...state, problem }
}

function Publish({ address: first }: { readonly address: string }) {
  const [address, setAddress] = useState(first)
  const [payload, setPayload] = useState('{"temperature": 21.5}')
  const [retain, setRetain] = useState(false)
  useEffect(() => setAddress(first), [first])
  const submit = (event: Event): void => {
    event.preventDefault()
    const body = { address, payload, retain }
    void act(ask('messages', { method: 'POST', body }), `Published to ${address}`)
  }
  return (
    <Card title="Publish">
      <form class="form" onSubmit={submit}>
        <label>
          Address
          <input
            required
            value={address}
            onInput={(event) => setAddress(event.currentTarget.value)}
          />
        </label>
        <label>
          Message
          <textarea
            rows={5}
            value={payload}
            onInput={(event) => setPayload(event.currentTarget.value)}
          />
        </label>
        <label class="check">
          <input
            type="checkbox"
            checked={retain}
            onChange={(event) => setRetain(event.currentTarget.checked)}
          />
          Retain: later subscribers get it, too
        </label>
        <button type="submit" class="primary">
          Publish
        </button>
      </form>
      <Commands
        title="The same with"
        all={publishCommands({ address, payload, retain }, endpointsHere())}
      />
    </Card>
  )
}

function Topics() {
  const list = usePaged<TopicSummary>('topics', { everyMs: 5_000, holdsMs: whileCounted })
  return (
    <List
      label="Topics"
      list={list}
      placeholder="Find a topic"
      keyOf={({ name }) => name}
      empty={
        <TryIt
          text="There are no topics. A topic keeps what is published to its address."
          command="robust topic create telemetry --capture 'sensors/#'"
        />
      }
      columns={[
        {
          title: 'Topic',
          cell: ({ name }) => <a href={`/messages/topics/${named(name)}`}>{name}</a>,
        },
        {
          title: 'Messages',
          cell: ({ records }) => (records === null ? '–' : whole(records)),
          isNumber: true,
        },
        { title: 'Partitions', cell: ({ partitions }) => partitions, isNumber: true },
        { title: 'Keeps also', cell: ({ capture }) => capture.join(', ') || '–', isExtra: true },
      ]}
    />
  )
}

export function TopicPage() {
  const name = useRoute().params['name'] ?? ''
  const { data, error } = usePolled<TopicState>(`topics/${named(name)}`)
  const [partition, setPartition] = useState<number>()
  const messages = usePolled<Page<ShownMessage>>(
    `topics/${named(name)}/messages${query({ partition })}`,
  )
  const items = messages.data?.items.map((message) => ({
    ...message,
    id: `${message.partition}-${message.offset}`,
  }))
  return (
    <>
      <Head title={name} from={{ title: 'Topics', url: '/messages/topics' }} />
      {error !== undefined && <p class="problem">{error}</p>}
      {data && <TopicFacts {...data} />}
      <div class="columns">
        <Card
          title="Messages, the newest first"
          aside={
            data && <Partitions count={data.partitions} chosen={partition} choose={setPartition} />
          }
        >
          {messages.error !== undefined && <p class="problem">{messages.error}</p>}
          {items?.length === 0 && <p class="empty">Nothing is in it.</p>}
          {items && <Messages label="Messages" messages={items} />}
          <Commands title="Read with" all={topicCommands(name, endpointsHere())} />
        </Card>
        {data && (
          <Card title="Partitions">
            <Table
              label="Partitions"
              rows={data.parts}
              keyOf={(part) => part.partition}
              columns={[
                { title: '#', cell: (part) => part.partition, isNumber: true },
                { title: 'Owner', cell: (part) => <BrokerName name={part.owner} /> },
                { title: 'From', cell: (part) => whole(part.startOffset), isNumber: true },
                { title: 'To', cell: (part) => whole(part.endOffset), isNumber: true },
              ]}
            />
          </Card>
        )}
      </div>
    </>
  )
}

function TopicFacts({ records, partitions, capture, config }: TopicState) {
  const { cleanup, 'retention-ms': kept } = config
  return (
    <Facts>
      <Fact title="Messages">{whole(records ?? 0)}</Fact>
      <Fact title="Partitions">{partitions}</Fact>
      <Fact title="Kept for">{kept == null ? 'ever' : duration(Number(kept))}</Fact>
      <Fact title="Cleanup">{cleanup}</Fact>
      {capture.length > 0 && <Fact title="Keeps also">{capture.join(', ')}</Fact>}
    </Facts>
  )
}

interface PartitionsProps {
  readonly count: number
  readonly chosen: number | undefined
  readonly choose: (partition: number | undefined) => void
}

function Partitions({ count, chosen, choose }: PartitionsProps) {
  if (count < 2) return null
  return (
    <select
      aria-label="Partition"
      value={chosen ?? ''}
      onChange={({ currentTarget: { value } }) => choose(value === '' ? undefined : Number(value))}
    >
      <option value="">All partitions</option>
      {Array.from({ length: count }, (_, partition) => (
        <option key={partition} value={partition}>
          Partition {partition}
        </option>
      ))}
    </select>
  )
}

/** Storage may not have told all numbers in time. */
function whileCounted({ items }: Page<TopicSummary>): number {
  return items.some(({ records }) => records === null) ? 30_000 : FOR_EVER
}
