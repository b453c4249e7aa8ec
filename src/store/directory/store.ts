/**
 * A running server's data directory, which does the I/O that the replication logic asks for (core/types.ts has the
 * contract). Events are first made durable in the journal, and are appended to the public files `<log>.jsonl` once they
 * are ordered. A checkpoint fsyncs those files and records their checksums in `server.json`, so that the older journal
 * can be deleted. A checkpoint also commits the "switch" to the snapshot of a new compaction, and the "purge" of erased
 * lines from private files. open.ts creates a `Store` at the start.
 *
 * The checkpoint file calls the snapshot `base`. The journal's "free files" are preallocated or recycled files for its
 * next segments.
 */

import type { Checkpoint } from '../../core/types.ts'
import { CHECKPOINT_STEPS, type CheckpointEffect, type CheckpointStep } from '../../core/writes/checkpoint.ts'
import type { Window } from '../../core/writes/window.ts'
import { retryWhenFull, syncPath } from '../../platform/disk/atomic.ts'
import { isFull } from '../../platform/disk/full.ts'
import type { Cluster, Position, Report } from '../../protocol/replica.ts'
import type { Archive } from '../archive/archive.ts'
import type { SnapshotState } from '../compaction/state-file.ts'
import { type CopiedLines, type CopyOffsets, copyLines } from '../files/copy.ts'
import type { PublicFiles } from '../files/files.ts'
import type { Readable } from '../files/lines.ts'
import { readAgainIfMoved } from '../files/moved.ts'
import type { RepairSource } from '../files/source.ts'
import type { Journal } from '../journal/journal.ts'
import type { WriterOptions } from '../journal/writer.ts'
import type { CheckOptions } from './checked.ts'
import type { DamageTracker } from './damage-tracker.ts'
import { removeOldDiscards } from './discards.ts'
import { BUILTIN_CHECKPOINT_FILE, FORMAT, PLAIN_FORMAT, type StoredCheckpoint, writeCheckpointFile } from './format.ts'
import type { Guard } from './guard.ts'
import { putMarker } from './marker.ts'
import type { CommitSwitch, SnapshotStore } from './snapshot-store.ts'
import type { StateCache, StateCacheOptions } from './state-cache.ts'
import { storeWindow } from './window.ts'

/** How many places in the files are remembered, so that several servers can go on copying without a search. */
const MAX_COPY_HINTS = 4
/** How often a running server looks for discards that have expired. */
const TIDY_MS = 86_400_000

/** What a start has opened. */
type Opened = {
  files: PublicFiles
  journal: Journal
  saved: StoredCheckpoint
  window: Window
  stateCache: StateCache
  snapshots: SnapshotStore
  /** See open-erasures.ts and mark-copies.ts. */
  copyForSalvage(): void
}

export class Store {
  readonly snapshots: SnapshotStore
  readonly #options: StoreOptions
  readonly #files: PublicFiles
  readonly #guard: Guard | undefined
  readonly #journal: Journal
  readonly #window: Window
  readonly #stateCache: StateCache
  readonly #copyForSalvage: () => void
  readonly #tidying: NodeJS.Timeout
  /** The content of `server.json`. */
  #storedCheckpoint: StoredCheckpoint
  #copyHints: CopyOffsets[] = []
  #checkpointing: Promise<void> = Promise.resolve()

  #savesSpace = false
  #isPurging = false

  constructor(options: StoreOptions, { files, journal, saved, window, stateCache, snapshots, copyForSalvage }: Opened) {
    this.snapshots = snapshots
    this.#storedCheckpoint = saved
    this.#options = options
    this.#files = files
    this.#guard = options.guard?.(files, snapshots.archive)
    this.#journal = journal
    this.#window = window
    this.#stateCache = stateCache
    this.#copyForSalvage = copyForSalvage
    const warn = ({ message }: Error): void => options.logger.warn(`old discards cannot be deleted: ${message}`)
    this.#tidying = setInterval(() => removeOldDiscards(options.directory).catch(warn), TIDY_MS).unref()
  }

  /**
   * Appends a group to the journal.
   * @param done called when the group is durable, but not if this returns true
   * @returns whether the group is durable already
   */
  commit(records: readonly Uint8Array[], done: () => void): boolean {
    return this.#journal.append(records, done)
  }

