import { status } from '@grpc/grpc-js'
import { admin, PLAIN } from '@robust/proto'
import { expect, onTestFinished, test, vi } from 'vitest'
import { NamedLatencies } from '../core/ports/telemetry.ts'
import { observeCalls } from '../observability/rpc-latencies.ts'
import { ClusterAdministration } from './cluster-administration.ts'
import type { MetadataCache } from './metadata-cache.ts'

type Answer = (done: (error: object | null, reply?: object) => void) => void

const paused: Answer = () => undefined
const dead: Answer = (done) => done({ code: status.UNAVAILABLE, details: 'gone' })
const other: Answer = (done) => done(null, { coordinates: false })
const coordinator: Answer = (done) => done(null, { coordinates: true })
const refusing: Answer = (done) =>
  done({ code: status.FAILED_PRECONDITION, details: 'has members' })

function seekAmong(...brokers: Answer[]) {
  const nodes = brokers.map((_, at) => ({ nodeId: `b${at}` }))
  const metadata = { nodes: () => nodes, grpcAddress: () => 'localhost:1' }
  const cluster = new ClusterAdministration(metadata as unknown as MetadataCache, {
    observe: observeCalls(new NamedLatencies()),
    securityOf: () => PLAIN,
  })
  const call = vi
    .spyOn(admin.BrokerAdminClient.prototype, 'seekGroup')
    .mockImplementation((...given: unknown[]) =>
      brokers.shift()?.(given[3] as Parameters<Answer>[0]),
    )
  onTestFinished(() => {
    call.mockRestore()
    cluster.stop()
  })
  return cluster.seekGroup({ name: 'g', offsets: [] }, { by: 'ann', from: '' })
}

test("a group's coordinator is heard although other brokers are away", async () => {
  await expect(seekAmong(paused, dead, other, coordinator)).resolves.toEqual({ coordinates: true })
})

test.each([
  ['has members', [paused, dead, refusing]],
  ['b1 does not answer', [other, dead]],
  ['no open owner', [other, other]],
])('a call about a group fails with "%s"', async (reason, brokers) => {
  await expect(seekAmong(...brokers)).rejects.toThrow(reason)
})
