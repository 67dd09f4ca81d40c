import { once } from 'node:events'
import { createServer } from 'node:http'
import { expect, onTestFinished, test } from 'vitest'
import type { ClusterState } from '../cluster/state.ts'
import { askNetwork } from './network-client.ts'

test('askNetwork reaches the port of --port-offset 5000, which fetch refuses', async () => {
  // The port is fixed, so the loopback address is this process's own.
  const host = `127.${1 + (process.pid >> 16)}.${(process.pid >> 8) & 255}.${process.pid & 255}`
  const server = createServer((request, response) => request.pipe(response)).listen(6679, host)
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const state = { host, nodes: [{ name: 'network-1', role: 'network', ports: { http: 6679 } }] }
  expect(await askNetwork(state as unknown as ClusterState, 'PUT /rules', [])).toEqual([])
})
