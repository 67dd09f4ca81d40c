/**
 * Tasks of the cluster that run at one broker each, such as connections to other brokers: at the one that owns the shard of
 * their names, for as long as it does.
 */

export interface TaskDefinition {
  readonly name: string
  /** Another one is another task. */
  readonly version: number
}

export interface Task<D extends TaskDefinition> {
  readonly definition: D
  /** Resolves when nothing of it is left here. */
  stop(): Promise<void>
}

export interface TaskHostOptions<D extends TaskDefinition, T extends Task<D>> {
  /** All that there are, as the metadata has them now. */
  readonly definitions: () => readonly D[]
  readonly isMine: (name: string) => boolean
  readonly begin: (definition: D) => T
}

export class TaskHost<D extends TaskDefinition, T extends Task<D>> {
  readonly #options: TaskHostOptions<D, T>
  readonly #tasks = new Map<string, T>()
  readonly #stopping = new Map<string, Promise<void>>()
  #wanted = new Map<string, D>()
  #isOn = false

  constructor(options: TaskHostOptions<D, T>) {
    this.#options = options
  }

  start(): void {
    this.#isOn = true
    this.reconcile()
  }

  async stop(): Promise<void> {
    this.#isOn = false
    this.reconcile()
    await Promise.all(this.#stopping.values())
  }

  /** Shards or definitions have changed. */
  reconcile(): void {
    const { definitions, isMine, begin } = this.#options
    const mine = this.#isOn ? definitions().filter(({ name }) => isMine(name)) : []
    this.#wanted = new Map(mine.map((definition) => [definition.name, definition]))
    for (const [name, task] of this.#tasks) {
      if (this.#wanted.get(name)?.version === task.definition.version) continue
      this.#tasks.delete(name)
      this.#stop(name, task)
    }
    for (const [name, definition] of this.#wanted) {
      // The one before may hold what the next one needs; its end begins the next.
      if (this.#tasks.has(name) || this.#stopping.has(name)) continue
      this.#tasks.set(name, begin(definition))
    }
  }

  running(): readonly T[] {
    return [...this.#tasks.values()]
  }

  #stop(name: string, task: T): void {
    const stopped = task.stop().then(() => {
      this.#stopping.delete(name)
      // A thousand may end together, so none of them reads all definitions again.
      const { isMine, begin } = this.#options
      const next = this.#wanted.get(name)
      if (next !== undefined && isMine(name)) this.#tasks.set(name, begin(next))
    })
    this.#stopping.set(name, stopped)
  }
}
