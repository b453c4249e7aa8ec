/**
 * A server's directory: journal, public files and checkpoints. The methods carry out effects of the core; core/types.ts
 * has their contract. The scheduler's tasks begin at `snapshots`; `checkpoint` and `rebase` end a switch or a purge.
 */
import type { SnapshotState } from '../../compaction/state-file.ts'
import type { Checkpoint } from '../../core/types.ts'
import { CHECKPOINT_STEPS, type CheckpointEffect, type CheckpointStep } from '../../core/writes/checkpoint.ts'
import type { Window } from '../../core/writes/window.ts'
import { retryWhenFull, syncPath } from '../../platform/disk/atomic.ts'
import { isFull } from '../../platform/disk/full.ts'
import type { Cluster, Position, Report } from '../../protocol/replica.ts'
import type { Archive } from '../archive/archive.ts'
import { type CopiedLines, type CopyOffsets, copyLines } from '../files/copy.ts'
import type { PublicFiles } from '../files/files.ts'
import type { Readable } from '../files/lines.ts'
import { readAgainIfMoved } from '../files/moved.ts'
import type { RepairSource } from '../files/source.ts'
import type { Journal } from '../journal/journal.ts'
import type { WriterOptions } from '../journal/writer.ts'
import type { Changes } from './changes.ts'
import type { CheckOptions } from './checked.ts'
import { FORMAT, PLAIN_FORMAT, SAVED_FILE, type Saved, writeSaved } from './format.ts'
import type { Guard } from './guard.ts'
import { putMarker } from './marker.ts'
import type { CommitSwitch, SnapshotStore } from './snapshot-store.ts'
import type { StateCache, StateCacheOptions } from './state-cache.ts'
import { keepWindow } from './window.ts'

/** How many places in the files are remembered, so that several servers can go on copying without a search. */
const MAX_HINTS = 4

/** What a start has opened. */
type Opened = {
  files: PublicFiles
  journal: Journal
  saved: Saved
  window: Window
  stateCache: StateCache
  snapshots: SnapshotStore
}

export class Store {
  readonly snapshots: SnapshotStore
  readonly #options: StoreOptions
  readonly #files: PublicFiles
  readonly #guard: Guard | undefined
  readonly #journal: Journal
  readonly #window: Window
  readonly #stateCache: StateCache
  /** The content of `server.json`. */
  #saved: Saved
  #hints: CopyOffsets[] = []
  #checkpoint: Promise<void> = Promise.resolve()

  #savesRoom = false
  #isPurging = false

  constructor(options: StoreOptions, { files, journal, saved, window, stateCache, snapshots }: Opened) {
    this.snapshots = snapshots
    this.#saved = saved
    this.#options = options
    this.#files = files
    this.#guard = options.guard?.(files, snapshots.archive)
    this.#journal = journal
    this.#window = window
    this.#stateCache = stateCache
  }

  /**
   * Appends a group to the journal.
   * @param done called when the group is durable, but not if this returns true
   * @returns whether the group is durable already
   */
  commit(records: readonly Uint8Array[], done: () => void): boolean {
    return this.#journal.append(records, done)
  }

