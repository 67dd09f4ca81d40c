/** Queues: what waits, for how long, and dead letters with the way back. */
import { useEffect, useMemo, useState } from 'preact/hooks'
import { useRoute } from 'preact-iso'
import type { Page, QueueState, RedriveState, ShownMessage } from '../../src/answers.ts'
import { queueCommands } from '../commands.ts'
import { endpointsHere } from '../live.ts'
import { Messages } from '../parts/messages.tsx'
import { act, confirmed } from '../parts/notice.tsx'
import { Badge, BrokerName, Card, Commands, Fact, Facts, Head, TryIt } from '../parts/pieces.tsx'
import { FOR_EVER, usePaged, usePolled } from '../parts/polled.ts'
import { List } from '../parts/table.tsx'
import { ask, named, query, visitor } from '../request.ts'
import { duration, plural, whole } from '../words.ts'

type Counts = NonNullable<QueueState['counts']>

const counted = (show: (counts: Counts) => string) => (queue: QueueState) =>
  queue.counts === null ? '–' : show(queue.counts)

/** An owner that has not answered in time is asked again. */
const whileCounted = ({ counts }: QueueState) => (counts === null ? 0 : FOR_EVER)
const whileAllCounted = ({ items }: Page<QueueState>) => Math.min(...items.map(whileCounted))

export function QueuesPage() {
  const list = usePaged<QueueState>('queues', { holdsMs: whileAllCounted })
  const [isNew, setNew] = useState(false)
  return (
    <>
      <Head title="Queues">
        {visitor().mayChange && (
          <button type="button" aria-expanded={isNew} onClick={() => setNew(!isNew)}>
            New queue
          </button>
        )}
      </Head>
      {isNew && <NewQueue made={list.again} close={() => setNew(false)} />}
      <List
        label="Queues"
        list={list}
        placeholder="Find a queue"
        keyOf={({ name }) => name}
        empty={
          <TryIt
            text="There are no queues. A queue gives each message to one receiver."
            command="robust queue create orders --bind 'shop/#'"
          />
        }
        columns={[
          { title: 'Queue', cell: ({ name }) => <a href={`/queues/${named(name)}`}>{name}</a> },
          { title: 'Ready', cell: counted(({ ready }) => whole(ready)), isNumber: true },
          { title: 'In flight', cell: counted(({ inFlight }) => whole(inFlight)), isNumber: true },
          {
            title: 'Delayed',
            cell: counted(({ delayed }) => whole(delayed)),
            isNumber: true,
            isExtra: true,
          },
          {
            title: 'Oldest',
            cell: ({ counts }) => (counts?.ready ? <Age counts={counts} /> : '–'),
            isNumber: true,
            isExtra: true,
          },
          {
            title: 'Consumers',
            cell: counted(({ consumers }) => whole(consumers)),
            isNumber: true,
            isExtra: true,
          },
          { title: 'Dead letters go to', cell: deadLetters, isExtra: true },
        ]}
      />
    </>
  )
}

/** The oldest message grows older without a new answer. */
function Age({ counts }: { readonly counts: Counts }) {
  const sinceMs = useMemo(() => Date.now() - counts.oldestAgeMs, [counts])
  const [, setTurn] = useState(0)
  useEffect(() => {
    const timer = setInterval(() => setTurn((turn) => turn + 1), 1_000)
    return () => clearInterval(timer)
  }, [])
  return <>{duration(Date.now() - sinceMs)}</>
}

function deadLetters({ config }: QueueState) {
  const letters = config['dead-letter-queue']
  return typeof letters === 'string' ? <a href={`/queues/${named(letters)}`}>{letters}</a> : '–'
}

function NewQueue({ made, close }: { readonly made: () => void; readonly close: () => void }) {
  const [name, setName] = useState('')
  const [binding, setBinding] = useState('')
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    const body = { name, bindings: binding === '' ? [] : [binding] }
    if (!(await act(ask('queues', { method: 'POST', body }), `Created queue ${name}`))) return
    made()
    close()
  }
  return (
    <Card title="New queue">
      <form class="form inline" onSubmit={(event) => void submit(event)}>
        <label>
          Name
          <input required value={name} onInput={(event) => setName(event.currentTarget.value)} />
        </label>
        <label>
          Gets what is published to
          <input
            placeholder="shop/#"
            value={binding}
            onInput={(event) => setBinding(event.currentTarget.value)}
          />
        </label>
        <button type="submit" class="primary">
          Create
        </button>
      </form>
    </Card>
  )
}

