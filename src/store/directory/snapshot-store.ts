/**
 * The scheduler's tasks on a server's directory, with either engine. Run one at a time.
 *
 * - `build`: `planBuild(cut)`, then `withFileAccess` in a thread (archive/file-access.ts); `discard()` if the thread
 *   was ended.
 * - `fetch`: `fetch(snapshot, supply)`.
 * - `switch`: `prepare(snapshot)`, then a checkpoint that calls `enter()` in its first tick, and commits through that.
 * - `purge`: `purge()`, after the engine has removed the erased lines from its own files and from memory.
 *
 * With the built-in engine, `Store` has this as `snapshots`. It calls `enter` for a checkpoint that `switches` and for
 * a snapshot installation, and `purge` at the end of a checkpoint that `purges`.
 * server/log-engine/directory.ts does the same for the log engine.
 */
import { existsSync, rmSync } from 'node:fs'
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { ARCHIVE, archivedOf, stateFileName } from '../../compaction/manifest.ts'
import type { LocalSnapshot, SchedulerInputs } from '../../compaction/scheduler.ts'
import { readStateFile, type SnapshotState } from '../../compaction/state-file.ts'
import { WINDOW_POSITIONS } from '../../core/writes/window.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { syncPath } from '../../platform/disk/atomic.ts'
import { isFull } from '../../platform/disk/full.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { readSpace } from '../../platform/disk/space.ts'
import type { Application, RefusedLine } from '../../protocol/service.ts'
import { CUTS_LOG } from '../../protocol/storage.ts'
import type { Archive, SnapshotId } from '../archive/archive.ts'
import { fetchSnapshot } from '../archive/fetch.ts'
import type { FileAccessPlan } from '../archive/file-access.ts'
import { archivePath, clearStaging, uncleanPath } from '../archive/paths.ts'
import { Switch, tidyArchive } from '../archive/switch.ts'
import type { PublicFiles } from '../files/files.ts'
import { openingFolder } from '../files/foreign-writes.ts'
import { indexFolder } from '../files/index/archive-index.ts'
import { offsetAfter, type Readable } from '../files/lines.ts'
import type { BlockSupply } from '../files/source.ts'
import { isAside } from './aside.ts'
import { readState } from './fold.ts'
import { watchGrowth } from './growth.ts'
import type { StateCache } from './state-cache.ts'

export type SnapshotStoreOptions = { app: Application; onFull(): void }

/**
 * Commits a switch that the files have entered. The engine must call it, or end the process.
 * @param write writes the checkpoint durably. Its `base` is the new snapshot, and its `files` are those of a `mark()`
 * after `enter()`, and fsynced.
 */
export type CommitSwitch = (write: () => Promise<void>) => Promise<void>

/**
 * Reads the snapshot's state file.
 * @returns null without a snapshot
 * @throws {DamageError} if it is damaged
 * @throws {StartError} if a newer version wrote it
 */
export async function readSnapshotState(app: Application, archive: Archive): Promise<SnapshotState | null> {
  const bytes = await archive.snapshot()
  try {
    return bytes && readStateFile(app, bytes, WINDOW_POSITIONS)
  } catch (error) {
    const path = archivePath(archive.directory, stateFileName(archive.base!.cut))
    throw new StartError(`${path}: ${(error as Error).message}`)
  }
}

export class SnapshotStore {
  readonly archive: Archive
  readonly #options: SnapshotStoreOptions
  readonly #files: PublicFiles
  readonly #stateCache: StateCache
  readonly #closing = new AbortController()
  readonly #exceedsLimit: ReturnType<typeof watchGrowth>
  #prepared: Switch | null = null
  #isUnclean: boolean

  private constructor(options: SnapshotStoreOptions, archive: Archive, files: PublicFiles, stateCache: StateCache) {
    this.archive = archive
    this.#options = options
    this.#files = files
    this.#stateCache = stateCache
    this.#exceedsLimit = watchGrowth(options.app.catalog, files, this.#closing.signal)
    this.#isUnclean = existsSync(uncleanPath(archive.directory))
  }

  /** Deletes what an interrupted task has left. The directory must have been found whole. */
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

  /** The snapshot, whether a purge is due, and how many bytes the live files have after the snapshot. */
  get schedulerInputs(): Pick<SchedulerInputs, 'snapshot' | 'isUnclean' | 'grown' | 'exceedsLimit'> {
    const { manifest, base } = this.archive
    const grownIn = (log: string): number => this.#files.file(log).end - archivedOf(manifest, log).head.bytes
    const grown = this.#files.logs.reduce((sum, log) => sum + (log === CUTS_LOG ? 0 : grownIn(log)), 0)
    return {
      snapshot: manifest && { manifest, sha256: base!.sha256 },
      isUnclean: this.#isUnclean,
      grown,
      exceedsLimit: this.#exceedsLimit,
    }
  }

