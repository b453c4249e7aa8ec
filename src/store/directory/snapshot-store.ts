/**
 * Carries out the compaction scheduler's tasks on a server's directory, one at a time. A compaction removes expired and
 * erased lines, and its result is a snapshot: a manifest, a state file, and segments with the kept lines. Compactions
 * are numbered (`cut`). New lines are appended to each log's "live" file. A new snapshot is first "staged" in a private
 * folder, and the server then "switches" to it with one checkpoint.
 *
 * - build: `planBuild` describes the files for a thread, which stages the snapshot (archive/file-access.ts). If that
 *   thread is ended, `discard` cleans up.
 * - fetch: `fetch` stages the snapshot by downloading it from the other servers.
 * - switch: `prepare` does the slow part. Then a checkpoint calls `activate` in its first tick, and commits through the
 *   function that this returns.
 * - purge: `purge` deletes private files that may contain erased lines, after the caller has removed those lines from
 *   its own files and from memory.
 *
 * The checkpoints are made by store.ts, or with an external log by server/log-engine/directory.ts.
 */

import { existsSync, fstatSync, rmSync } from 'node:fs'
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { WINDOW_POSITIONS } from '../../core/writes/window.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { syncPath } from '../../platform/disk/atomic.ts'
import { isFull } from '../../platform/disk/full.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { readSpace } from '../../platform/disk/space.ts'
import type { LostBytes } from '../../protocol/losses.ts'
import type { Application, RefusedLine } from '../../protocol/service.ts'
import { CUTS_LOG } from '../../protocol/storage.ts'
import type { Archive, SnapshotId } from '../archive/archive.ts'
import { fetchSnapshot } from '../archive/fetch.ts'
import type { FileAccessPlan } from '../archive/file-access.ts'
import { archivePath, clearBuilt, clearStaging, purgeMarkerPath } from '../archive/paths.ts'
import { Switch, tidyArchive } from '../archive/switch.ts'
import { ARCHIVE, archivedOf, stateFileName } from '../compaction/manifest.ts'
import type { LocalSnapshot, SchedulerInputs } from '../compaction/scheduler.ts'
import { readStateFile, type SnapshotState } from '../compaction/state-file.ts'
import type { WrittenMessages } from '../compaction/summary.ts'
import type { PublicFiles } from '../files/files.ts'
import { openingFolder } from '../files/foreign-writes.ts'
import { indexFolder } from '../files/index/archive-index.ts'
import { offsetAfter, type Readable } from '../files/lines.ts'
import type { Remnant } from '../files/remnant.ts'
import type { BlockSupply } from '../files/source.ts'
import { isAside, linkAside } from './aside.ts'
import { readState } from './fold.ts'
import { type GrowthWatch, watchGrowth } from './growth.ts'
import { type SealSource, Seals } from './seals.ts'
import type { StateCache } from './state-cache.ts'

export type SnapshotStoreOptions = { app: Application; onFull(): void }

/**
 * Commits a switch that was activated. The caller must call it, or end the process.
 * @param write writes the checkpoint durably. That checkpoint must name the new snapshot as its `base`, and its `files`
 * must come from a `beginCheckpoint()` after `activate()`, and be fsynced.
 */
export type CommitSwitch = (write: () => Promise<void>) => Promise<void>

/**
 * Reads the snapshot's state file.
 * @returns null without a snapshot
 * @throws {DamageError} if it is damaged
 * @throws {StartError} if a newer version wrote it
 */
export async function readSnapshotState(app: Application, archive: Archive): Promise<SnapshotState | null> {
  const bytes = await archive.readStateFile()
  try {
    return bytes && readStateFile(app, bytes, WINDOW_POSITIONS)
  } catch (error) {
    const path = archivePath(archive.directory, stateFileName(archive.snapshotId!.cut))
    throw new StartError(`${path}: ${(error as Error).message}`)
  }
}

