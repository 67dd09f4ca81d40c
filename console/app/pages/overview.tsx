/** The whole cluster at a glance: health, brokers, shards and their owners, rates, and what happened. */
import { useMemo, useState } from 'preact/hooks'
import type { BrokerLoad, BrokerState, Overview, ProtocolRates } from '../../src/answers.ts'
import { events, lostSince, overview, samples } from '../live.ts'
import { Chart } from '../parts/chart.tsx'
import { Badge, BrokerName, Card, Head, ProtocolName } from '../parts/pieces.tsx'
import { Shards } from '../parts/shards.tsx'
import { Stories } from '../parts/stories.tsx'
import { type Column, Table } from '../parts/table.tsx'
import { bytes, hueOfProtocol, rate, whole } from '../words.ts'

export function OverviewPage() {
  const now = overview.value
  if (now === undefined) return <p class="waiting">Asking the cluster …</p>
  return (
    <>
      <Head title="Overview">
        {lostSince.value === undefined ? (
          <Badge
            tone={{ healthy: 'good', degraded: 'warn', critical: 'bad' }[now.health] as 'good'}
          >
            {now.health}
          </Badge>
        ) : (
          <Badge tone="warn">not known</Badge>
        )}
      </Head>
      {now.reasons.length > 0 && (
        <ul class={`reasons ${now.health}`}>
          {now.reasons.map((reason) => (
            <li key={reason}>{reason}</li>
          ))}
        </ul>
      )}
      <Totals {...now} />
      <div class="columns">
        <div class="stack">
          <Card title="Brokers">
            <Brokers brokers={now.brokers} />
          </Card>
          <Rates />
        </div>
        <div class="stack">
          <Shards owners={now.shards} brokers={now.brokers} />
          <Card title="What happened">
            <Stories events={events.value} />
          </Card>
        </div>
      </div>
    </>
  )
}

const NOTHING: ProtocolRates = { connections: 0, in: 0, out: 0 }

function Totals({ shards, brokers, placement }: Overview) {
  const protocols = Object.values(samples.value.at(-1)?.protocols ?? {})
  const sum = (of: (rates: ProtocolRates) => number): number =>
    protocols.reduce((total, one) => total + of(one), 0)
  const serving = new Set(brokers.flatMap(({ node, state }) => (state === 'silent' ? [] : [node])))
  const served = shards.filter((owner) => serving.has(owner)).length
  const leader = placement?.leader || 'nobody'
  return (
    <dl class="totals">
      <Total title="Messages in" unit="/s" value={rate(sum((one) => one.in))} />
      <Total title="Messages out" unit="/s" value={rate(sum((one) => one.out))} />
      <Total title="Connections" value={whole(sum((one) => one.connections))} />
      <Total title="Shards served" unit={` of ${shards.length}`} value={whole(served)} />
      <Total title="Placement leader" value={placement === undefined ? 'not known' : leader} />
    </dl>
  )
}

function Total({ title, value, unit = '' }: { title: string; value: string; unit?: string }) {
  return (
    <div>
      <dt>{title}</dt>
      <dd>
        {value}
        <small>{unit}</small>
      </dd>
    </div>
  )
}

const STATES = { active: 'good', draining: 'warn', silent: 'bad', absent: 'bad' } as const

function Brokers({ brokers }: { readonly brokers: readonly BrokerState[] }) {
  const loads = samples.value.at(-1)?.brokers ?? {}
  const load = (show: (load: BrokerLoad) => string) => (broker: BrokerState) => {
    const known = loads[broker.node]
    return known === undefined ? '–' : show(known)
  }
  const columns: readonly Column<BrokerState>[] = [
    { title: 'Broker', cell: ({ node }) => <BrokerName name={node} /> },
    { title: 'State', cell: ({ state }) => <Badge tone={STATES[state]}>{state}</Badge> },
    { title: 'Shards', cell: ({ shards }) => shards, isNumber: true },
    {
      title: 'Clients',
      cell: load((one) => whole(one.connections)),
      isNumber: true,
      isExtra: true,
    },
    { title: 'In /s', cell: load((one) => rate(one.in)), isNumber: true },
    { title: 'Out /s', cell: load((one) => rate(one.out)), isNumber: true },
    {
      title: 'CPU',
      cell: load(({ cpu }) => `${Math.round(cpu * 100)}%`),
      isNumber: true,
      isExtra: true,
    },
    { title: 'Memory', cell: load((one) => bytes(one.memoryBytes)), isNumber: true, isExtra: true },
  ]
  return <Table label="Brokers" columns={columns} rows={brokers} keyOf={({ node }) => node} />
}

type Direction = 'in' | 'out'

function Rates() {
  const [direction, setDirection] = useState<Direction>('in')
  const all = samples.value
  const { names, times, lines } = useMemo(() => {
    const found = new Set(all.flatMap(({ protocols }) => Object.keys(protocols)))
    return {
      names: Array.from(found),
      times: all.map(({ timeMs }) => timeMs),
      lines: Array.from(found, (name) => ({
        name,
        hue: hueOfProtocol(name),
        values: all.map(({ protocols }) => protocols[name]?.[direction] ?? 0),
      })),
    }
  }, [all, direction])
  const latest = all.at(-1)?.protocols ?? {}
  const aside = (
    <fieldset class="choice">
      <legend class="hidden">Direction</legend>
      {(['in', 'out'] as const).map((each) => (
        <button
          type="button"
          key={each}
          aria-pressed={direction === each}
          onClick={() => setDirection(each)}
        >
          {each === 'in' ? 'In' : 'Out'}
        </button>
      ))}
    </fieldset>
  )
  return (
    <Card title="Messages per second" aside={aside}>
      <Chart label={`Messages ${direction}, by protocol`} times={times} lines={lines} />
      <ul class="legend">
        {names.map((name) => (
          <li key={name}>
            <ProtocolName name={name} /> <b>{rate((latest[name] ?? NOTHING)[direction])}</b>
          </li>
        ))}
      </ul>
    </Card>
  )
}
