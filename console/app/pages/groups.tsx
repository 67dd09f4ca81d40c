/** Groups of consumers: how far they are behind, over time, and where they go on reading. */
import { useEffect, useState } from 'preact/hooks'
import { useRoute } from 'preact-iso'
import type { GroupState, GroupSummary, Page } from '../../src/answers.ts'
import { firstCommands } from '../commands.ts'
import { endpointsHere } from '../live.ts'
import { Chart } from '../parts/chart.tsx'
import { act } from '../parts/notice.tsx'
import { Badge, Card, Fact, Facts, Head, TryIt } from '../parts/pieces.tsx'
import { ONCE_MORE, usePaged, usePolled } from '../parts/polled.ts'
import { List, Table } from '../parts/table.tsx'
import { ask, named, visitor } from '../request.ts'
import { whole } from '../words.ts'

export function GroupsPage() {
  const list = usePaged<GroupSummary & { readonly node: string }>('groups', ONCE_MORE)
  return (
    <>
      <Head title="Groups" />
      <List
        label="Groups of consumers"
        list={list}
        placeholder="Find a group"
        keyOf={({ name }) => name}
        empty={
          <TryIt
            text="No group reads a topic. Consumers of a group share the partitions of what they read."
            command={firstCommands(endpointsHere()).group}
          />
        }
        columns={[
          { title: 'Group', cell: ({ name }) => <a href={`/groups/${named(name)}`}>{name}</a> },
          { title: 'State', cell: ({ state }) => <State name={state} /> },
          { title: 'Members', cell: ({ members }) => members, isNumber: true },
          { title: 'Type', cell: ({ type }) => type, isExtra: true },
          { title: 'Coordinated by', cell: ({ node }) => node, isExtra: true },
        ]}
      />
    </>
  )
}

function State({ name }: { readonly name: string }) {
  return (
    <Badge tone={name === 'Stable' ? 'good' : name === 'Empty' ? 'plain' : 'warn'}>{name}</Badge>
  )
}

type Offset = GroupState['offsets'][number]

/** Null: nothing is committed, so nobody knows. */
function lagOf({ offset, done, startOffset, endOffset }: Offset): number | null {
  return offset === null ? null : Math.max(0, endOffset - Math.max(offset + done, startOffset))
}

/** A group that balances anew writes nothing until it is done. */
const untilNextLook = (group: GroupState, isRepeat: boolean) =>
  group.state.endsWith('Rebalance') ? 0 : ONCE_MORE.holdsMs(group, isRepeat)

export function GroupPage() {
  const name = useRoute().params['name'] ?? ''
  const { data, error, again } = usePolled<GroupState>(`groups/${named(name)}`, {
    everyMs: 1_000,
    holdsMs: untilNextLook,
  })
  const lag = data?.offsets.reduce((sum, one) => sum + (lagOf(one) ?? 0), 0)
  const seen = useHistory(name, lag)
  const before = data?.lags.filter(({ timeMs }) => timeMs < (seen[0]?.timeMs ?? Date.now()))
  const lags = [...(before ?? []), ...seen]
  return (
    <>
      <Head title={name} from={{ title: 'Groups', url: '/groups' }}>
        {data && <State name={data.state} />}
      </Head>
      {error !== undefined && <p class="problem">{error}</p>}
      <Facts>
        <Fact title="Behind by">{lag === undefined ? '–' : whole(lag)}</Fact>
        <Fact title="Members">{data?.members ?? '–'}</Fact>
        <Fact title="Type">{data?.type ?? '–'}</Fact>
      </Facts>
      <div class="columns">
        <Card title="Messages behind">
          <Chart
            label={`Messages that ${name} is behind`}
            spanSeconds={3_600}
            times={lags.map(({ timeMs }) => timeMs)}
            lines={[{ name: 'behind', hue: 255, values: lags.map((one) => one.lag) }]}
          />
        </Card>
        {visitor().mayChange && data && <Seek name={name} group={data} changed={again} />}
      </div>
      {data && <Offsets {...data} />}
    </>
  )
}

interface Lag {
  readonly timeMs: number
  readonly lag: number
}

