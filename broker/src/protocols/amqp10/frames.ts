/** Frames other than transfers. One that is too large for the client does without what only informs. [AMQP 1.0 section 2.7.1] */
import { ByteWriter } from '../shared/byte-writer.ts'
import { writeComposite } from './codec/composites.ts'
import { type Composite, FRAME_HEAD_BYTES } from './packets.ts'

/** UTF-8 has at most three bytes for each, so an error with so many fits the smallest frame. */
const TEXT_LENGTH_MAX = 100
const SERVERS = 'failover-server-list'

/** Its head is left to the caller. Undefined: no form of it fits. */
export function frameWithin(composite: Composite, bytesMax: number): Buffer | undefined {
  let bytesBefore = Number.POSITIVE_INFINITY
  for (let said = composite; ; said = shortened(said)) {
    const writer = new ByteWriter({ headBytes: FRAME_HEAD_BYTES, capacityBytes: 256 })
    writeComposite(writer, said)
    const frame = writer.finish(0)
    if (frame.length <= bytesMax) return frame
    if (frame.length >= bytesBefore) return undefined
    bytesBefore = frame.length
  }
}

/** Says the same in fewer bytes, if it can. The list of brokers in `open` loses its last one. */
function shortened(composite: Composite): Composite {
  switch (composite.name) {
    case 'error':
      return {
        name: 'error',
        condition: composite.condition,
        description: composite.description?.slice(0, TEXT_LENGTH_MAX),
      }
    case 'close':
    case 'end':
    case 'detach':
    case 'rejected':
      return composite.error ? { ...composite, error: shortened(composite.error) } : composite
    case 'disposition':
      return composite.state ? { ...composite, state: shortened(composite.state) } : composite
    case 'transactionalState':
      return composite.outcome ? { ...composite, outcome: shortened(composite.outcome) } : composite
    case 'modified':
      return { ...composite, messageAnnotations: undefined }
    case 'open': {
      const properties = new Map(composite.properties)
      const servers = properties.get(SERVERS)
      if (servers?.type === 'list' && servers.value.length > 0) {
        properties.set(SERVERS, { type: 'list', value: servers.value.slice(0, -1) })
      } else for (const name of [SERVERS, 'platform', 'cluster_name']) properties.delete(name)
      return { ...composite, properties }
    }
    default:
      return composite
  }
}
