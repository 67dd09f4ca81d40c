import { expect, test, vi } from 'vitest'
import { batchOf, LogBench } from '../../testing/log-fixtures.ts'
import { LOGS_IN_A_TURN, TASK_INTERVAL_MS } from './log-limits.ts'

test('clients have turns while many logs are looked at, and no log is left out', async () => {
  const bench = new LogBench({ retentionMs: 1 })
  await bench.own()
  const names = Array.from({ length: 5 * LOGS_IN_A_TURN }, (_, at) => `topic/t/${at}`)
  const logs = await Promise.all(names.map((name) => bench.log(name)))
  for (const log of logs) await bench.append(log, batchOf(['a=1'], { timestamp: 1 }))
  const emptiedByTurn = new Set<number>()
  const emptied = () => logs.filter(({ startOffset }) => startOffset === 1).length
  vi.spyOn(bench.clock, 'defer').mockImplementation((run) => {
    setImmediate(() => {
      emptiedByTurn.add(emptied())
      run()
    })
  })
  await bench.clock.advance(TASK_INTERVAL_MS)
  await expect.poll(emptied).toBe(logs.length)
  expect([...emptiedByTurn].slice(0, 4)).toEqual([1, 2, 3, 4].map((n) => n * LOGS_IN_A_TURN))
})

test('a log follows its policy from one revision to the next, and keeps the last one when its topic goes', async () => {
  const bench = new LogBench({ compact: false })
  bench.revision = 1
  await bench.own()
  const log = await bench.log()
  const asked = vi.spyOn(bench, 'policyOf')
  await bench.append(log, batchOf(['a=1']))
  expect([log.isServed, asked.mock.calls.length]).toEqual([true, 0])
  bench.policy = { ...bench.policy, compact: true }
  bench.revision = 2
  expect(log.policy.compact).toBe(true)
  asked.mockReturnValue(undefined)
  bench.revision = 3
  expect([log.isServed, log.policy.compact]).toEqual([false, true])
})
