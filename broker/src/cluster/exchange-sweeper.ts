/**
 * Takes away what nobody took away: bindings whose exchange, queue or other destination is gone, since somebody bound while
 * it was deleted, and auto-delete exchanges whose last binding went with its queue. Routing ignores such bindings, so this
 * is only about room. One broker does it at a time; two at once do no harm.
 */
import type { placement } from '@robust/proto'
import type { ExchangeTable } from '../core/exchanges/exchange-table.ts'
import { removalWith } from '../core/exchanges/removal.ts'
import type { Timer } from '../core/ports/clock.ts'
import type { KnownResource } from '../core/ports/resources.ts'
import { changeResources, isSweeper, type SweeperChanges } from './change-resources.ts'
import { removalChanges } from './exchange-definitions.ts'
import { BINDING, bindingOf } from './exchange-directory.ts'

/** Time between two looks for exchanges that are not used any more, ms. */
const LOOK_MS = 1_000
/** Looks between two searches through all bindings. */
const LOOKS_PER_SEARCH = 300
/** Bindings that are looked at in one turn: some ms. */
const BINDINGS_AT_ONCE = 1_000
const PAUSE_MS = 20

export interface ExchangeSweeperOptions extends SweeperChanges {
  readonly table: ExchangeTable
  readonly onError: (error: Error) => void
}

export class ExchangeSweeper {
  readonly #options: ExchangeSweeperOptions
  #timer: Timer | undefined
  #looks = 0
  #isStopped = false

  constructor(options: ExchangeSweeperOptions) {
    this.#options = options
  }

  start(): void {
    if (this.#isStopped) return
    this.#timer = this.#options.clock.nextRound(LOOK_MS, () => {
      this.#look().then(
        () => this.start(),
        (error: Error) => {
          this.#options.onError(error)
          this.start()
        },
      )
    })
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  async #look(): Promise<void> {
    if (!isSweeper(this.#options)) return
    const { table } = this.#options
    for (const exchange of [...table.unused()]) {
      const { tenant } = exchange
      const removal = removalWith(table, tenant, { exchanges: [exchange] })
      await changeResources(this.#options, removalChanges(tenant, removal))
    }
    this.#looks++
    if (this.#looks % LOOKS_PER_SEARCH === 0) await this.#search()
  }

  async #search(): Promise<void> {
    const { metadata, clock } = this.#options
    let orphans: placement.ResourceChange[] = []
    let looked = 0
    for (const resource of metadata.resources.list(BINDING)) {
      if (this.#isOrphan(resource)) {
        const { kind, tenant, name, version: expectedVersion } = resource
        orphans.push({ key: { kind, tenant, name }, value: undefined, expectedVersion })
      }
      looked++
      if (looked % BINDINGS_AT_ONCE > 0) continue
      if (orphans.length > 0) await changeResources(this.#options, orphans)
      orphans = []
      await new Promise<void>((resolve) => clock.after(PAUSE_MS, resolve))
      if (this.#isStopped || !isSweeper(this.#options)) return
    }
    if (orphans.length > 0) await changeResources(this.#options, orphans)
  }

  #isOrphan(resource: KnownResource): boolean {
    return !this.#options.table.isCurrent(resource.tenant, bindingOf(resource))
  }
}
