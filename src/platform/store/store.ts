/**
 * A server's directory: journal, public files and checkpoints. The methods carry out effects of the core; core/types.ts
 * has their contract.
 */
import { CHECKPOINT_STEPS, type CheckpointEffect, type CheckpointStep } from '../../core/writes/checkpoint.ts'
import type { Window } from '../../core/writes/window.ts'
import type { Cluster, Position, ViewId } from '../../protocol/replica.ts'
import type { Application, Query } from '../../protocol/service.ts'
import { replaceFile, retryWhenFull, syncPath } from '../disk/atomic.ts'
import { showChecked } from '../disk/checked-json.ts'
import { DamageError } from '../disk/damage.ts'
import { isFull } from '../disk/full.ts'
import { readRest } from '../files/check.ts'
import { type CopiedLines, copyLines, type Hint } from '../files/copy.ts'
import type { PublicFiles } from '../files/files.ts'
import type { Readable } from '../files/lines.ts'
import type { Whole } from '../files/whole.ts'
import type { Journal } from '../journal/journal.ts'
import type { WriterOptions } from '../journal/writer.ts'
import type { Logger } from '../logger/logger.ts'
import type { Changes } from './changes.ts'
import { FORMAT, type Saved, savedPath } from './format.ts'
import type { Guard } from './guard.ts'
import type { RepairSource } from './mend.ts'
import type { Snapshotter } from './snapshots.ts'
import { keepWindow } from './window.ts'

/** How many places in the files are remembered, so that several servers can go on copying without a search. */
const MAX_HINTS = 4

export class Store {
  readonly #options: StoreOptions
  readonly #files: PublicFiles
  readonly #guard: Guard | undefined
  readonly #journal: Journal
  readonly #window: Window
  readonly #snapshots: Snapshotter
  /** The content of `server.json`. */
  #saved: Saved
  #hints: Hint[] = []
  #checkpoint: Promise<void> = Promise.resolve()
  readonly #closing = new AbortController()
  #reading: Promise<void> = Promise.resolve()

  constructor(
    options: StoreOptions,
    files: PublicFiles,
    journal: Journal,
    saved: Saved,
    window: Window,
    snapshots: Snapshotter,
  ) {
    this.#saved = saved
    this.#options = options
    this.#files = files
    this.#guard = options.guard?.(files)
    this.#journal = journal
    this.#window = window
    this.#snapshots = snapshots
  }

  /**
   * Appends a group to the journal.
   * @param done called when the group is durable, but not if this returns true
   * @returns whether the group is durable already
   */
  commit(records: readonly Uint8Array[], done: () => void): boolean {
    return this.#journal.append(records, done)
  }

  /** Appends whole lines to a public file. */
  write(log: string, lines: Uint8Array): void {
    this.#files.append(log, lines)
  }

  /**
   * Makes a checkpoint of the current state. Records that are written in the meantime go into the next journal segment.
   * @param position where the services' state is now, at the end of the step that has asked for the checkpoint
   */
  checkpoint({ checkpoint, carry }: CheckpointEffect, position: Position, done: () => void): void {
    const { directory, rank, onFailure, onFull } = this.#options
    const { files, sync } = this.#files.mark()
    const writeSnapshot = position === checkpoint.position ? this.#snapshots.begin(position, files) : null
    const rotated = this.#journal.rotate(carry)
    const { number, bytes } = this.#journal.segment
    const claim = { segment: number, groups: carry.length > 0 ? 1 : 0, bytes }
    const saved: Saved = { format: FORMAT, rank, checkpoint, files, journal: [claim] }
    const steps: Record<CheckpointStep, () => Promise<void>> = {
      journal: () => rotated,
      // The name of a new public file must be durable before a checkpoint lists it.
      files: () => sync().then(() => syncPath(directory)),
      server: async () => {
        await retryWhenFull(() => replaceFile(savedPath(directory), showChecked(saved)), onFull)
        this.#saved = saved
      },
      forget: () => this.#journal.forget(number),
    }
    const run = async (): Promise<void> => {
      // The steps take some fifteen turns of the event loop, and a view change waits for them. With a blocking fsync in
      // each turn, they would take many times as long.
      this.#journal.mayBlock = false
      for (const step of CHECKPOINT_STEPS) await steps[step]()
      this.#journal.mayBlock = true
      writeSnapshot?.()
    }
    this.#checkpoint = run().then(done, onFailure)
  }