export class SnapshotStore {
  readonly archive: Archive
  readonly #options: SnapshotStoreOptions
  readonly #files: PublicFiles
  readonly #stateCache: StateCache
  readonly #closing = new AbortController()
  readonly #growth: GrowthWatch
  readonly #seals: Seals
  #prepared: Switch | null = null
  #needsPurge: boolean

  private constructor(options: SnapshotStoreOptions, archive: Archive, files: PublicFiles, stateCache: StateCache) {
    this.archive = archive
    this.#options = options
    this.#files = files
    this.#stateCache = stateCache
    this.#growth = watchGrowth(options.app.catalog, files, this.#closing.signal)
    this.#seals = new Seals(archive, files, this.#growth)
    this.#needsPurge = existsSync(purgeMarkerPath(archive.directory))
  }

  /** Deletes what an interrupted task has left. The directory must have been checked and found intact. */
  static async start(
    options: SnapshotStoreOptions,
    archive: Archive,
    files: PublicFiles,
    stateCache: StateCache,
  ): Promise<SnapshotStore> {
    await tidyArchive(archive)
    files.indexArchive()
    return new SnapshotStore(options, archive, files, stateCache)
  }

  /** The snapshot, whether a purge is due, and how many bytes the log files have gained since the snapshot. */
  get schedulerInputs(): Pick<SchedulerInputs, 'snapshot' | 'isUnclean' | 'grown' | 'exceedsLimit' | 'lacking'> {
    const { manifest, snapshotId: base } = this.archive
    // `head` is the part of a live file up to the compaction. `CUTS_LOG` has the events about compactions themselves.
    const grownIn = (log: string): number => this.#files.file(log).end - archivedOf(manifest, log).head.bytes
    const grown = this.#files.logs.reduce((sum, log) => sum + (log === CUTS_LOG ? 0 : grownIn(log)), 0)
    return {
      snapshot: manifest && { manifest, sha256: base!.sha256 },
      isUnclean: this.#needsPurge,
      grown,
      exceedsLimit: this.#growth.exceedsLimit,
      lacking: this.#remnants().map(([path, { ranges, since }]) => ({ path, ranges, since })),
    }
  }

  /** From now on, each compaction's event seals the live files (seals.ts). */
  followCompactions(source: SealSource): void {
    this.#seals.follow(source)
  }

  /** For the build of the compaction at a position: what is known of the messages. The plan must be the current one. */
  written({ live }: FileAccessPlan, position: number): WrittenMessages | null {
    const { publications } = this.#options.app.catalog
    const summaries = this.#growth.summariesUpTo(position)
    if (summaries.length === 0 || !Object.hasOwn(live, publications)) return null
    // A build that reads a damaged file fails, so the file is repaired before it becomes a segment.
    const isInDoubt = this.#files.file(publications).isSuspect || this.#files.isRepairing(publications)
    return isInDoubt ? null : { summaries, file: live[publications]! }
  }

