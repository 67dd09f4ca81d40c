// The console as a person meets it: a real cluster, a real browser, pages found by their roles and texts.
import { mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { type Browser, chromium } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { chromiumPath } from '../support/chromium.ts'
import { startCluster, type TestCluster } from '../support/cluster.ts'
import { brokenRules, type Look, openPage, type WatchedPage } from '../support/console-pages.ts'
import { type Client, connect } from '../support/mqtt-clients.ts'

const executablePath = chromiumPath()
const BYTES_MAX = 150_000
const SHOWN = resolve(import.meta.dirname, '../../.cache/console')
const LOOKS: readonly Look[] = [
  { width: 1280, colorScheme: 'light' },
  { width: 1280, colorScheme: 'dark' },
  { width: 390, colorScheme: 'light' },
  { width: 390, colorScheme: 'dark' },
]
const DESK: Look = { width: 1280, colorScheme: 'light' }

/** Path, heading, and a text that only comes with the broker's answer. */
const PAGES = [
  ['/', 'Overview', 'broker-3'],
  ['/messages', 'Messages', 'Listening to #'],
  ['/messages/topics', 'Messages', 'telemetry'],
  ['/messages/topics/plant%2Fnorth%2Ftemperature', 'plant/north/temperature', 'Nothing is in it'],
  ['/messages/topics/telemetry', 'telemetry', 'reading 4'],
  ['/messages/retained', 'Messages', 'plant/1/state'],
  ['/queues', 'Queues', 'orders.dead'],
  ['/queues/orders', 'orders', 'shop/7'],
  ['/groups', 'Groups', 'No group reads a topic'],
  ['/clients', 'Clients', 'dashboard'],
  ['/clients/dashboard', 'dashboard', 'sensors/#'],
  ['/access', 'Access', 'There are no users: everybody'],
  ['/settings', 'Settings', 'overload.enabled'],
  ['/break-it', 'Break it', 'placement-1'],
  ['/nowhere', 'There is no such page', 'Overview'],
] as const

describe.skipIf(executablePath === undefined)('the console', () => {
  let cluster: TestCluster
  let browser: Browser
  const clients: Client[] = []
  const opened: WatchedPage[] = []

  const base = (node = 1): string => `http://127.0.0.1:${8080 + 100 * (node - 1) + cluster.offset}`

  async function post(path: string, body: object): Promise<void> {
    const headers = { 'content-type': 'application/json' }
    const sent = { method: 'POST', headers, body: JSON.stringify(body) }
    const { status } = await fetch(`${base()}/api/v1/${path}`, sent)
    expect(status, path).toBe(204)
  }

  async function open(path: string, look = DESK, node = 1) {
    const watched = await openPage(browser, base(node), look)
    opened.push(watched)
    await watched.page.goto(path)
    return watched
  }

  beforeAll(async () => {
    mkdirSync(SHOWN, { recursive: true })
    cluster = await startCluster(
      '--nodes',
      '3',
      '--placement',
      '1',
      '--storage',
      'memory:',
      '--breakable',
    )
    browser = await chromium.launch({
      ...(executablePath !== undefined && { executablePath }),
      args: ['--no-sandbox'],
    })
    await post('topics', { name: 'telemetry', partitions: 3 })
    await post('topics', { name: 'plant/north/temperature' })
    await post('queues', { name: 'orders.dead' })
    await post('queues', { name: 'orders', bindings: ['shop/#'], deadLetterQueue: 'orders.dead' })
    for (let at = 0; at < 8; at++) {
      await post('messages', { address: `shop/${at}`, payload: JSON.stringify({ order: at }) })
      await post('messages', { address: 'telemetry', payload: `reading ${at}` })
    }
    await post('messages', { address: 'plant/1/state', payload: 'running', retain: true })
    const dashboard = await connect(cluster.mqttPort(1), { clientId: 'dashboard' })
    clients.push(dashboard)
    await dashboard.mqtt.subscribeAsync('sensors/#', { qos: 1 })
    // The supervisor begins when the cluster is up.
    const isLocal = async () => (await fetch(`${base()}/api/v1/local`)).ok
    await vi.waitUntil(isLocal, { timeout: 30_000, interval: 200 })
  })

  // A page that failed would go on asking.
  afterEach(async () => {
    await Promise.all(opened.splice(0).map((watched) => watched.close()))
  })

  afterAll(async () => {
    await Promise.all(clients.map((client) => client.end()))
    await browser?.close()
    await cluster?.purge()
  })

  describe.each(LOOKS)('at $width pixels, $colorScheme', (look) => {
    test.each(PAGES)(
      '%s shows what it is about, and breaks no rule',
      async (path, heading, text) => {
        const { page, troubles } = await open(path, look)
        await page.getByRole('heading', { name: heading, level: 1, exact: true }).waitFor()
        await page.getByText(text).filter({ visible: true }).first().waitFor()
        if (path === '/') await page.locator('.chart canvas').waitFor()
        const name = `${path.replaceAll(/[^a-z0-9]+/gi, '-').slice(1) || 'overview'}`
        const file = `${name}-${look.width}-${look.colorScheme}.png`
        await page.screenshot({ path: join(SHOWN, file) })
        // Both widths and both themes are among these, and the rules take their time.
        if (look.width > 600 === (look.colorScheme === 'light')) {
          expect(await brokenRules(page)).toEqual([])
        }
        // Nothing but tables, which scroll by themselves, may be wider than the window.
        const scrollWidth = await page.evaluate<number>('document.documentElement.scrollWidth')
        expect(scrollWidth).toBeLessThanOrEqual(look.width)
        expect(troubles).toEqual([])
      },
    )
  })

  test('all its files are small together, and say that they may not be mixed with others', async () => {
    const page = await fetch(base(), { headers: { accept: 'text/html' } })
    expect(page.headers.get('content-security-policy')).toContain("default-src 'none'")
    expect(page.headers.get('content-security-policy')).not.toContain('unsafe')
    const linked = (await page.text()).matchAll(/^ *<\w+ [^>]*(?:src|href)="(\/[^"]+)"/gm)
    const files = ['/', ...Array.from(linked, ([, at]) => at)]
    expect(files).toEqual(['/', '/favicon.svg'])
    const sizes = await Promise.all(
      files.map(async (at) => {
        const headers = { 'accept-encoding': 'gzip' }
        const file = await fetch(`${base()}${at}`, { headers })
        expect(file.headers.get('content-encoding'), at).toBe('gzip')
        return Number(file.headers.get('content-length'))
      }),
    )
    expect(sizes.reduce((sum, size) => sum + size, 0)).toBeLessThan(BYTES_MAX)
  })

  test('a message that is published on the page passes by at once, with its headers', async () => {
    const { page, troubles } = await open('/messages?filter=hello/%23')
    await page.getByText('Listening to hello/#').waitFor()
    await page.getByLabel('Address', { exact: true }).fill('hello/console')
    await page.getByLabel('Message', { exact: true }).fill('{"a": [1, 2]}')
    await page.getByRole('button', { name: 'Publish' }).click()
    const message = page.getByRole('button', { name: 'hello/console' })
    await message.click()
    await page.getByText('JSON', { exact: true }).waitFor()
    expect(await page.getByText('Published by').count()).toBe(0)
    const command = page.getByText('mosquitto_pub')
    expect(await command.textContent()).toContain(`-t hello/console -m '{"a": [1, 2]}'`)
    expect(troubles).toEqual([])
  })

  test('a filter that the broker refuses is answered with the reason', async () => {
    const { page } = await open('/messages?filter=a%23')
    await page.getByText('a# is no filter').waitFor()
    await page.getByLabel('Address or filter').fill('a/#')
    await page.getByRole('button', { name: 'Follow', exact: true }).click()
    await page.getByText('Listening to a/#').waitFor()
  })

  test('the preview of a group is taken away when another time is typed', async () => {
    const { page } = await open('/')
    const group = { name: 'g', type: 'classic', state: 'Empty', members: 0 }
    const json = { ...group, consumers: [], offsets: [], lags: [] }
    await page.route('**/api/v1/groups/g', (route) => route.fulfill({ json }))
    await page.route('**/offsets', (route) => route.fulfill({ json: { items: [] } }))
    await page.goto('/groups/g')
    await page.getByLabel('Place').selectOption('time')
    const time = page.getByLabel('Time', { exact: true })
    await time.fill('2030-01-01T10:00')
    await page.getByRole('button', { name: 'Show what would change' }).click()
    await page.getByRole('button', { name: 'Change it' }).waitFor()
    await time.fill('2020-01-01T10:00')
    await page.getByRole('button', { name: 'Change it' }).waitFor({ state: 'detached' })
  })

  test('a page other than the overview names storage that does not answer', async () => {
    const { page } = await open('/')
    const reasons = ['storage does not answer this broker']
    const overview = { health: 'critical', reasons, brokers: [], shards: [] }
    const body = `event: overview\ndata: ${JSON.stringify(overview)}\n\n`
    await page.route('**/api/v1/stream*', (route) =>
      route.fulfill({ contentType: 'text/event-stream', body }),
    )
    await page.goto('/groups')
    await page.getByText('storage does not answer this broker').waitFor()
  })

  test('pages ask nothing at rest, and show a client, a subscription and a fault from elsewhere', async () => {
    const paths = ['/clients', '/clients/dashboard', '/groups', '/break-it']
    const pages = await Promise.all(paths.map(async (path) => (await open(path)).page))
    const [list, client, , breakIt] = pages
    let askedAtMs = Date.now()
    for (const page of pages) page.on('request', () => (askedAtMs = Date.now()))
    // Longer than a page waits for its last question.
    await vi.waitUntil(() => Date.now() - askedAtMs > 6_500, { timeout: 60_000 })
    await clients[0]?.mqtt.subscribeAsync('added/later')
    await client?.getByRole('link', { name: 'added/later' }).waitFor({ timeout: 20_000 })
    clients.push(await connect(cluster.mqttPort(3), { clientId: 'latecomer' }))
    await list?.getByRole('link', { name: 'latecomer' }).waitFor()
    await cluster.robust('cluster', 'net', '--from', 'broker-3', '--delay', '1ms')
    await breakIt?.getByRole('button', { name: 'Heal every link' }).click()
  })

  test('pages of queues ask nothing at rest, and show a lease that begins and ends', async () => {
    await cluster.robust('queue', 'create', 'resting')
    await cluster.robust('queue', 'send', 'resting', 'x')
    const [list, detail] = [await open('/queues?filter=resting'), await open('/queues/resting')]
    let askedAtMs = Date.now()
    for (const { page } of [list, detail]) page.on('request', () => (askedAtMs = Date.now()))
    await vi.waitUntil(() => Date.now() - askedAtMs > 4_000, { timeout: 60_000 })
    const counts = async () => (await list.page.getByRole('cell').allInnerTexts()).slice(1, 3)
    const age = () => list.page.getByRole('cell').nth(4).textContent()
    await expect.poll(age, { timeout: 60_000 }).not.toBe(await age())
    await cluster.robust('queue', 'receive', 'resting', '--keep', '--lease', '6s')
    await expect.poll(counts, { timeout: 20_000 }).toEqual(['0', '1'])
    await expect.poll(counts, { timeout: 20_000 }).toEqual(['1', '0'])
  })

  test('keys lead to pages and to what is looked for', async () => {
    const { page } = await open('/')
    await page.getByRole('heading', { name: 'Overview' }).waitFor()
    await page.keyboard.press('g')
    await page.keyboard.press('q')
    await page.getByRole('link', { name: 'orders', exact: true }).waitFor()
    await page.keyboard.press('/')
    await page.keyboard.type('dead')
    await page.getByRole('link', { name: 'orders', exact: true }).waitFor({ state: 'detached' })
    expect(page.url()).toBe(`${base()}/queues?filter=dead`)
  })

  test('dead letters go back to a queue, and a queue is purged after a question', async () => {
    await post('messages', { address: 'shop/late', payload: 'x' })
    const { page, troubles } = await open('/queues/orders')
    await page.getByLabel('To queue').fill('orders.dead')
    await page.getByRole('button', { name: /^Move \d+ messages$/ }).click()
    await page.getByText('completed').waitFor()
    await page.goto('/queues/orders.dead')
    await page.getByRole('button', { name: 'Purge' }).click()
    await page.getByRole('button', { name: 'Delete messages' }).click()
    await page.getByText('Nothing waits here').waitFor()
    expect(troubles).toEqual([])
  })

  test('a setting is changed, says so, and gets its default back', async () => {
    const { page } = await open('/settings')
    await page.getByLabel('Find a setting').fill('moves-max')
    await page.getByRole('button', { name: /assignment\.moves-max/ }).click()
    await page.getByLabel('New value').fill('9')
    await page.getByRole('button', { name: 'Set for the whole cluster' }).click()
    await page.getByText('anonymous set it to 9').waitFor()
    await page.getByRole('button', { name: 'Back to 8' }).click()
    await page.getByText('set it to unset').waitFor()
  })

  test('a broker is killed on the page, its shards move, and nothing acknowledged is lost', async () => {
    const { page } = await open('/break-it')
    const { page: overview } = await open('/')
    const traffic = setInterval(() => {
      for (let at = 0; at < 5; at++) clients[0]?.mqtt.publish(`sensors/${at}`, '20.5')
    }, 50)
    await page.getByRole('button', { name: 'Start a load' }).click()
    await page.getByRole('button', { name: 'kill broker-2' }).click()
    await page.getByText('You killed broker-2').waitFor()
    // The first of the two is shown for a second or so, which a busy machine can miss.
    const gone = overview.getByText(/broker-2 (does not answer|stopped answering)/)
    await gone.first().waitFor()
    // The picture of docs/console.md.
    await overview.screenshot({ path: join(SHOWN, 'broken.png') })
    clearInterval(traffic)
    await page.getByText(/broker-2 stopped answering; its \d+ shards had no owner for/).waitFor()
    await page.screenshot({ path: join(SHOWN, 'killed.png') })
    await overview.getByText('broker-2 is stopped').waitFor()
    await overview.getByRole('row', { name: 'broker-2 absent' }).waitFor()
    await page.getByRole('button', { name: 'start broker-2' }).click()
    await page.getByText(/broker-2 is back/).waitFor()
    await page.getByRole('button', { name: 'End the load' }).click()
    const state = async () => {
      const local = await fetch(`${base()}/api/v1/local`)
      return ((await local.json()) as { load: Record<string, number> }).load
    }
    await expect.poll(state, { timeout: 60_000 }).toMatchObject({ waiting: 0, lost: 0 })
    expect((await state())['acknowledged']).toBeGreaterThan(0)
  })

  test('the console goes on at another broker when its own one is killed', async () => {
    const { page } = await open('/break-it', DESK, 3)
    await page.getByRole('button', { name: 'kill broker-3' }).click()
    await page.waitForURL(`${base(1)}/break-it`)
    await page.getByRole('button', { name: 'start broker-3' }).click()
    await page.getByRole('button', { name: 'kill broker-3' }).waitFor()
  })

  test('the page of a queue that is deleted elsewhere offers nothing more of it', async () => {
    await post('queues', { name: 'brief' })
    const { page } = await open('/queues/brief')
    await page.getByText('Served by').waitFor()
    await cluster.robust('queue', 'delete', 'brief')
    await page.getByText('there is no queue brief').first().waitFor()
    await page.getByText('Served by').waitFor({ state: 'detached' })
  })

  test('a connection that has ended is listed with its reason', async () => {
    for (const node of [1, 2])
      clients.push(await connect(cluster.mqttPort(node), { clientId: 'twin' }))
    const { page } = await open('/clients/twin')
    await page.getByRole('cell', { name: 'another connection has the session' }).waitFor()
  })

  test('a broker is cut off and healed, and a scenario is run to its verdict', async () => {
    const { page } = await open('/break-it')
    await page.getByRole('button', { name: 'cut broker-2' }).click()
    await page.getByText('cut off', { exact: true }).waitFor()
    await page.getByRole('button', { name: 'Heal every link' }).click()
    await page.getByText('cut off', { exact: true }).waitFor({ state: 'detached' })
    await expect.poll(async () => (await cluster.status()).health).toBe('healthy')
    await page.getByRole('button', { name: 'Run it for 30 s' }).click()
    const shown = () => page.getByRole('log').textContent()
    // A run that is ended before its first fault has no verdict.
    await expect.poll(shown, { timeout: 90_000 }).toMatch(/seed \d+\s+\d+\.\d s /)
    await page.getByRole('button', { name: 'End the scenario' }).click()
    await expect.poll(shown, { timeout: 90_000 }).toContain('ACKNOWLEDGED')
    await page.screenshot({ path: join(SHOWN, 'chaos.png'), fullPage: true })
  })

  // The last one: afterwards there are users.
  test('the first user has to sign in, and who may only look finds nothing to change', async () => {
    const { page } = await open('/access')
    const create = async (name: string, may: string): Promise<void> => {
      await page.getByLabel('Name').fill(name)
      await page.getByLabel('Password').fill('secret')
      await page.getByLabel('May').first().selectOption(may)
      await page.getByRole('button', { name: 'Create user' }).click()
    }
    const signIn = async (name: string): Promise<void> => {
      await page.getByRole('heading', { name: 'Sign in' }).waitFor()
      await page.getByLabel('User').fill(name)
      await page.getByLabel('Password').fill('secret')
      await page.getByRole('button', { name: 'Sign in' }).click()
      await page.getByText(`${name} at broker-1`).waitFor()
    }
    await create('ann', 'admin')
    await page.getByRole('heading', { name: 'Sign in' }).waitFor()
    expect(await brokenRules(page)).toEqual([])
    await signIn('ann')
    await create('bob', 'monitoring')
    await page.getByRole('cell', { name: 'Look at everything but messages' }).waitFor()
    const other = await page.context().newPage()
    await other.goto('/messages')
    await other.getByText('Listening to #').waitFor()
    await page.getByRole('button', { name: 'Sign out' }).click()
    // It asks nothing by itself, and only has streams that began before.
    await other.getByRole('heading', { name: 'Sign in' }).waitFor()
    await signIn('bob')
    await page.goto('/queues/orders')
    await page.getByText('bob has no rule to subscribe to queues/orders').waitFor()
    expect(await page.getByRole('button', { name: 'Purge' }).count()).toBe(0)
    await page.goto('/break-it')
    for (const name of ['kill broker-1', /(Start a|End the) load/, /Run it for|End the scenario/])
      expect(await page.getByRole('button', { name }).isDisabled()).toBe(true)
  })
})