  /**
   * Reads consecutive public lines after position `from`. If there are none, the result's `to` equals `from`.
   * @throws {DamageError} if they are damaged
   */
  async copy(from: number, upTo: number, maxBytes: number): Promise<CopiedLines> {
    const hint = this.#hints.find((one) => one.position === from) ?? null
    const copied = await copyLines(this.#files.readable(), from, upTo, maxBytes, hint)
    // If no line was found, these files may end before `from`, so there is no place to continue from.
    if (copied.to > from) this.#hints = [copied.hint, ...this.#hints.filter((one) => one !== hint)].slice(0, MAX_HINTS)
    return { to: copied.to, files: copied.files }
  }

  query(query: Query, upTo: number): ReturnType<PublicFiles['query']> {
    return this.#files.query(query, upTo)
  }

  whole(log: string): Whole | null {
    return this.#files.whole(log)
  }

  isBehind(log: string): boolean {
    return this.#files.isBehind(log)
  }

  readable(log: string): Readable | null {
    return this.#files.find(log)
  }

  /**
   * Checks in the background what the start has not checked: the given number of bytes at the beginning of each public
   * file. A read that finds damage alerts the guard.
   */
  readRest(unread: readonly [log: string, bytes: number][]): void {
    const run = async (): Promise<void> => {
      for (const [log, bytes] of unread)
        await readRest(() => this.readable(log)!, bytes, this.#closing.signal).catch((error: Error) => {
          if (!(error instanceof DamageError)) throw error
        })
    }
    this.#reading = run().catch(this.#options.onFailure)
  }

  /**
   * Makes everything durable and closes the directory. No method may be called afterwards.
   * @param last a checkpoint of the current state, which makes the next start faster. Nothing may have been ordered
   * since.
   */
  async close(last: CheckpointEffect | null = null): Promise<void> {
    this.#closing.abort()
    await this.#reading
    await this.#guard?.stop()
    if (last !== null) this.checkpoint(last, last.checkpoint.position, () => {})
    await this.#checkpoint
    await this.#journal.close()
    await this.#files.mark().sync()
    await this.#claim(last !== null)
    await this.#snapshots.close()
    this.#files.close()
  }

  /**
   * Records how many groups each journal file has, so that the next start notices a loss even at the end of the
   * journal.
   */
  async #claim(isCheckpoint: boolean): Promise<void> {
    const { directory } = this.#options
    const { journal } = this.#saved
    const written = this.#journal.claims
    const before = journal.filter(({ segment }) => segment < written[0]!.segment)
    const now: Saved = { ...this.#saved, journal: [...before, ...written] }
    try {
      if (isCheckpoint) now.window = await keepWindow(directory, this.#window)
      await replaceFile(savedPath(directory), showChecked(now))
    } catch (error) {
      if (!isFull(error as Error)) throw error
    }
  }
}

export type StoreOptions = WriterOptions & {
  directory: string
  rank: number
  app: Application
  logger: Logger
  others: Others
  changes: Changes
  /** Starts to guard the public files once they are open. */
  guard?(files: PublicFiles): Guard
  /** See `JournalOptions`. */
  segmentBytes?: number
  /** `CHECKED_AT_ONCE` by default. */
  checkedAtOnce?: number
  /** See `SnapshotOptions`. */
  snapshotBytes?: number
}

/** The other servers, as needed to repair a damaged directory. */
export type Others = {
  /** Whether there is any other server that may have the lost data. False if that is unknown after `limitMs`. */
  areThere(limitMs?: number): Promise<boolean>
  /**
   * Runs `work`, which can ask the other servers for public files. In the meantime, the others can read this server's
   * undamaged blocks.
   */
  lend(standing: Standing, work: (source: RepairSource) => Promise<void>): Promise<void>
}

/** The state of a server that cannot start yet. */
export type Standing = {
  position: Position
  digest: string
  /** What its disk says about the cluster and its views, as in a report to ref. */
  cluster: Cluster
  known: ViewId | null
  recorded: number
  quorum: number
  fresh: boolean
  readable(log: string): Readable | null
}
