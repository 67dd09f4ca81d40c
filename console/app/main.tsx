/** The console: one page that shows what its address says. */
import { signal } from '@preact/signals'
import { render } from 'preact'
import { useEffect, useLayoutEffect } from 'preact/hooks'
import { LocationProvider, Route, Router, useLocation } from 'preact-iso'
import { Keys } from './keys.tsx'
import { follow, lostSince, otherConsoles, overview, unfollow } from './live.ts'
import { AccessPage } from './pages/access.tsx'
import { BreakItPage } from './pages/break-it.tsx'
import { ClientPage, ClientsPage } from './pages/clients.tsx'
import { GroupPage, GroupsPage } from './pages/groups.tsx'
import { MessagesPage, TopicPage } from './pages/messages.tsx'
import { OverviewPage } from './pages/overview.tsx'
import { QueuePage, QueuesPage } from './pages/queues.tsx'
import { SettingsPage } from './pages/settings.tsx'
import { SignInPage } from './pages/sign-in.tsx'
import { act, Notices } from './parts/notice.tsx'
import { ask, learnVisit, RequestError, visit, visitor } from './request.ts'
import { PAGES } from './sections.ts'
import { type Theme, theme } from './theme.ts'

/** A broker mostly answers sooner, and a frame with this text would only delay the page. */
const QUIET_MS = 300
const waiting = signal('')
setTimeout(() => {
  waiting.value ||= 'Asking the broker …'
}, QUIET_MS)

// The first questions do not wait for a frame to be painted, as those of `useEffect` would.
learnVisit().catch((error: unknown) => {
  const isNobody = error instanceof RequestError && error.status === 401
  if (!isNobody) waiting.value = error instanceof Error ? error.message : String(error)
})

function App() {
  const { value } = visit
  if (value === 'nobody') return <SignInPage />
  if (value !== 'unknown') return <Console />
  return <main class="waiting">{waiting.value}</main>
}

function Console() {
  useLayoutEffect(() => {
    follow()
    return unfollow
  }, [])
  return (
    <LocationProvider>
      <a class="skip" href="#content">
        Skip to the content
      </a>
      <Side />
      <main id="content" tabIndex={-1}>
        <Lost />
        <Critical />
        <Router>
          <Route path="/" component={OverviewPage} />
          <Route path="/messages" component={MessagesPage} />
          <Route path="/messages/topics" component={MessagesPage} />
          <Route path="/messages/retained" component={MessagesPage} />
          <Route path="/messages/topics/:name" component={TopicPage} />
          <Route path="/queues" component={QueuesPage} />
          <Route path="/queues/:name" component={QueuePage} />
          <Route path="/groups" component={GroupsPage} />
          <Route path="/groups/:name" component={GroupPage} />
          <Route path="/clients" component={ClientsPage} />
          <Route path="/clients/:clientId" component={ClientPage} />
          <Route path="/access" component={AccessPage} />
          <Route path="/settings" component={SettingsPage} />
          <Route path="/break-it" component={BreakItPage} />
          <Route default component={Missing} />
        </Router>
      </main>
      <Notices />
      <Keys />
    </LocationProvider>
  )
}

function Missing() {
  return (
    <div class="empty">
      <h1>There is no such page</h1>
      <a href="/">Overview</a>
    </div>
  )
}

function Side() {
  const { path } = useLocation()
  const { isLocal, node, user, isOpen } = visitor()
  const health = lostSince.value === undefined ? overview.value?.health : undefined
  const isAt = (url: string): boolean => (url === '/' ? path === '/' : path.startsWith(url))
  useEffect(() => {
    const page = PAGES.find(({ url }) => isAt(url))
    document.title = `${page?.title ?? 'Console'} · robust`
    // The pages are a row that scrolls where there is little room.
    const current = document.querySelector('.side nav [aria-current]')
    current?.scrollIntoView({ block: 'nearest', inline: 'center' })
  }, [path])
  return (
    <header class="side">
      <a class="brand" href="/">
        <img src="/favicon.svg" alt="" width="20" height="20" />
        robust
        {health && <i class={`health ${health}`} title={`The cluster is ${health}`} />}
      </a>
      <nav aria-label="Pages of the console">
        {PAGES.filter(({ url }) => isLocal || url !== '/break-it').map(({ url, title }) => (
          <a key={url} href={url} aria-current={isAt(url) ? 'page' : undefined}>
            {title}
          </a>
        ))}
      </nav>
      <div class="here">
        <p>
          {isOpen ? 'No users yet' : user} at {node}
        </p>
        {!isOpen && <SignOut />}
        <Themes />
      </div>
    </header>
  )
}

function SignOut() {
  const run = async (): Promise<void> => {
    if (!(await act(ask('session', { method: 'DELETE' }), 'Signed out'))) return
    // It answers that somebody has to sign in.
    await learnVisit().catch(() => undefined)
  }
  return (
    <button type="button" class="link" onClick={() => void run()}>
      Sign out
    </button>
  )
}

function Themes() {
  return (
    <select
      aria-label="Colours"
      value={theme.value}
      onChange={(event) => {
        theme.value = event.currentTarget.value as Theme
      }}
    >
      <option value="system">System</option>
      <option value="light">Light</option>
      <option value="dark">Dark</option>
    </select>
  )
}

/** Pages wait or fail while a part of the service is missing, and cannot tell why. Those that show the shards need no help. */
function Critical() {
  const { path } = useLocation()
  const now = overview.value
  if (now?.health !== 'critical' || path === '/' || path === '/break-it') return null
  return (
    <p class="lost" role="alert">
      The cluster is critical: {now.reasons.join('; ')}.
    </p>
  )
}

/** The broker that served the page is gone; the others go on. */
function Lost() {
  if (lostSince.value === undefined) return null
  const others = otherConsoles()
  return (
    <p class="lost" role="alert">
      {visitor().node} does not answer. {others.length > 0 && 'The console goes on at '}
      {others.map(({ node, url }) => (
        <a key={node} href={url}>
          {node}
        </a>
      ))}
    </p>
  )
}

const place = document.getElementById('app')
if (place !== null) render(<App />, place)