export function QueuePage() {
  const name = useRoute().params['name'] ?? ''
  const { data, error, again } = usePolled<QueueState>(`queues/${named(name)}`, {
    everyMs: 2_000,
    holdsMs: whileCounted,
  })
  const messages = usePolled<Page<ShownMessage>>(
    `queues/${named(name)}/messages${query({ limit: 50 })}`,
  )
  const items = messages.data?.items.map((message, at) => ({
    ...message,
    id: message.messageId || at,
  }))
  const ready = data?.counts?.ready ?? 0
  const purge = (): void =>
    confirmed({
      text: `Delete all messages of ${name}: ${plural(ready, 'ready message')}, and the delayed ones too? They cannot be brought back.`,
      action: 'Delete messages',
      run: () =>
        void act(
          ask(`queues/${named(name)}/messages`, { method: 'DELETE' }),
          `Purged ${name}`,
        ).then(again),
    })
  return (
    <>
      <Head title={name} from={{ title: 'Queues', url: '/queues' }}>
        {visitor().mayChange && (
          <button type="button" disabled={ready === 0} onClick={purge}>
            Purge
          </button>
        )}
      </Head>
      {error !== undefined && <p class="problem">{error}</p>}
      {data && <QueueFacts {...data} />}
      <div class="columns">
        <Card title="Next messages" aside={<span class="faint">They stay in the queue</span>}>
          {messages.error !== undefined && <p class="problem">{messages.error}</p>}
          {items?.length === 0 && <p class="empty">Nothing waits here.</p>}
          {items && <Messages label="Messages" messages={items} />}
          <Commands title="Receive with" all={queueCommands(name, endpointsHere())} />
        </Card>
        <Redrives name={name} ready={ready} />
      </div>
    </>
  )
}

function QueueFacts(queue: QueueState) {
  const { owner, bindings, counts, config } = queue
  const deliveries = config['deliveries-max']
  return (
    <Facts>
      <Fact title="Ready">{counts ? whole(counts.ready) : '–'}</Fact>
      <Fact title="In flight">{counts ? whole(counts.inFlight) : '–'}</Fact>
      <Fact title="Delayed">{counts ? whole(counts.delayed) : '–'}</Fact>
      <Fact title="Consumers">{counts ? counts.consumers : '–'}</Fact>
      <Fact title="Served by">
        <BrokerName name={owner} />
      </Fact>
      <Fact title="Gets">{bindings.join(', ') || 'what is sent to it'}</Fact>
      <Fact title="Dead letters go to">{deadLetters(queue)}</Fact>
      {typeof deliveries === 'number' && <Fact title="Deliveries at most">{deliveries}</Fact>}
    </Facts>
  )
}

function Redrives({ name, ready }: { readonly name: string; readonly ready: number }) {
  const path = `queues/${named(name)}/redrives`
  const { data, again } = usePolled<Page<RedriveState>>(path, { everyMs: 1_000 })
  const [to, setTo] = useState('')
  const submit = (event: Event): void => {
    event.preventDefault()
    const body = to === '' ? {} : { to }
    void act(ask(path, { method: 'POST', body }), 'The messages are on their way').then(again)
  }
  return (
    <Card title="Move messages back">
      <p class="faint">For dead letters whose cause is mended.</p>
      {visitor().mayChange && (
        <form class="form" onSubmit={submit}>
          <label>
            To queue
            <input
              placeholder="where each came from"
              value={to}
              onInput={(event) => setTo(event.currentTarget.value)}
            />
          </label>
          <button type="submit" disabled={ready === 0}>
            Move {plural(ready, 'message')}
          </button>
        </form>
      )}
      <ul class="tasks">
        {data?.items.map((task) => (
          <li key={task.task}>
            <Badge
              tone={task.state === 'failed' ? 'bad' : task.state === 'running' ? 'warn' : 'good'}
            >
              {task.state}
            </Badge>
            {whole(task.moved)} of {whole(task.toMove)}{' '}
            {task.to === null ? 'to their queues' : `to ${task.to}`}
            {task.failure !== '' && <p class="problem">{task.failure}</p>}
          </li>
        ))}
      </ul>
    </Card>
  )
}