  /** The bytes of the lines after a position, in all live files. @throws {DamageError} */
  async bytesAfter(position: number): Promise<number> {
    let bytes = 0
    for (const file of this.#files.logs.flatMap((log) => this.#files.find(log) ?? []))
      bytes += file.length - (await offsetAfter(file, position))
    return bytes
  }

  /** The bytes that are free on the disk now, with the reserve of a disk that counts as full. */
  async free(): Promise<number> {
    return (await readSpace(this.archive.directory)).free
  }

  /** For the service `file`: a live file by its log, or a file of `archive/` by its name. */
  readable(name: string): Readable | null {
    return this.#files.find(name) ?? this.archive.readable(name)
  }

  /** Whether `readable` lacks lines of a log that are waiting for room on the disk. */
  isBehind(log: string): boolean {
    return this.#files.isBehind(log)
  }

  /**
   * For a survey: the files as they are now. A switch meanwhile makes the survey fail with a `DamagedFile`.
   * @throws while a switch is under way, or lines are waiting for room
   */
  planSurvey(): FileAccessPlan {
    const files = this.#files
    if (this.archive.isSwitching) throw new Error('the files are being switched to a new base')
    if (files.logs.some((log) => files.isBehind(log))) throw new Error('lines are waiting for room on the disk')
    return { directory: this.archive.directory, cut: null, previous: this.archive.manifest, live: files.stated() }
  }

  /** Empties the staging folder for a build. The files must have the line of the compaction. @throws as `planSurvey` */
  async planBuild(cut: number): Promise<FileAccessPlan> {
    await this.discard()
    return { ...this.planSurvey(), cut }
  }

  /** Has a file checked, and repaired if it is damaged. @param path that of a `DamagedFile` */
  suspect(path: string): void {
    const log = path.replace(/\.jsonl$/, '')
    if (path.startsWith(`${ARCHIVE}/`)) this.archive.suspects.add(path.slice(ARCHIVE.length + 1))
    else if (this.#files.logs.includes(log)) this.#files.file(log).isSuspect = true
  }

  /** Deletes what is staged, and gives up a switch that was prepared. */
  async discard(): Promise<void> {
    this.#abandon()
    await clearStaging(this.archive.directory)
  }

  /**
   * Stages an agreed snapshot from the other servers. What it has got is kept for the next attempt, also for a later
   * compaction.
   * @returns null if nobody has some of the bytes now: ask again which snapshot is the newest
   * @throws if the disk is full. Then nothing stays staged.
   */
  async fetch(snapshot: SnapshotId, supply: BlockSupply): Promise<LocalSnapshot | null> {
    const live = (log: string) => this.#files.find(log)
    const manifest = await this.#stage(snapshot, () => fetchSnapshot(this.archive, live, snapshot, supply))
    return manifest && { manifest, sha256: snapshot.sha256 }
  }

  /**
   * Does the slow part of a switch to an agreed snapshot that is staged. The server may go on appending meanwhile.
   * @throws if the disk is full, a live file is damaged, or the signal is aborted. The old snapshot stays.
   */
  async prepare(snapshot: SnapshotId, signal?: AbortSignal): Promise<void> {
    this.#prepared = await this.#stage(snapshot, () => Switch.prepare(this.archive, this.#files, snapshot, signal))
  }

  /**
   * Goes over to the prepared snapshot: readers see its segments, and lines are appended to its live files. No other
   * checkpoint may be under way until the commit has ended, and this one must not begin a state cache. If the
   * server has not reached the snapshot's position, it must append nothing until it has gone on from `load()`.
   */
  enter(): CommitSwitch {
    const prepared = this.#prepared
    if (prepared === null) throw new Error('no switch is prepared')
    this.#prepared = null
    const dropped = this.#stateCache.drop()
    prepared.enter()
    this.#stateCache.countFrom(prepared.stored.manifest)
    return async (write) => {
      await dropped
      await prepared.commit(write, this.#options.onFull)
      this.#isUnclean = existsSync(uncleanPath(this.archive.directory))
    }
  }

  /** For a line that a build has refused in its own thread. */
  reportRefused(line: RefusedLine): void {
    this.#options.app.onRefusedLine?.(line)
  }

  /** For an installation, after `enter`: the snapshot's checkpoint, id window and state, with that of the plug-ins. */
  async load(): Promise<SnapshotState> {
    const { app } = this.#options
    const start = (await readSnapshotState(app, this.archive))!
    await readState(app, this.#files.readable(), { state: start.state, position: this.archive.position })
    return start
  }

  /** Deletes the private files that may hold erased lines, and then `private/unclean`. */
  async purge(): Promise<void> {
    const { directory } = this.archive
    const inside = privateFolder(directory)
    await this.#stateCache.drop()
    // A repair that is under way is that of a file without such lines.
    const isInUse = (name: string): boolean => this.#files.isMending(name) || this.archive.readable(name) !== null
    const isStale = (name: string): boolean => name.endsWith('.mended') && !isInUse(name.slice(0, -'.mended'.length))
    for (const name of await readdir(inside))
      if (isAside(name) || isStale(name)) await rm(join(inside, name), { recursive: true, force: true })
    rmSync(openingFolder(directory), { recursive: true, force: true })
    for (const folder of [directory, inside, indexFolder(directory)].filter(existsSync)) await syncPath(folder)
    await rm(uncleanPath(directory), { force: true })
    await syncPath(inside)
    this.#isUnclean = false
  }

  /** Call this before the files are closed. A task that is running must have ended. */
  close(): void {
    this.#closing.abort()
    this.#prepared?.abandon()
  }

  #abandon(): void {
    if (this.archive.isSwitching) throw new Error('a switch is under way')
    this.#prepared?.abandon()
    this.#prepared = null
  }

  /** Runs work that writes to a snapshot's staging folder. If the disk is full, nothing stays staged. */
  async #stage<T>({ cut }: SnapshotId, work: () => Promise<T>): Promise<T> {
    this.#abandon()
    // The staging folder of the server's own snapshot would count at the next start.
    const own = this.archive.base?.cut ?? 0
    if (cut <= own) throw new Error(`cut ${cut} is not after this server's base, cut ${own}`)
    try {
      return await work()
    } catch (error) {
      if (isFull(error as Error)) await this.discard()
      throw error
    }
  }
}