  /** Closes the directory to versions that do not know a level of rules. That is durable when this returns. */
  pledge(level: number): void {
    putMarker(this.#options.directory, SAVED_FILE, level)
  }

  /** Appends whole lines to a public file. */
  write(log: string, lines: Uint8Array): void {
    this.#files.append(log, lines)
  }

  /**
   * Makes a checkpoint of the current state. Records that are written in the meantime go into the next journal segment.
   * One that `switches` needs `snapshots.prepare` first. Before one that `purges`, the caller must have removed the erased
   * lines from `registry.json` and from memory, because the server counts as clean afterwards.
   * @param position where the services' state is now, at the end of the step that has asked for the checkpoint
   */
  checkpoint({ checkpoint, carry, switches, purges }: CheckpointEffect, position: Position, done: () => void): void {
    const { directory, onFailure } = this.#options
    const commit = switches ? this.#enter() : null
    const { files, sync } = this.#files.mark()
    const mayCacheState = position === checkpoint.position && !switches && !purges
    const writeStateCache = mayCacheState ? this.#stateCache.begin(position, files) : null
    // A free file still has the records of the segment that it once was.
    if (purges) {
      this.#isPurging = true
      this.#journal.keepFree(false)
    }
    const rotated = this.#journal.rotate(carry)
    const { number, bytes } = this.#journal.segment
    const claim = { segment: number, groups: carry.length > 0 ? 1 : 0, bytes }
    const saved = this.#savedOf(checkpoint, files, [claim])
    const steps: Record<CheckpointStep, () => Promise<void>> = {
      journal: () => rotated,
      // The name of a new public file must be durable before a checkpoint lists it.
      files: () => sync().then(() => syncPath(directory)),
      server: () => (commit === null ? this.#save(saved) : commit(() => this.#save(saved))),
      forget: () => this.#journal.forget(number),
    }
    const run = async (): Promise<void> => {
      // The steps take some fifteen turns of the event loop, and a view change waits for them. With a blocking fsync in
      // each turn, they would take many times as long.
      this.#journal.mayBlock = false
      for (const step of CHECKPOINT_STEPS) await steps[step]()
      this.#journal.mayBlock = true
      writeStateCache?.()
      if (!purges) return
      await this.snapshots.purge()
      this.#isPurging = false
      this.#journal.keepFree(!this.#savesRoom)
    }
    this.#checkpoint = run().then(done, onFailure)
  }

  /**
   * Replaces the checkpoint and the public files by the prepared snapshot, and keeps the journal.
   * @param done gets what the input `rebased` needs, when the snapshot is durable
   */
  rebase(cluster: Cluster, done: (snapshot: SnapshotState) => void): void {
    const { directory, onFailure } = this.#options
    const commit = this.#enter()
    const { files, sync } = this.#files.mark()
    const run = async (): Promise<SnapshotState> => {
      const snapshot = await this.snapshots.load()
      const { checkpoint: old, journal } = this.#saved
      // The clock must not go back, and events that were ordered here may have had a later one than the compaction.
      const checkpoint = { ...snapshot.checkpoint, cluster, clock: Math.max(old.clock, snapshot.checkpoint.clock) }
      await sync()
      await syncPath(directory)
      await commit(() => this.#save(this.#savedOf(checkpoint, files, journal)))
      return { ...snapshot, checkpoint }
    }
    this.#checkpoint = run().then(done, onFailure)
  }

  /**
   * While this is on, the journal keeps no free files, which gives a compaction on a full disk up to 48 MiB. Writes are
   * slower meanwhile. Switch it on only while the disk counts as full and there is something to remove.
   */
  saveRoom(isOn: boolean): void {
    this.#savesRoom = isOn
    this.#journal.keepFree(!isOn && !this.#isPurging)
  }

  /**
   * Reads consecutive public lines after position `from`. If there are none, the result's `to` equals `from`. If
   * `from` is before the snapshot, there are none, and the result has that position as `base`.
   * @throws {DamageError} if they are damaged
   */
  copy(from: number, upTo: number, maxBytes: number): Promise<CopiedLines & { base?: Position }> {
    return readAgainIfMoved(() => this.#copy(from, upTo, maxBytes))
  }

  async #copy(from: number, upTo: number, maxBytes: number): Promise<CopiedLines & { base?: Position }> {
    const { position } = this.snapshots.archive
    if (from < position) return { to: from, files: [], base: position }
    const hint = this.#hints.find((one) => one.position === from) ?? null
    const copied = await copyLines(this.#files.readable(), from, upTo, maxBytes, hint)
    // If no line was found, these files may end before `from`, so there is no place to continue from.
    if (copied.to > from && position === this.snapshots.archive.position)
      this.#hints = [copied.hint, ...this.#hints.filter((one) => one !== hint)].slice(0, MAX_HINTS)
    return { to: copied.to, files: copied.files }
  }

  /** For readers. */
  get files(): Pick<PublicFiles, 'archive' | 'whole' | 'query' | 'indexed' | 'isBehind'> {
    return this.#files
  }

  /** A live file by its log, or a file of `archive/` by its name. */
  readable(log: string): Readable | null {
    return this.snapshots.readable(log)
  }

  /**
   * Makes everything durable and closes the directory. No method may be called afterwards.
   * @param last a checkpoint of the current state, which makes the next start faster. Nothing may have been ordered
   * since.
   */
  async close(last: CheckpointEffect | null = null): Promise<void> {
    await this.#guard?.stop()
    if (last !== null) this.checkpoint(last, last.checkpoint.position, () => {})
    await this.#checkpoint
    await this.#journal.close()
    await this.#files.mark().sync()
    await this.#claim(last !== null)
    await this.#stateCache.close()
    this.snapshots.close()
    this.#files.close()
  }

  #enter(): CommitSwitch {
    // They are offsets in files that may be replaced.
    this.#hints = []
    return this.snapshots.enter()
  }

  #savedOf(checkpoint: Checkpoint, files: Saved['files'], journal: Saved['journal']): Saved {
    const { base } = this.snapshots.archive
    const format = base === null ? PLAIN_FORMAT : FORMAT
    return { format, rank: this.#options.rank, checkpoint, ...(base && { base }), files, journal }
  }

  async #save(saved: Saved): Promise<void> {
    const { directory, onFull } = this.#options
    await retryWhenFull(() => writeSaved(directory, saved), onFull)
    this.#saved = saved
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
      await writeSaved(directory, now)
    } catch (error) {
      if (!isFull(error as Error)) throw error
    }
  }
}

export type StoreOptions = WriterOptions &
  StateCacheOptions &
  CheckOptions & {
    rank: number
    others: RepairPeers
    changes: Changes
    /** Starts to guard the public files once they are open. */
    guard?(files: PublicFiles, archive?: Archive): Guard
    /** See `JournalOptions`. */
    segmentBytes?: number
  }

/** The other servers, as needed to repair a damaged directory. */
export type RepairPeers = {
  /** Whether there is any other server that may have the lost data. False if that is unknown after `limitMs`. */
  areThere(limitMs?: number): Promise<boolean>
  /**
   * Runs `work`, which can ask the other servers for public files. In the meantime, the others can read this server's
   * undamaged blocks.
   */
  lend(startup: StartupState, work: (source: RepairSource) => Promise<void>): Promise<void>
}

/** What a disk says about the cluster and its views, as in a report to ref. */
type DiskReport = Pick<Report, 'cluster' | 'known' | 'recorded' | 'quorum' | 'fresh'>

/** The state of a server that cannot start yet. */
export type StartupState = DiskReport & {
  position: Position
  digest: string
  readable(log: string): Readable | null
}
