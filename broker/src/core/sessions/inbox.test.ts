import { createMemoryStorage, StorageError } from '@robust/storage-adapters'
import { expect, test, vi } from 'vitest'
import { messageTo } from '../../testing/core-cluster.ts'
import { settle, VirtualClock } from '../../testing/virtual-clock.ts'
import { ShardWriter } from '../shard-writer.ts'
import { encodeJson } from '../stored.ts'
import { inboxLog } from './session-keys.ts'
import { SessionQueue } from './session-queue.ts'

async function opened(storage = createMemoryStorage(), epoch = 1) {
  const clock = new VirtualClock()
  const owner = { shard: 1, epoch, owner: 'b1/x' }
  const writer = new ShardWriter({ ...owner, storage, clock, onLost: () => undefined })
  await writer.open()
  writer.sweeper.start()
  const lost: string[] = []
  const pushed: (number | 'release')[] = []
  const inbox = new SessionQueue({
    session: 's',
    writer,
    storage,
    clock,
    push: (all) => pushed.push(...all.map((one) => (one.released ? 'release' : one.offset))),
    losses: {
      filling: () => undefined,
      messagesMax: () => Number.POSITIVE_INFINITY,
      lost: ({ address }) => void lost.push(address),
      sessionExpired: () => undefined,
    },
    onError: (error) => expect.fail(error.message),
  })
  return { storage, writer, inbox, lost, pushed }
}

test('Inbox#loseAll leaves little that goes at once with the session, however much there was', async () => {
  const messages = 5_000
  const { storage, writer, inbox, lost } = await opened()
  for (let at = 0; at < messages; at++) {
    void inbox.append(messageTo(`m/${at}`, 'x'), [])
    if (at % 10 === 0) await writer.drained()
  }
  await inbox.loseAll()
  await writer.drained()
  expect(lost).toHaveLength(messages)
  expect(await storage.logs(1)).toMatchObject([{ startOffset: messages, endOffset: messages }])
  inbox.drop()
  await writer.drained()
  expect(await storage.logs(1)).toEqual([])
})

test.each([undefined, { acknowledged: 0, done: [1], released: [2], sent: 3 }])(
  'Inbox goes on behind a cut that full storage made ahead of the cursor %j',
  async (cursor) => {
    const before = await opened()
    for (let at = 0; at < 5; at++) {
      void before.inbox.append(messageTo('m', 'x'), [])
      await before.writer.drained()
    }
    before.writer.cut(inboxLog('s'), 3)
    await before.writer.drained()
    const { inbox } = await opened(before.storage, 2)
    if (cursor !== undefined) inbox.restore(encodeJson(cursor))
    inbox.acknowledge([3, 4])
    expect([inbox.depth, inbox.released()]).toEqual([0, []])
  },
)

test('Inbox keeps the tokens of large exactly-once messages, and not their bytes', async () => {
  const { inbox, writer, storage } = await opened()
  const message = (at: number) => messageTo('m', 'x'.repeat(900_000), { qos: 2, token: `t${at}` })
  inbox.attach(10)
  inbox.start()
  for (let at = 0; at < 12; at++) {
    void inbox.append(message(at), [])
    await settle()
    await inbox.release([at])
    inbox.acknowledge([at])
    inbox.flush()
  }
  await writer.drained()
  expect(writer.startOf(inboxLog('s'))).toBeGreaterThanOrEqual(8)
  const next = await opened(storage, 2)
  await next.inbox.recoverTokens()
  for (const at of [0, 11]) void next.inbox.append(message(at), [])
  expect(next.writer.endOf(inboxLog('s'))).toBe(12)
})

test('Inbox is not cut ahead of its tokens while storage is full', async () => {
  const { inbox, storage } = await opened()
  inbox.attach(10)
  inbox.start()
  void inbox.append(messageTo('m', 'x'.repeat(5_000_000), { qos: 2, token: 't' }), [])
  await settle()
  vi.spyOn(storage, 'commit').mockRejectedValueOnce(new StorageError('FULL', 'there is no room'))
  inbox.acknowledge([0])
  inbox.flush()
  await settle()
  expect(await storage.logs(1)).toMatchObject([{ startOffset: 0 }])
})

test.each(['before', 'after'])(
  'Inbox sends the next window when a whole one is completed that was released %s the attach',
  async (when) => {
    const { inbox, pushed } = await opened()
    for (let at = 0; at < 9; at++) void inbox.append(messageTo('m', 'x', { qos: 2 }), [])
    await settle()
    if (when === 'before') await inbox.release([0, 1])
    inbox.attach(2)
    if (when === 'after') await inbox.release([0, 1])
    inbox.start()
    await settle()
    expect(pushed.splice(0)).toEqual(['release', 'release'])
    inbox.acknowledge([0, 1])
    await settle()
    expect(pushed).toEqual([2, 3])
  },
)

test('Inbox does not send what was acknowledged between the attach and the start', async () => {
  const { inbox, pushed } = await opened()
  for (let at = 0; at < 9; at++) void inbox.append(messageTo('m', 'x'), [])
  await settle()
  inbox.attach(2)
  inbox.acknowledge([0, 1])
  inbox.start()
  await settle()
  expect(pushed).toEqual([2, 3])
})

test('Inbox#start tells of no release that the next owner would not find', async () => {
  const { inbox, writer, pushed } = await opened()
  void inbox.append(messageTo('m', 'x', { qos: 2 }), [])
  await settle()
  inbox.attach(2)
  void inbox.release([0])
  inbox.start()
  expect(pushed).toEqual([])
  await writer.drained()
  expect(pushed).toEqual(['release'])
})

test('Inbox#start does not wait for the writes of others, for which storage may have no room', async () => {
  const { inbox, writer, pushed } = await opened()
  for (const qos of [2, 1] as const) void inbox.append(messageTo('m', 'x', { qos }), [])
  await settle()
  await inbox.release([0])
  inbox.attach(2)
  writer.pause(() => undefined)
  writer.probe()
  inbox.start()
  await settle()
  expect(pushed).toEqual(['release', 1])
})