  /** Durably bars the programs that do not know this feature level from the directory. */
  requireLevel(level: number): void {
    putMarker(this.#options.directory, BUILTIN_CHECKPOINT_FILE, level)
  }

  /**
   * Makes a checkpoint of the current state. Records that are written in the meantime go into the next journal segment,
   * which begins with `carry`, the records that are still needed. A checkpoint that `switches` needs
   * `snapshots.prepare` first. Before one that `purges`, the caller must have removed the erased lines from
   * `registry.json` and from memory, because the server reports afterwards that it has none left.
   * @param position where the services' state is now, at the end of the step that has asked for the checkpoint
   */
  checkpoint({ checkpoint, carry, switches, purges }: CheckpointEffect, position: Position, done: () => void): void {
    const { directory, onFailure } = this.#options
    const commit = switches ? this.#activateSwitch() : null
    const { files, sync } = this.#files.beginCheckpoint()
    // The cached state must be exactly that of the checkpoint. A switch or a purge deletes the state cache anyway.
    const mayCacheState = position === checkpoint.position && !switches && !purges
    const writeStateCache = mayCacheState ? this.#stateCache.begin(position, files) : null
    // A recycled journal file still has its old records, which may be erased ones, so a purge keeps no such file.
    if (purges) {
      this.#isPurging = true
      this.#journal.setKeepsFreeFiles(false)
    }
    const rotated = this.#journal.rotate(carry)
    const { number, bytes } = this.#journal.segment
    const newSegment = { segment: number, groups: carry.length > 0 ? 1 : 0, bytes }
    const saved = this.#describeCheckpoint(checkpoint, files, [newSegment])
    // The steps run in this order, each durable before the next. `server` writes `server.json`, and is the commit.
    const steps: Record<CheckpointStep, () => Promise<void>> = {
      journal: () => rotated,
      // The name of a new public file must be durable before a checkpoint lists it.
      files: () => sync().then(() => syncPath(directory)),
      server: () => (commit === null ? this.#storeCheckpoint(saved) : commit(() => this.#storeCheckpoint(saved))),
      forget: () => this.#journal.releaseBefore(number),
    }
    const run = async (): Promise<void> => {
      // The steps take some fifteen turns of the event loop, and a change of the cluster's members waits for them. With
      // a blocking fsync in each turn, they would take many times as long.
      this.#journal.mayBlock = false
      this.#copyForSalvage()
      for (const step of CHECKPOINT_STEPS) await steps[step]()
      this.#journal.mayBlock = true
      writeStateCache?.()
      if (!purges) return
      await this.snapshots.purge()
      this.#isPurging = false
      this.#journal.setKeepsFreeFiles(!this.#savesSpace)
    }
    this.#checkpointing = run().then(done, onFailure)
  }

  /**
   * For a server that is too far behind: replaces the checkpoint and the public files by the prepared snapshot, and
   * keeps the journal.
   * @param done gets the snapshot's state, from which the core goes on, when the snapshot is durable
   */
  installSnapshot(cluster: Cluster, done: (snapshot: SnapshotState) => void): void {
    const { directory, onFailure } = this.#options
    const commit = this.#activateSwitch()
    const { files, sync } = this.#files.beginCheckpoint()
    const run = async (): Promise<SnapshotState> => {
      const snapshot = await this.snapshots.load()
      const { checkpoint: previous, journal } = this.#storedCheckpoint
      // The Lamport clock must not go back, and this server's clock may be ahead of the snapshot's.
      const checkpoint = { ...snapshot.checkpoint, cluster, clock: Math.max(previous.clock, snapshot.checkpoint.clock) }
      await sync()
      await syncPath(directory)
      await commit(() => this.#storeCheckpoint(this.#describeCheckpoint(checkpoint, files, journal)))
      return { ...snapshot, checkpoint }
    }
    this.#checkpointing = run().then(done, onFailure)
  }

  /**
   * While this is on, the journal keeps no free files, which gives a compaction on a full disk up to 48 MiB. Writes are
   * slower meanwhile. Switch it on only while the disk counts as full and there is something to remove.
   */
  saveSpace(isOn: boolean): void {
    this.#savesSpace = isOn
    this.#journal.setKeepsFreeFiles(!isOn && !this.#isPurging)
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
    const hint = this.#copyHints.find((candidate) => candidate.position === from) ?? null
    const copied = await copyLines(this.#files.readable(), from, upTo, maxBytes, hint)
    // A hint is kept only if its offsets are valid. They are not if no line was found, since the files may end before
    // `from`, nor if a switch has replaced the files during the read.
    if (copied.to > from && position === this.snapshots.archive.position)
      this.#copyHints = [copied.hint, ...this.#copyHints.filter((candidate) => candidate !== hint)].slice(
        0,
        MAX_COPY_HINTS,
      )
    return { to: copied.to, files: copied.files }
  }

  /** For readers, and for the writer of ordered lines. */
  get files(): Pick<
    PublicFiles,
    'archive' | 'whole' | 'query' | 'indexed' | 'isBehind' | 'append' | 'appendSoon' | 'writeDeferred'
  > {
    return this.#files
  }

  /** A file `<log>.jsonl` by its log, or a file of `archive/` by its name. */
  readable(log: string): Readable | null {
    return this.snapshots.readable(log)
  }

  /**
   * Makes everything durable and closes the directory. No method may be called afterwards.
   * @param finalCheckpoint a checkpoint of the current state, which makes the next start faster. Nothing may have been
   * ordered since.
   */
  async close(finalCheckpoint: CheckpointEffect | null = null): Promise<void> {
    clearInterval(this.#tidying)
    await this.#guard?.stop()
    if (finalCheckpoint !== null) this.checkpoint(finalCheckpoint, finalCheckpoint.checkpoint.position, () => {})
    await this.#checkpointing
    await this.#journal.close()
    await this.#files.beginCheckpoint().sync()
    await this.#recordJournalEnd(finalCheckpoint !== null)
    await this.#stateCache.close()
    this.snapshots.close()
    this.#files.close()
  }

  #activateSwitch(): CommitSwitch {
    // The hints are offsets in files that the switch may replace.
    this.#copyHints = []
    return this.snapshots.activate()
  }

  #describeCheckpoint(
    checkpoint: Checkpoint,
    files: StoredCheckpoint['files'],
    journal: StoredCheckpoint['journal'],
  ): StoredCheckpoint {
    const { snapshotId: base } = this.snapshots.archive
    const format = base === null ? PLAIN_FORMAT : FORMAT
    return { format, rank: this.#options.rank, checkpoint, ...(base && { base }), files, journal }
  }

  async #storeCheckpoint(saved: StoredCheckpoint): Promise<void> {
    const { directory, onFull } = this.#options
    await retryWhenFull(() => writeCheckpointFile(directory, saved), onFull)
    this.#storedCheckpoint = saved
  }

  /**
   * Stores the ids of recent requests (the "window") if asked to. Also records how many groups each journal file has,
   * so that the next start notices a loss even at the end of the journal.
   */
  async #recordJournalEnd(storesWindow: boolean): Promise<void> {
    const { directory } = this.#options
    const { journal } = this.#storedCheckpoint
    const written = this.#journal.expectedSegments
    const earlierSegments = journal.filter(({ segment }) => segment < written[0]!.segment)
    const updated: StoredCheckpoint = { ...this.#storedCheckpoint, journal: [...earlierSegments, ...written] }
    try {
      if (storesWindow) updated.window = await storeWindow(directory, this.#window)
      await writeCheckpointFile(directory, updated)
    } catch (error) {
      // The previous `server.json` is still valid, so a full disk does not make the stop fail.
      if (!isFull(error as Error)) throw error
    }
  }
}

export type StoreOptions = WriterOptions &
  StateCacheOptions &
  CheckOptions & {
    rank: number
    others: RepairPeers
    changes: DamageTracker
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

/**
 * What a disk says about the cluster and its members, as in a report to ref, the process that decides on membership.
 */
type DiskReport = Pick<Report, 'cluster' | 'known' | 'recorded' | 'quorum' | 'fresh'>

/** What a server that cannot start until it is repaired tells the others. */
export type StartupState = DiskReport & {
  position: Position
  digest: string
  readable(log: string): Readable | null
}