  /** The damaged files of which it is known which bytes cannot be had. */
  #remnants(): [string, Remnant][] {
    return [...this.archive.remnants].filter(([, { ranges }]) => ranges.length > 0)
  }

  /** The bytes of the lines after a position, in all live files. @throws {DamageError} */
  async bytesAfter(position: number): Promise<number> {
    let bytes = 0
    for (const file of this.#files.logs.flatMap((log) => this.#files.find(log) ?? []))
      bytes += file.length - (await offsetAfter(file, position))
    return bytes
  }

  /** The bytes that are free on the disk now, including the reserve that ordinary writes may not use. */
  async free(): Promise<number> {
    return (await readSpace(this.archive.directory)).free
  }

  /** For other servers' downloads: a file `<log>.jsonl` by its log, or a file of `archive/` by its name. */
  readable(name: string): Readable | null {
    return this.#files.find(name) ?? this.archive.readable(name)
  }

  /** Whether `readable` lacks lines of a log that are waiting for disk space. */
  isBehind(log: string): boolean {
    return this.#files.isBehind(log)
  }

  /**
   * Describes the files as they are now for a survey, which computes what a compaction would remove. A switch meanwhile
   * makes the survey fail with a `DamagedFile`.
   * @throws while a switch is under way, or lines are waiting for disk space
   */
  planSurvey(): FileAccessPlan {
    const files = this.#files
    if (this.archive.isSwitching) throw new Error('the files are being switched to a new snapshot')
    if (files.logs.some((log) => files.isBehind(log))) throw new Error('lines are waiting for free space on the disk')
    return { directory: this.archive.directory, cut: null, previous: this.archive.manifest, live: files.checksums() }
  }

  /**
   * Deletes what an earlier build has staged, and describes the files for a build. They must contain the
   * compaction's own event.
   * @param lost the bytes that the compaction gives up
   * @throws as `planSurvey`
   */
  async planBuild(compaction: number, lost: readonly LostBytes[] = []): Promise<FileAccessPlan> {
    if (this.#seals.hasCopiesFor(compaction)) await clearBuilt(this.archive.directory, compaction)
    else await this.discard()
    const remnants = this.#remnants().map(([path, { copy, live }]) => {
      const resumed = live?.flush()
      // A build may skip the beginning of a block only if it gives that beginning up.
      const isGivenUp = lost.some((one) => one.path === path && one.ranges.at(-1)![1] >= (resumed?.offset ?? 0))
      return [path, { copy, resumed: isGivenUp ? resumed : undefined }]
    })
    const inodes = this.#files.logs.map((log) => [`${log}.jsonl`, fstatSync(this.#files.file(log).descriptor).ino])
    return {
      ...this.planSurvey(),
      cut: compaction,
      remnants: Object.fromEntries(remnants),
      inodes: Object.fromEntries(inodes),
    }
  }

  /** Marks a file, so that it is checked and repaired in the background. @param path from a `DamagedFile` error */
  suspect(path: string): void {
    const log = path.replace(/\.jsonl$/, '')
    if (path.startsWith(`${ARCHIVE}/`)) this.archive.suspects.add(path.slice(ARCHIVE.length + 1))
    else if (this.#files.logs.includes(log)) this.#files.file(log).isSuspect = true
  }

  /** Deletes what is staged, and gives up a switch that was prepared. */
  async discard(): Promise<void> {
    this.#abandonPreparedSwitch()
    this.#seals.abandonCopies()
    await clearStaging(this.archive.directory)
  }

  /**
   * Downloads and stages a snapshot that the cluster has agreed on. The downloaded bytes are kept for the next attempt,
   * also for a later compaction.
   * @returns null if nobody has some of the bytes now: ask again which snapshot is the newest
   * @throws if the disk is full. Then nothing stays staged.
   */
  async fetch(snapshot: SnapshotId, supply: BlockSupply): Promise<LocalSnapshot | null> {
    const live = (log: string) => this.#files.find(log)
    this.#seals.abandonCopies()
    const manifest = await this.#stage(snapshot, () => fetchSnapshot(this.archive, live, snapshot, supply))
    return manifest && { manifest, sha256: snapshot.sha256 }
  }

  /**
   * Does the slow part of a switch to an agreed snapshot that is staged. The server may go on appending meanwhile.
   * @throws if the disk is full, a live file is damaged, or the signal is aborted. The old snapshot stays.
   */
  async prepare(snapshot: SnapshotId, signal?: AbortSignal): Promise<void> {
    this.#prepared = await this.#stage(snapshot, () =>
      Switch.prepare(this.archive, this.#files, snapshot, this.#seals.takeCopiesFor(snapshot.cut), signal),
    )
    // A person may still be able to read the lost lines. The purge after an erasure deletes these files (K32).
    const { lost = [] } = this.#prepared.stored.manifest.loss ?? {}
    await linkAside(
      this.archive.directory,
      lost.map(({ path }) => path).filter((path) => this.archive.remnants.has(path)),
    )
  }

  /**
   * Goes over to the prepared snapshot: readers see its segments, and lines are appended to its live files. No other
   * checkpoint may be under way until the commit has ended, and this one must not begin a state cache. If the
   * server has not reached the snapshot's position, it must append nothing until it has gone on from `load()`.
   */
  activate(): CommitSwitch {
    const prepared = this.#prepared
    if (prepared === null) throw new Error('no switch is prepared')
    this.#prepared = null
    // The state cache, a copy of the services' state that speeds up a start, is tied to the files being replaced.
    const dropped = this.#stateCache.drop()
    prepared.activate()
    this.#seals.isStaging = false
    this.#stateCache.countFrom(prepared.stored.manifest)
    return async (write) => {
      await dropped
      await prepared.commit(write, this.#options.onFull)
      this.#needsPurge = existsSync(purgeMarkerPath(this.archive.directory))
    }
  }

  /** Reports a stored line that the services have refused to apply during a build, which runs in another thread. */
  reportRefused(line: RefusedLine): void {
    this.#options.app.onRefusedLine?.(line)
  }

  /**
   * Reads the new snapshot's checkpoint, id window and state, including that of the plug-ins. A server that is behind
   * the snapshot calls this after `activate`, and goes on from the result.
   */
  async load(): Promise<SnapshotState> {
    const { app } = this.#options
    const snapshotState = (await readSnapshotState(app, this.archive))!
    await readState(app, this.#files.readable(), { state: snapshotState.state, position: this.archive.position })
    return snapshotState
  }

  /**
   * Deletes the private files that may contain erased lines, and then `private/unclean`, which says that a purge is
   * due.
   */
  async purge(): Promise<void> {
    const { directory } = this.archive
    const privatePath = privateFolder(directory)
    await this.#stateCache.drop()
    // Deletes the damaged files that were set aside, and the `.mended` copies that repairs have left. The copy of a
    // running repair stays, because it belongs to a file of the new snapshot, which has no erased lines.
    const isInUse = (name: string): boolean => this.#files.isRepairing(name) || this.archive.readable(name) !== null
    const isStale = (name: string): boolean => name.endsWith('.mended') && !isInUse(name.slice(0, -'.mended'.length))
    for (const name of await readdir(privatePath))
      if (isAside(name) || isStale(name)) await rm(join(privatePath, name), { recursive: true, force: true })
    // A killed process may have left a hard link to an old live file in this folder.
    rmSync(openingFolder(directory), { recursive: true, force: true })
    for (const folder of [directory, privatePath, indexFolder(directory)].filter(existsSync)) await syncPath(folder)
    await rm(purgeMarkerPath(directory), { force: true })
    await syncPath(privatePath)
    this.#needsPurge = false
  }

  /** Call this before the files are closed. A task that is running must have ended. */
  close(): void {
    this.#closing.abort()
    this.#files.beforeAppend = null
    this.#seals.abandonCopies()
    this.#prepared?.abandon()
  }

  #abandonPreparedSwitch(): void {
    if (this.archive.isSwitching) throw new Error('a switch is under way')
    this.#prepared?.abandon()
    this.#prepared = null
    this.#seals.isStaging = false
  }

  /** Runs work that writes to a snapshot's staging folder. If the disk is full, nothing stays staged. */
  async #stage<T>({ cut: compaction }: SnapshotId, work: () => Promise<T>): Promise<T> {
    this.#abandonPreparedSwitch()
    // Staging the current snapshot again is unsafe: the next start would rename the staged live files into place.
    const ownCompaction = this.archive.snapshotId?.cut ?? 0
    if (compaction <= ownCompaction)
      throw new Error(`compaction ${compaction} is not after that of this server's snapshot, ${ownCompaction}`)
    this.#seals.isStaging = true
    try {
      return await work()
    } catch (error) {
      if (isFull(error as Error)) await this.discard()
      throw error
    }
  }
}
