/** Users, and what they may do. */
import { useState } from 'preact/hooks'
import type { RuleState, UserState } from '../../src/answers.ts'
import { act, confirmed } from '../parts/notice.tsx'
import { Badge, Card, Head } from '../parts/pieces.tsx'
import { usePaged } from '../parts/polled.ts'
import { List } from '../parts/table.tsx'
import { ask, learnVisit, named, visitor } from '../request.ts'

export function AccessPage() {
  const { isOpen, mayChange } = visitor()
  return (
    <>
      <Head title="Access" />
      {isOpen && (
        <p class="hint">
          There are no users: everybody on this machine may do everything. The first user ends that,
          so make it an administrator.
        </p>
      )}
      <Users mayChange={mayChange} isOpen={isOpen} />
      <Rules mayChange={mayChange} />
    </>
  )
}

const ROLES = {
  admin: 'Everything',
  monitoring: 'Look at everything but messages',
  none: 'Only what rules allow',
} as const

type Role = keyof typeof ROLES

function rightsOf({ tags, tenant, vhosts }: UserState): string {
  if (tags.includes('admin')) return ROLES.admin
  const rights = [
    tags.includes('tenant-admin') && `Everything in ${tenant}`,
    tags.includes('monitoring') && ROLES.monitoring,
    vhosts.length > 0 && `What rules allow, and its AMQP permissions in ${vhosts.join(', ')}`,
  ]
  return rights.filter(Boolean).join('. ') || ROLES.none
}

function Users({ mayChange, isOpen }: { readonly mayChange: boolean; readonly isOpen: boolean }) {
  const list = usePaged<UserState>('users')
  const remove = (name: string): void =>
    confirmed({
      text: `Delete ${name}, with its rules and keys? Its clients are disconnected.`,
      action: 'Delete user',
      run: () =>
        void act(ask(`users/${named(name)}`, { method: 'DELETE' }), `Deleted ${name}`).then(
          list.again,
        ),
    })
  return (
    <Card title="Users">
      {mayChange && <NewUser isFirst={isOpen} made={list.again} />}
      <List
        label="Users"
        list={list}
        placeholder="Find a user"
        keyOf={({ name }) => name}
        empty={<p>There are no users.</p>}
        columns={[
          { title: 'User', cell: ({ name }) => name },
          { title: 'May', cell: rightsOf },
          { title: 'Tenant', cell: ({ tenant }) => tenant, isExtra: true },
          {
            title: 'State',
            cell: ({ isDisabled }) => (
              <Badge tone={isDisabled ? 'bad' : 'good'}>{isDisabled ? 'disabled' : 'active'}</Badge>
            ),
          },
          {
            title: 'Comes by',
            cell: ({ hasPassword }) => (hasPassword ? 'password' : 'certificate'),
            isExtra: true,
          },
          {
            title: 'Change',
            cell: ({ name }) => mayChange && <Delete what={name} run={() => remove(name)} />,
          },
        ]}
      />
    </Card>
  )
}

function Delete({ what, run }: { readonly what: string; readonly run: () => void }) {
  return (
    <button type="button" class="link" aria-label={`Delete ${what}`} onClick={run}>
      Delete
    </button>
  )
}

function NewUser({ isFirst, made }: { readonly isFirst: boolean; readonly made: () => void }) {
  const [name, setName] = useState('')
  const [password, setPassword] = useState('')
  const [role, setRole] = useState<Role>(isFirst ? 'admin' : 'none')
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    const body = { name, password, tags: role === 'none' ? [] : [role] }
    if (!(await act(ask('users', { method: 'POST', body }), `Created ${name}`))) return
    setName('')
    setPassword('')
    // The first user ends the time in which everybody was let in.
    if (isFirst) await learnVisit().catch(() => undefined)
    else made()
  }
  return (
    <form class="form inline" onSubmit={(event) => void submit(event)}>
      <label>
        Name
        <input
          required
          autocomplete="off"
          value={name}
          onInput={(event) => setName(event.currentTarget.value)}
        />
      </label>
      <label>
        Password
        <input
          required
          type="password"
          autocomplete="new-password"
          value={password}
          onInput={(event) => setPassword(event.currentTarget.value)}
        />
      </label>
      <label>
        May
        <select value={role} onChange={(event) => setRole(event.currentTarget.value as Role)}>
          {Object.entries(ROLES).map(([each, title]) => (
            <option key={each} value={each}>
              {title}
            </option>
          ))}
        </select>
      </label>
      <button type="submit" class="primary">
        Create user
      </button>
    </form>
  )
}

function Rules({ mayChange }: { readonly mayChange: boolean }) {
  const list = usePaged<RuleState>('rules')
  const remove = ({ id, user }: RuleState): void =>
    void act(ask(`rules/${id}`, { method: 'DELETE' }), `Deleted a rule of ${user}`).then(list.again)
  return (
    <Card title="Rules" aside={<span class="faint">What no rule allows is denied</span>}>
      {mayChange && <NewRule made={list.again} />}
      <List
        label="Rules"
        list={list}
        placeholder="Find a user or an address"
        keyOf={({ id }) => id}
        empty={<p>There are no rules.</p>}
        columns={[
          { title: 'User', cell: ({ user }) => (user === '*' ? 'everybody' : user) },
          {
            title: 'Rule',
            cell: ({ allow }) => (
              <Badge tone={allow ? 'good' : 'bad'}>{allow ? 'may' : 'may not'}</Badge>
            ),
          },
          { title: 'Action', cell: ({ action }) => (action === 'all' ? 'do everything' : action) },
          { title: 'Address', cell: ({ pattern }) => <code>{pattern}</code> },
          { title: 'Only', cell: ({ only }) => only || '–', isExtra: true },
          {
            title: 'Change',
            cell: (rule) =>
              mayChange && <Delete what={`rule of ${rule.user}`} run={() => remove(rule)} />,
          },
        ]}
      />
    </Card>
  )
}

function NewRule({ made }: { readonly made: () => void }) {
  const [user, setUser] = useState('')
  const [action, setAction] = useState('publish')
  const [pattern, setPattern] = useState('')
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    const body = { user, action, pattern }
    if (!(await act(ask('rules', { method: 'POST', body }), `${user} may ${action} ${pattern}`)))
      return
    setPattern('')
    made()
  }
  return (
    <form class="form inline" onSubmit={(event) => void submit(event)}>
      <label>
        User
        <input required value={user} onInput={(event) => setUser(event.currentTarget.value)} />
      </label>
      <label>
        May
        <select value={action} onChange={(event) => setAction(event.currentTarget.value)}>
          <option value="publish">publish to</option>
          <option value="subscribe">subscribe to</option>
          <option value="all">do everything with</option>
        </select>
      </label>
      <label>
        Address
        <input
          required
          placeholder="plant/#"
          value={pattern}
          onInput={(event) => setPattern(event.currentTarget.value)}
        />
      </label>
      <button type="submit" class="primary">
        Allow
      </button>
    </form>
  )
}