/** The last minutes in which the page was open, finer than the broker keeps them. */
function useHistory(name: string, lag: number | undefined): readonly Lag[] {
  const [kept, setKept] = useState<{ name: string; lags: readonly Lag[] }>({ name, lags: [] })
  useEffect(() => {
    if (lag === undefined) return undefined
    const add = (): void =>
      setKept((known) => {
        const lags = known.name === name ? known.lags.slice(-300) : []
        return { name, lags: [...lags, { timeMs: Date.now(), lag }] }
      })
    add()
    const timer = setInterval(add, 1_000)
    return () => clearInterval(timer)
  }, [name, lag])
  return kept.name === name ? kept.lags : []
}

function Offsets({ offsets, consumers }: GroupState) {
  const readerOf = ({ topic, partition }: Offset): string => {
    const reader = consumers.find(({ partitions }) =>
      partitions.some((one) => one.topic === topic && one.partitions.includes(partition)),
    )
    return reader === undefined ? '–' : `${reader.clientId} ${reader.host}`
  }
  return (
    <Card title="Partitions">
      {offsets.length === 0 && <p class="empty">It reads nothing, and has committed nothing.</p>}
      {offsets.length > 0 && (
        <Table
          label="Partitions that the group reads"
          rows={offsets}
          keyOf={({ topic, partition }) => `${topic} ${partition}`}
          columns={[
            {
              title: 'Topic',
              cell: ({ topic }) => <a href={`/messages/topics/${named(topic)}`}>{topic}</a>,
            },
            { title: 'Partition', cell: ({ partition }) => partition, isNumber: true },
            {
              title: 'Committed',
              cell: ({ offset }) => (offset === null ? '–' : whole(offset)),
              isNumber: true,
            },
            {
              title: 'End',
              cell: ({ endOffset }) => whole(endOffset),
              isNumber: true,
              isExtra: true,
            },
            { title: 'Behind', cell: (one) => lagOf(one) ?? '–', isNumber: true },
            { title: 'Read by', cell: readerOf, isExtra: true },
          ]}
        />
      )}
    </Card>
  )
}

interface Sought {
  readonly topic: string
  readonly partition: number
  readonly before: number | null
  readonly offset: number
}

interface SeekProps {
  readonly name: string
  readonly group: GroupState
  readonly changed: () => void
}

function Seek({ name, group, changed }: SeekProps) {
  const [to, setTo] = useState('earliest')
  const [time, setTime] = useState('')
  const [preview, setPreview] = useState<readonly Sought[]>()
  const seek = async (isPreview: boolean): Promise<void> => {
    const body = { to, isPreview, ...(to === 'time' && { timeMs: new Date(time).getTime() || 0 }) }
    const asked = ask<Page<Sought>>(`groups/${named(name)}/offsets`, { method: 'POST', body })
    const text = isPreview ? 'Nothing is changed yet' : `${name} goes on there`
    if (!(await act(asked, text))) return
    setPreview(isPreview ? (await asked).items : undefined)
    changed()
  }
  const submit = (event: Event): void => {
    event.preventDefault()
    void seek(true)
  }
  return (
    <Card title="Go on reading from">
      {group.members > 0 && <p class="faint">Possible once the group has no members.</p>}
      <form class="form" onSubmit={submit}>
        <label>
          Place
          <select
            value={to}
            onChange={(event) => {
              setTo(event.currentTarget.value)
              setPreview(undefined)
            }}
          >
            <option value="earliest">The first message that is kept</option>
            <option value="latest">The end: only what comes from now on</option>
            <option value="time">A time</option>
          </select>
        </label>
        {to === 'time' && (
          <label>
            Time
            <input
              type="datetime-local"
              required
              value={time}
              onInput={(event) => {
                setTime(event.currentTarget.value)
                setPreview(undefined)
              }}
            />
          </label>
        )}
        <button type="submit">Show what would change</button>
      </form>
      {preview && <Preview sought={preview} apply={() => void seek(false)} />}
    </Card>
  )
}

function Preview({
  sought,
  apply,
}: {
  readonly sought: readonly Sought[]
  readonly apply: () => void
}) {
  return (
    <>
      <Table
        label="What would change"
        rows={sought}
        keyOf={({ topic, partition }) => `${topic} ${partition}`}
        columns={[
          { title: 'Partition', cell: ({ topic, partition }) => `${topic} ${partition}` },
          { title: 'Now', cell: ({ before }) => before ?? '–', isNumber: true },
          { title: 'Then', cell: ({ offset }) => offset, isNumber: true },
        ]}
      />
      <button type="button" class="primary" onClick={apply}>
        Change it
      </button>
    </>
  )
}
