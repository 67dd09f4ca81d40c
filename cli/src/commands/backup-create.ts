/**
 * `robust backup create`: fetches a copy of every shard from its owner, then has all brokers hold their commits while the
 * Placement Center freezes its metadata. The file holds what a power cut at that moment would have left. Brokers may die
 * and shards may move meanwhile: the next owner copies them again.
 */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Metadata, type ServiceError, status } from '@grpc/grpc-js'
import { control, type placement } from '@robust/proto'
import {
  BACKUP_HEAD,
  type BackupContents,
  type CopiedShard,
  encodeBackupEnd,
} from '@robust/storage-adapters'
import { channelOptions, storageFault, towards } from '../clients.ts'
import { requireLeader } from '../cluster/leader.ts'
import { addressesOf, type TargetOptions } from '../cluster/target.ts'
import { type Context, throwIfInterrupted } from '../context.ts'
import { CliError } from '../errors.ts'
import { exitCodes } from '../exit-codes.ts'
import { sizeOf } from '../output.ts'
import { connectedTo } from '../placement-client.ts'
import { unfinishedFiles, writeWhole } from '../replaced-file.ts'
import { Borrower, Pace } from './backup-borrower.ts'
import { fetchMetadata } from './placement-snapshot.ts'

export interface CreateOptions extends TargetOptions {
  /** Megabytes a second that are read from storage at most. */
  readonly rate: number
}

const {
  BACKUP_STEP_COPY: COPY,
  BACKUP_STEP_HOLD: HOLD,
  BACKUP_STEP_RELEASE: RELEASE,
  BACKUP_STEP_END: END,
} = control.BackupStep
const CALL_MS = 10_000
const RETRY_MS = 100
const LOOK_MS = 2_000
/** Longer than the failover of a broker takes. */
const STALLED_MS = 30_000
/** Brokers give a silent command up after 30 s. Each call delays their clients, so a keep-alive comes only after this long. */
const SILENT_MS = 5_000
/** How often one broker may have to begin again. */
const RESTARTS_MAX = 3

export async function backupCreate(
  context: Context,
  file: string,
  options: CreateOptions,
): Promise<number> {
  const addresses = addressesOf(context, options)
  for (const left of await unfinishedFiles(file)) {
    context.output.warn(`${left} takes room: remove it unless another backup is writing it`)
  }
  const startedAt = performance.now()
  const made = await writeWhole(file, async (append) => {
    const run = new BackupRun(context, { addresses, rate: options.rate }, append)
    return run.write().finally(() => run.end())
  })
  const seconds = (performance.now() - startedAt) / 1000
  const { output, format } = context
  if (format === 'json') output.json({ file, ...made, seconds })
  else {
    output.print(`${file}: the metadata and ${made.shards} shards as of ${made.time}`)
    output.print(`${sizeOf(made.bytes)} in ${seconds.toFixed(1)} s`)
  }
  return exitCodes.ok
}

interface Made {
  readonly time: string
  readonly shards: number
  readonly bytes: number
  /** The part of `bytes` that came straight from the storage node. */
  readonly directBytes: number
  /** The part of those that was read from its files, on its own machine. */
  readonly fileBytes: number
}

class BackupRun {
  readonly #context: Context
  readonly #addresses: readonly string[]
  readonly #append: (bytes: Uint8Array) => Promise<void>
  readonly #brokers = new Map<string, BrokerSource>()
  readonly #pace: Pace
  readonly #borrower: Borrower
  #leader = ''
  /** By shard, as the Placement Center told them last. */
  #epochs: readonly number[] = []
  #bytes = 0
  #directBytes = 0

