/** Settings that can be changed at run time: the value in force, where it comes from, and who set it. */
import { useState } from 'preact/hooks'
import type { Page, SettingState, SettingVersion } from '../../src/answers.ts'
import { act } from '../parts/notice.tsx'
import { Badge, Head, Time } from '../parts/pieces.tsx'
import { usePolled } from '../parts/polled.ts'
import { ask, named, visitor } from '../request.ts'
import { whole } from '../words.ts'

const ORIGINS = { cluster: 'set', flag: 'by flag', default: 'default' } as const

export function SettingsPage() {
  const { data, error, again } = usePolled<Page<SettingState>>('settings')
  const [filter, setFilter] = useState('')
  const [isSetOnly, setSetOnly] = useState(false)
  const meant = data?.items.filter(({ name, description, origin }) => {
    const isFound = `${name} ${description}`.toLowerCase().includes(filter.toLowerCase())
    return isFound && (!isSetOnly || origin !== 'default')
  })
  return (
    <>
      <Head title="Settings" />
      <div class="toolbar">
        <input
          type="search"
          class="filter"
          aria-label="Find a setting"
          placeholder="Find a setting"
          value={filter}
          onInput={(event) => setFilter(event.currentTarget.value)}
        />
        <label class="check">
          <input
            type="checkbox"
            checked={isSetOnly}
            onChange={(event) => setSetOnly(event.currentTarget.checked)}
          />
          Only those that are set
        </label>
      </div>
      {error !== undefined && <p class="problem">{error}</p>}
      {meant?.length === 0 && <p class="empty">There is no such setting.</p>}
      {areasOf(meant ?? []).map(([area, settings]) => (
        <section key={area}>
          <h2 class="area">{area}</h2>
          <ul class="settings">
            {settings.map((setting) => (
              <Setting key={setting.name} setting={setting} changed={again} />
            ))}
          </ul>
        </section>
      ))}
    </>
  )
}

/** By what is before the first dot. */
function areasOf(settings: readonly SettingState[]): readonly [string, readonly SettingState[]][] {
  const areas = new Map<string, SettingState[]>()
  for (const setting of settings) {
    const area = setting.name.replace(/\..*/, '')
    areas.set(area, [...(areas.get(area) ?? []), setting])
  }
  return [...areas]
}

interface SettingProps {
  readonly setting: SettingState
  readonly changed: () => void
}

function shown(value: unknown): string {
  return value === null ? 'unset' : typeof value === 'number' ? whole(value) : String(value)
}

function Setting({ setting, changed }: SettingProps) {
  const [isOpen, setOpen] = useState(false)
  const { name, description, value, unit, origin } = setting
  return (
    <li>
      <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        <b>{name}</b>
        <span class="value">
          {shown(value)} {value !== null && <small>{unit}</small>}
        </span>
        <Badge tone={origin === 'cluster' ? 'good' : 'plain'}>{ORIGINS[origin]}</Badge>
        <span class="faint">{description}</span>
      </button>
      {isOpen && <Opened setting={setting} changed={changed} />}
    </li>
  )
}

function Opened({ setting, changed }: SettingProps) {
  const { name, value, fallback, origin } = setting
  const history = usePolled<Page<SettingVersion>>(`settings/${named(name)}/history`)
  const [text, setText] = useState(value === null ? '' : String(value))
  const change = async (work: Promise<unknown>, done: string): Promise<void> => {
    if (!(await act(work, done))) return
    changed()
    history.again()
  }
  const submit = (event: Event): void => {
    event.preventDefault()
    const body = { value: parsed(setting, text) }
    void change(ask(`settings/${named(name)}`, { method: 'PUT', body }), `${name} is ${text}`)
  }
  return (
    <div class="opened">
      {visitor().mayChange && (
        <form class="form inline" onSubmit={submit}>
          <NewValue setting={setting} text={text} setText={setText} />
          <button type="submit" class="primary">
            Set for the whole cluster
          </button>
          {origin === 'cluster' && (
            <button
              type="button"
              onClick={() =>
                void change(
                  ask(`settings/${named(name)}`, { method: 'DELETE' }),
                  `${name} has its default again`,
                )
              }
            >
              Back to {shown(fallback)}
            </button>
          )}
        </form>
      )}
      <ul class="history">
        {history.data?.items.map(({ version, timeMs, value: then, by }) => (
          <li key={version}>
            <Time ms={timeMs} /> {by} set it to <b>{shown(then)}</b>
          </li>
        ))}
        {history.data?.items.length === 0 && <li class="faint">Nobody has changed it.</li>}
      </ul>
    </div>
  )
}

interface ValueProps {
  readonly setting: SettingState
  readonly text: string
  readonly setText: (text: string) => void
}

function NewValue({ setting: { type, choices }, text, setText }: ValueProps) {
  const all = type === 'boolean' ? ['true', 'false'] : choices
  if (all.length === 0) {
    return (
      <label>
        New value
        <input
          required
          inputMode={type === 'integer' ? 'numeric' : 'text'}
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
      </label>
    )
  }
  return (
    <label>
      New value
      <select required value={text} onChange={(event) => setText(event.currentTarget.value)}>
        {text === '' && <option value="">unset</option>}
        {all.map((choice) => (
          <option key={choice}>{choice}</option>
        ))}
      </select>
    </label>
  )
}

function parsed({ type }: SettingState, text: string): unknown {
  if (type === 'boolean') return text === 'true'
  return type === 'integer' ? Number(text) : text
}
