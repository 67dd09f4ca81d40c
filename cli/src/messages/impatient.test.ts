import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { CliError } from '../errors.ts'
import type { MessageClient } from './client.ts'
import { impatient } from './impatient.ts'

const MESSAGE = { address: 'a', payload: Buffer.alloc(0), retain: false, headers: {} }
const AWAY = new CliError('STORAGE_AWAY', { message: 'away', exit: 75 })
const never = () => new Promise<void>(() => undefined)
const after = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms))
const SILENT: MessageClient = { publish: never, subscribe: never, close: never }

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Tells how a call has ended, and after how many seconds. */
async function endOf(call: Promise<void>): Promise<string> {
  const startMs = Date.now()
  const end = call.then(() => 'done').catch(({ id }: CliError) => id)
  const timed = end.then((how) => `${how} ${(Date.now() - startMs) / 1_000}`)
  await vi.advanceTimersByTimeAsync(100_000)
  return Promise.race([timed, Promise.resolve().then(() => 'waits')])
}

test.each([
  [AWAY, 'STORAGE_AWAY 5'],
  [undefined, 'NO_ANSWER 30'],
])('calls that nobody answers while the culprit is %s end with %s', async (culprit, end) => {
  const client = () => impatient(SILENT, async () => culprit)
  expect(await endOf(client().subscribe('a', () => undefined))).toBe(end)
  expect(await endOf(client().close())).toBe(end.replace(/\S+/, 'done'))
  const publisher = client()
  expect(await endOf(publisher.publish(MESSAGE))).toBe(end)
  expect(await endOf(publisher.close())).toBe('done 0')
})

test('a publish outlasts storage that is back soon', async () => {
  const looks = [...'xxxx.xxxx']
  const client = impatient({ ...SILENT, publish: () => after(20_000) }, async () =>
    looks.shift() === 'x' ? AWAY : undefined,
  )
  expect(await endOf(client.publish(MESSAGE))).toBe('done 20')
})

test('the cluster is not asked while messages are acknowledged', async () => {
  const findCulprit = vi.fn(async () => AWAY)
  const client = impatient({ ...SILENT, publish: () => after(500) }, findCulprit)
  const publishAll = async (): Promise<void> => {
    for (let at = 0; at < 100; at++) await client.publish(MESSAGE)
  }
  expect(await endOf(publishAll())).toBe('done 50')
  expect(findCulprit).not.toHaveBeenCalled()
})

test.each([
  [0, 'REFUSED 0'],
  [2_500, 'STORAGE_AWAY 2.5'],
])('a library that fails after %d ms without storage leads to %s', async (ms, end) => {
  const publish = () => after(ms).then(() => Promise.reject(new Error('no')))
  const client = impatient({ ...SILENT, publish }, async () => AWAY)
  expect(await endOf(client.publish(MESSAGE))).toBe(end)
})

test.each([AWAY, undefined])(
  'a publish that is given up for %s may still be stored',
  async (culprit) => {
    const told = impatient(SILENT, async () => culprit)
      .publish(MESSAGE)
      .catch(String)
    await vi.advanceTimersByTimeAsync(100_000)
    expect(await told).toContain('may still be stored')
  },
)