  constructor(
    context: Context,
    { addresses, rate }: { addresses: readonly string[]; rate: number },
    append: (bytes: Uint8Array) => Promise<void>,
  ) {
    this.#context = context
    this.#addresses = addresses
    this.#append = (bytes) => {
      this.#bytes += bytes.byteLength
      return append(bytes)
    }
    this.#pace = new Pace(rate, () => this.#keepAlive())
    this.#borrower = new Borrower(this.#append, this.#pace)
  }

  async write(): Promise<Made> {
    await this.#append(Buffer.from(BACKUP_HEAD))
    let advancedAt = performance.now()
    let isStuck = true
    for (let lookAt = 0; performance.now() - advancedAt < STALLED_MS; ) {
      throwIfInterrupted(this.#context)
      // A look costs new connections, and only matters when shards have moved.
      if ((isStuck || this.#troubles().length > 0) && performance.now() >= lookAt) {
        await this.#look()
        lookAt = performance.now() + LOOK_MS
      }
      const { replies, hasAdvanced } = await this.#copyRound()
      const copied = this.#current(replies).length
      const megabytesSoFar = sizeOf(this.#bytes)
      this.#context.output.status(`${copied} of ${this.#epochs.length} shards, ${megabytesSoFar}`)
      const contents = copied > 0 && copied === this.#epochs.length && (await this.#freeze(replies))
      if (contents) {
        await this.#append(encodeBackupEnd(contents))
        return {
          time: contents.time,
          shards: copied,
          bytes: this.#bytes,
          directBytes: this.#directBytes,
          fileBytes: this.#borrower.fileBytes,
        }
      }
      isStuck = !hasAdvanced
      if (isStuck) await sleep(RETRY_MS)
      else advancedAt = performance.now()
    }
    throw failed(this.#troubles().join('; ') || 'some shards are not open')
  }

  #troubles(): string[] {
    return [...this.#brokers.values()].flatMap(({ trouble }) => trouble ?? [])
  }

  async end(): Promise<void> {
    await Promise.all(Array.from(this.#brokers.values(), (broker) => broker.end()))
    await this.#borrower.stop()
  }

  async #keepAlive(): Promise<void> {
    throwIfInterrupted(this.#context)
    await Promise.all(Array.from(this.#brokers.values(), (broker) => broker.keepAlive()))
  }

  /**
   * Brokers that read pages at the same time take all cores and the storage node from their clients. So they are asked in
   * turn while loans set the pace, and together when their pages do.
   */
  async #copyRound(): Promise<{ replies: control.BackupReply[]; hasAdvanced: boolean }> {
    const brokers = [...this.#brokers.values()]
    const ask = (broker: BrokerSource) => broker.ask(COPY, this.#borrower.isAble)
    const isInTurn = brokers.some(({ loan }) => loan !== undefined)
    const together = isInTurn ? undefined : await Promise.all(brokers.map(ask))
    const replies: control.BackupReply[] = []
    let hasAdvanced = false
    for (const [at, broker] of brokers.entries()) {
      const reply = together === undefined ? await ask(broker) : together[at]
      if (reply === undefined) continue
      replies.push(reply)
      await this.#append(reply.frames)
      await this.#pace.spent(reply.readBytes)
      const before = this.#bytes
      if (broker.loan !== undefined) broker.borrowedUntil = await this.#borrower.copy(broker.loan)
      this.#directBytes += this.#bytes - before
      hasAdvanced ||= reply.readBytes > 0 || this.#bytes > before
    }
    return { replies, hasAdvanced }
  }

  /** Undefined: a shard has moved or a broker has not stood still, so this was not one moment. */
  async #freeze(replies: readonly control.BackupReply[]): Promise<BackupContents | undefined> {
    // The last look may be as old as the backup, and all writes would wait for a leader that has gone since.
    await this.#look()
    if (this.#current(replies).length !== this.#epochs.length) return undefined
    // Writes wait during the hold, so the handshake comes before it.
    const leader = await connectedTo(this.#leader)
    return this.#hold(leader).finally(() => leader.close())
  }

  async #hold(leader: placement.PlacementClient): Promise<BackupContents | undefined> {
    const rest = await this.#askAll(HOLD)
    const time = new Date().toISOString()
    let released: Promise<control.BackupReply[]> | undefined
    const release = () => {
      released ??= this.#askAll(RELEASE)
      return released
    }
    const onFrozen = () => void release().catch(() => undefined)
    const metadata = await fetchMetadata(leader, onFrozen).catch(() => undefined)
    const held = await release()
    await this.#keep(rest)
    await this.#look()
    const shards = this.#current(held)
    if (metadata === undefined || shards.length !== this.#epochs.length) return undefined
    return { time, shards, metadata: metadata.content }
  }

  /** Leaves out the copies of brokers that have lost the shard without knowing it yet. */
  #current(replies: readonly control.BackupReply[]): CopiedShard[] {
    const shards = replies.flatMap((reply) => reply.shards)
    return shards.filter(({ shard, epoch }) => this.#epochs[shard] === epoch)
  }

  async #look(): Promise<void> {
    const { metadata, leaderAddress } = await requireLeader(this.#addresses)
    this.#leader = leaderAddress
    this.#epochs = metadata?.shards.map(({ epoch }) => epoch) ?? []
    const members = metadata?.nodes.map(({ grpcAddress }) => grpcAddress) ?? []
    for (const [address, broker] of this.#brokers) {
      if (members.includes(address)) continue
      this.#brokers.delete(address)
      void broker.end()
    }
    for (const address of members) {
      if (!this.#brokers.has(address)) this.#brokers.set(address, new BrokerSource(address))
    }
  }

  async #askAll(step: control.BackupStep): Promise<control.BackupReply[]> {
    const asked = Array.from(this.#brokers.values(), (broker) =>
      broker.ask(step, this.#borrower.isAble),
    )
    return (await Promise.all(asked)).filter((reply) => reply !== undefined)
  }

  async #keep(replies: readonly control.BackupReply[]): Promise<void> {
    for (const { frames } of replies) await this.#append(frames)
  }
}

class BrokerSource {
  /** Why its last call failed, if it did. */
  trouble: string | undefined
  /** From its last reply. */
  loan: control.LentLog | undefined
  borrowedUntil = 0
  readonly #address: string
  readonly #client: control.BrokerControlClient
  #id = randomUUID()
  #restarts = 0
  #askedAt = 0

  constructor(address: string) {
    const { credentials } = towards('broker')
    this.#address = address
    this.#client = new control.BrokerControlClient(address, credentials, channelOptions)
  }

  /** Undefined: the call has failed. Frames may be lost with it, so this broker's copies begin again. */
  async ask(step: control.BackupStep, borrows: boolean): Promise<control.BackupReply | undefined> {
    this.#askedAt = performance.now()
    const answer = await this.#call(step, CALL_MS, borrows)
    this.loan = answer instanceof Error ? undefined : answer.loan
    this.borrowedUntil = 0
    if (!(answer instanceof Error)) {
      this.trouble = undefined
      return answer
    }
    if (this.trouble === undefined) this.#restarts += 1
    const isOlder = answer.code === status.UNIMPLEMENTED
    this.trouble = `the broker at ${this.#address}: ${isOlder ? 'upgrade it first' : answer.details}`
    const fault = await storageFault(this.#address)
    if (fault !== undefined) throw fault
    if (isOlder || this.#restarts > RESTARTS_MAX) throw failed(this.trouble)
    void this.#call(END, LOOK_MS)
    this.#id = randomUUID()
    return undefined
  }

  /** A release without a hold does nothing, but the broker does not take the command for dead. */
  async keepAlive(): Promise<void> {
    if (performance.now() - this.#askedAt < SILENT_MS) return
    const { loan, borrowedUntil } = this
    if ((await this.ask(RELEASE, false)) === undefined) return
    this.loan = loan
    this.borrowedUntil = borrowedUntil
  }

  async end(): Promise<void> {
    await this.#call(END, LOOK_MS)
    this.#client.close()
  }

  #call(
    step: control.BackupStep,
    ms: number,
    borrows = false,
  ): Promise<control.BackupReply | ServiceError> {
    const options = { deadline: Date.now() + ms }
    const request = { id: this.#id, step, borrows, borrowedUntil: this.borrowedUntil }
    return new Promise((resolve) => {
      this.#client.backup(request, new Metadata(), options, (error, reply) =>
        resolve(error ?? reply),
      )
    })
  }
}

function failed(cause: string): CliError {
  const message = 'not every shard could be copied; no file was made'
  const hint = 'robust cluster status'
  return new CliError('NOT_READY', { message, cause, hint, exit: exitCodes.tryAgain })
}
