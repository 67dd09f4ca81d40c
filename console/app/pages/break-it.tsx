/** Breaking a cluster of this machine on purpose, and seeing what it costs. */
import { useState } from 'preact/hooks'
import type { ChaosState, LoadState, LocalNode, LocalState } from '../../src/answers.ts'
import { events, otherConsoles, overview } from '../live.ts'
import { act } from '../parts/notice.tsx'
import { Badge, Card, Head } from '../parts/pieces.tsx'
import { FOR_EVER, usePolled } from '../parts/polled.ts'
import { Shards } from '../parts/shards.tsx'
import { Stories } from '../parts/stories.tsx'
import { ask, named, visitor } from '../request.ts'
import { duration, whole } from '../words.ts'

const TONES = { running: 'good', paused: 'warn', stopped: 'bad' } as const
const ROLES: Readonly<Record<string, string>> = {
  broker: 'Brokers',
  placement: 'Placement Center',
  storage: 'Storage',
  network: 'Network',
}
const MOVE_MS = 1_500

/** The stream tells that something was begun or broken, but not how a load or a scenario goes on. */
const SUPERVISOR = {
  everyMs: 500,
  holdsMs: ({ load, chaos }: LocalState, isRepeat: boolean) => {
    if (load.isRunning || load.waiting > load.lost || chaos.isRunning) return 0
    // An action is told before it is done.
    return isRepeat ? FOR_EVER : 1_000
  },
}

export function BreakItPage() {
  const { data, error, again } = usePolled<LocalState>('local', SUPERVISOR)
  const roles = Array.from(new Set(data?.nodes.map(({ role }) => role)))
  return (
    <>
      <Head title="Break it" />
      <p class="hint">
        Kill, pause or cut off any process. Numbered messages go through a queue meanwhile, and
        whatever was acknowledged has to arrive.
      </p>
      {error !== undefined && <p class="problem">{error}</p>}
      {data && <Load load={data.load} changed={again} />}
      <div class="columns">
        <div class="stack">
          <Card title="Processes" aside={data && <Links links={data.links} changed={again} />}>
            {roles.map((role) => (
              <section key={role} class="nodes">
                <h3>{ROLES[role] ?? role}</h3>
                <ul>
                  {data?.nodes
                    .filter((node) => node.role === role)
                    .map((node) => (
                      <Node key={node.name} node={node} links={data.links} changed={again} />
                    ))}
                </ul>
              </section>
            ))}
          </Card>
          {data && <Chaos chaos={data.chaos} changed={again} />}
        </div>
        <div class="stack">
          {overview.value && (
            <Shards owners={overview.value.shards} brokers={overview.value.brokers} />
          )}
          <Card title="What happened">
            <Stories events={events.value} />
          </Card>
        </div>
      </div>
    </>
  )
}

type Action = 'kill' | 'pause' | 'resume' | 'start' | 'cut'

const ACTIONS: Readonly<Record<LocalNode['state'], readonly Action[]>> = {
  running: ['pause', 'kill'],
  paused: ['resume', 'kill'],
  stopped: ['start'],
}
const DONE = {
  kill: 'was killed',
  pause: 'is paused',
  resume: 'goes on',
  start: 'runs again',
  cut: 'is cut off',
}

function Node({
  node: { name, role, state, isCut },
  links,
  changed,
}: {
  readonly node: LocalNode
  readonly links: LocalState['links']
  readonly changed: () => void
}) {
  const isHere = visitor().node === name
  const mayCut = links !== 'fixed' && role !== 'network' && state === 'running' && !isCut
  const actions: readonly Action[] = mayCut ? ['cut', ...ACTIONS[state]] : ACTIONS[state]
  const run = async (action: Action): Promise<void> => {
    // This page lives in one of the brokers: it goes on at another one.
    const [next] = isHere && ['kill', 'pause', 'cut'].includes(action) ? otherConsoles() : []
    if (next !== undefined) setTimeout(() => location.assign(next.url), MOVE_MS)
    const asked = ask(`local/nodes/${named(name)}`, { method: 'POST', body: { action } })
    // Nobody is left to answer.
    await act(next === undefined ? asked : asked.catch(() => undefined), `${name} ${DONE[action]}`)
    changed()
  }
  return (
    <li>
      <b>{name}</b>
      {isHere && <span class="faint">this page</span>}
      <Badge tone={TONES[state]}>{state}</Badge>
      {isCut && <Badge tone="warn">cut off</Badge>}
      <span class="buttons">
        {actions.map((action) => (
          <button
            type="button"
            key={action}
            disabled={!visitor().mayChange}
            class={action === 'kill' ? 'danger' : ''}
            aria-label={`${action} ${name}`}
            onClick={() => void run(action)}
          >
            {action}
          </button>
        ))}
      </span>
    </li>
  )
}

function Load({ load, changed }: { readonly load: LoadState; readonly changed: () => void }) {
  const { isRunning } = load
  const toggle = (): void => {
    const asked = ask('local/load', { method: 'PUT', body: { isRunning: !isRunning } })
    void act(asked, isRunning ? 'The load has ended' : 'Messages are on their way').then(changed)
  }
  const counts = [
    ['Acknowledged', whole(load.acknowledged)],
    ['Received', whole(load.received)],
    ['Waiting', whole(load.waiting)],
    ['Lost', whole(load.lost)],
    ['Longest pause', duration(load.longestGapMs)],
  ] as const
  return (
    <div class="load">
      <dl class="totals">
        {counts.map(([title, value]) => (
          <div key={title} class={title === 'Lost' && load.lost > 0 ? 'bad' : ''}>
            <dt>{title}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      <button
        type="button"
        class={isRunning ? '' : 'primary'}
        disabled={!visitor().mayChange}
        onClick={toggle}
      >
        {isRunning ? 'End the load' : 'Start a load'}
      </button>
    </div>
  )
}

function Links({ links, changed }: Pick<LocalState, 'links'> & { readonly changed: () => void }) {
  if (links === 'fixed') {
    return (
      <p class="faint">
        Cutting links needs <code>cluster up --breakable</code>
      </p>
    )
  }
  const heal = (): void => {
    void act(ask('local/cuts', { method: 'DELETE' }), 'Every link is whole').then(changed)
  }
  return (
    <button type="button" disabled={links === 'whole' || !visitor().mayChange} onClick={heal}>
      Heal every link
    </button>
  )
}

function Chaos({ chaos, changed }: { readonly chaos: ChaosState; readonly changed: () => void }) {
  const { scenarios, isRunning, output } = chaos
  const [scenario, setScenario] = useState('moves')
  if (scenarios.length === 0) return null
  const toggle = (event: Event): void => {
    event.preventDefault()
    const asked = ask('local/chaos', { method: 'PUT', body: isRunning ? {} : { scenario } })
    void act(asked, isRunning ? 'It ends after this fault' : `${scenario} has begun`).then(changed)
  }
  return (
    <Card title="Chaos">
      <form class="form inline" onSubmit={toggle}>
        <label>
          Scenario
          <select value={scenario} onChange={(event) => setScenario(event.currentTarget.value)}>
            {scenarios.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
        <button type="submit" disabled={!visitor().mayChange}>
          {isRunning ? 'End the scenario' : 'Run it for 30 s'}
        </button>
      </form>
      {output === '' ? (
        <p class="faint">
          Real clients work while one fault follows another, and check every message afterwards.
        </p>
      ) : (
        <pre class="transcript" role="log" aria-label="Output of the scenario">
          {output}
        </pre>
      )}
    </Card>
  )
}
