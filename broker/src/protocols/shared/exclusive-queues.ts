/** Ends a queue that one connection had for itself, for both versions of AMQP. */
import type { Clock } from '../../core/ports/clock.ts'
import type { Queues } from '../../core/queues/queues.ts'

interface Connection {
  readonly name: string
  readonly tenant: string
  readonly services: {
    readonly queues: Pick<Queues, 'get' | 'delete'>
    readonly clock: Clock
    readonly log: { warn(fields: object, message: string): void }
  }
}

const RETRY_MS = 5_000

/** Resolves after the first try, and never rejects. It goes on trying, since nobody else may use the name or free it. */
export async function deleteExclusive(
  { name, tenant, services }: Connection,
  queue: string,
  before?: { readonly id: number | undefined },
): Promise<void> {
  const { queues, clock, log } = services
  const known = queues.get(queue, tenant)
  // The queue may have gone by itself, and somebody else may have taken its name.
  if (known !== undefined && known.lifetime?.exclusiveTo !== name) return
  const id = known?.id ?? before?.id
  try {
    await queues.delete(queue, tenant, id)
  } catch (err) {
    const fields = { errId: 'AMQP_QUEUE_LEFT', queue, err }
    if (before === undefined) log.warn(fields, 'an exclusive queue could not be deleted yet')
    clock.after(RETRY_MS, () => void deleteExclusive({ name, tenant, services }, queue, { id }))
  }
}
