/** The property `failover-server-list` of `open`: clients that lose this broker go on at one of these. */
import type { Value } from './codec/values.ts'

export function failoverServers(addresses: readonly string[]): Value {
  const servers = addresses.map((server): Value => {
    const at = server.lastIndexOf(':')
    const host: Value = { type: 'string', value: server.slice(0, at).replaceAll(/[[\]]/g, '') }
    return {
      type: 'map',
      value: [
        [{ type: 'symbol', value: 'network-host' }, host],
        [
          { type: 'symbol', value: 'port' },
          { type: 'int', value: Number(server.slice(at + 1)) },
        ],
      ],
    }
  })
  return { type: 'list', value: servers }
}
