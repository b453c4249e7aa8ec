/**
 * Appends to and reads a server's public files `<log>.jsonl`, such as `publications.jsonl`, which contain the ordered
 * events, one line each. The checksums of their blocks are kept in memory, so every read is verified, and a checkpoint
 * can record them without reading the files. Lines that do not fit on a full disk wait in memory.
 *
 * Two things replace an open file. The guard (directory/guard.ts) repairs a file that another program has changed. And
 * after a compaction, the server "switches" to the new snapshot, in which older lines are in unchanging segments in
 * `archive/`, and the "live" file, to which lines are appended, begins at a later line.
 *
 * Terms used here:
 * - A file is "public" because its bytes are the same on all servers.
 * - `deferred` lines wait a moment for further ones. Whatever shows the content of the files writes them first.
 * - `pending` lines wait for disk space. `recent` lines are written, and a copy is kept in case a repair needs them.
 * - A switch has three steps. `follow` feeds new lines to the copy that will become the next live file, `switchFile`
 *   moves reads and appends to that "staged" copy, and `completeSwitch` closes the old file after the rename.
 * - An "external log" is etcd or RabbitMQ, if that orders the events. After a start it delivers the lines since the
 *   checkpoint again, and so "confirms" those that a file already has.
 */
import { closeSync, fdatasync, fstatSync, openSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { BlockSums, type Checksummed, type Sums } from '../../core/records/sums.ts'
import { slackMs } from '../../platform/base/own-slack.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { isFull } from '../../platform/disk/full.ts'
import { quote } from '../../protocol/errors.ts'
import { isLogName } from '../../protocol/names.ts'
import type { Query } from '../../protocol/service.ts'
import { archivedOf, type Manifest } from '../compaction/manifest.ts'
import type { WriterOptions } from '../journal/writer.ts'
import { DeferredLines } from './deferred.ts'
import { ArchiveIndex, type ReadableSegment } from './index/archive-index.ts'
import { type FileIndex, type IndexOptions, openIndex } from './index/file-index.ts'
import type { Tree } from './index/tree.ts'
import { type LastLines, lastLinesByLog } from './last-lines.ts'
import { NO_BYTES, type Readable, type ReadThen } from './lines.ts'
import { MovedError, readAgainIfMoved } from './moved.ts'
import { type Page, queryLines } from './query.ts'
import { checkedFile, type FileState } from './sums.ts'
import { joinFiles, type WholeLog } from './whole.ts'

/**
 * The latest lines of a file, kept in memory for a repair. They follow the bytes that `precedingSums` covers, and
 * `freeBytes` more may be added.
 */
export type RecentLines = { precedingSums: Sums; lines: Buffer[]; freeBytes: number }

/** The lines before those of the live files: what readers need of archive/archive.ts. */
export type ArchivedSegments = {
  /** The bytes of damaged files that no running server can supply. */
  readonly remnants?: ReadonlyMap<string, { ranges: readonly unknown[] }>
  readonly manifest: Manifest | null
  segments(log: string): readonly ReadableSegment[]
  readable(name: string): Readable | null
}

type PublicFile = {
  descriptor: number
  /** The descriptor for appending. The guard may set one whose writes do not trigger its watch (foreign-writes.ts). */
  appender: number
  /** The length that the file has unless somebody else has changed it. */
  end: number
  /** Whether there is a sign that somebody else has changed the file. */
  isSuspect: boolean
  /** How many bytes at its beginning were not checked at the start. The guard checks them. */
  uncheckedBytes: number
  /** If somebody changes the file's length, the next lines land at a wrong place, so a repair takes them from here. */
  recent: RecentLines | null
  /** A cache of the newest lines for readers; only some logs have one. */
  lastLines: LastLines | undefined
  /** Lines that are not completely in the file yet. `written` counts the bytes that are. */
  pending: { lines: Uint8Array; written: number }[]
  /** The checksums of the written part. */
  sums: BlockSums
  needsSync: boolean
  index: FileIndex | undefined
  /** Aborted when a switch replaces this file. */
  replacement: AbortController
  /** Whether the file is still in the staging folder of a switch, and has not been renamed into place. */
  isStaged: boolean
  /** The number of reads under way. The descriptor of a replaced file is closed after the last of them. */
  activeReads: number
  isReplaced: boolean
}

/** The path of a public file. @throws if `log` is not a valid name, since it could lead to another file */
export function publicPath(directory: string, log: string): string {
  if (!isLogName(log)) throw new Error(`not the name of a public file: ${quote(log)}`)
  return join(directory, `${log}.jsonl`)
}

const dataSync = promisify(fdatasync)
const RETRY_MS = 1000
const MAX_PARALLEL_SYNCS = 3
/** How many bytes of a file's latest lines stay in memory between two checks by the guard. */
const MAX_RECENT_BYTES = 1 << 20
/** Reads and fsyncs that began before a repair get this long to end. */
const RETIRED_CLOSE_MS = 60_000

export type PublicFilesOptions = WriterOptions & IndexOptions

export class PublicFiles {
  readonly archive: ArchivedSegments
  /** Called with appended lines that were written without delay. It must not keep a reference to their memory. */
  onWritten: ((log: string, offset: number, lines: Uint8Array) => void) | null = null
  /** Called before any lines are appended or confirmed. */
  beforeAppend: (() => void) | null = null
  readonly #options: PublicFilesOptions
  readonly #files = new Map<string, PublicFile>()
  /** The descriptors of files that a repair has replaced. */
  readonly #retiredDescriptors = new Set<number>()
  /** The files that a switch has replaced, until it has ended. */
  readonly #replacedFiles: PublicFile[] = []
  readonly #followers = new Map<string, (lines: Uint8Array) => void>()
  readonly #deferred = new DeferredLines((log, lines) => this.append(log, lines))
  readonly #archiveIndex: ArchiveIndex
  readonly #indexedSegments = new WeakMap<readonly ReadableSegment[], Readable[]>()
  readonly #lastLines: Map<string, LastLines>
  /** The number of the compaction whose snapshot `indexArchive` has seen last. */
  #lastCompaction = 0
  #retryTimer: NodeJS.Timeout | null = null
  #writeWaiters: (() => void)[] = []

  constructor(
    options: PublicFilesOptions,
    archive: ArchivedSegments = { manifest: null, segments: () => [], readable: () => null },
  ) {
    this.archive = archive
    this.#options = options
    this.#archiveIndex = new ArchiveIndex(options)
    this.#lastLines = lastLinesByLog(options.app.catalog)
  }

  /**
   * Updates the segments' indexes and the caches for the current snapshot. Call this after the start has checked the
   * directory, and in the tick in which the archive gets another snapshot.
   */
  indexArchive(): void {
    this.#deferred.write()
    const logs = Object.keys(this.archive.manifest?.files ?? {})
    this.#archiveIndex.setSegments(logs.flatMap((log) => this.archive.segments(log)))
    for (const { index } of this.#files.values()) index?.unseal(this.archive.manifest?.position ?? 0)
    this.#invalidateLastLines()
  }

  /**
   * Prepares a file's index for a switch after which the file begins after a position.
   * @param isOnly whether no switch will come for the earlier seals
   */
  sealIndex(log: string, position: number, isOnly: boolean): void {
    const { index } = this.#files.get(log)!
    if (isOnly) index?.unseal(position)
    index?.seal(position)
  }

  /**
   * Empties the caches of the newest lines if a compaction may have erased one of them. A manifest lists only the
   * erasures of its own compaction, so any compaction that this server has skipped may have erased lines.
   */
  #invalidateLastLines(): void {
    const { manifest } = this.archive
    if (manifest === null) return
    // `cut` is the number of the manifest's compaction, and `erasedAt` that of the last one that completed an erasure.
    const hasSkippedCompactions = manifest.cut !== this.#lastCompaction + 1
    const mayHaveErased = hasSkippedCompactions || manifest.erasures.length > 0 || manifest.erasedAt === manifest.cut
    this.#lastCompaction = manifest.cut
    for (const lines of this.#lastLines.values())
      if (mayHaveErased) lines.clear()
      else lines.noteGap()
  }

  /** Opens a file, or creates it. @param sums the checksums of its current content, if it has any */
  open(log: string, sums?: BlockSums, uncheckedBytes = 0): void {
    const descriptor = openSync(publicPath(this.#options.directory, log), 'a+')
    this.#register(log, descriptor, sums)
    this.file(log).uncheckedBytes = uncheckedBytes
  }

  #register(log: string, descriptor: number, sums: BlockSums | undefined, indexed?: Tree): void {
    this.#files.set(log, {
      descriptor,
      appender: descriptor,
      end: sums === undefined ? 0 : fstatSync(descriptor).size,
      isSuspect: false,
      uncheckedBytes: 0,
      recent: null,
      lastLines: this.#lastLines.get(log),
      pending: [],
      sums: sums ?? new BlockSums(),
      needsSync: true,
      index: undefined,
      replacement: new AbortController(),
      isStaged: false,
      activeReads: 0,
      isReplaced: false,
    })
    this.#files.get(log)!.index = openIndex(this.#options, log, () => this.find(log)!, indexed)
    if (sums === undefined) this.resetRecentLines(log)
  }

  /** The part of an open file that the guard works with. It describes what is written, without deferred lines. */
  file(
    log: string,
  ): Pick<PublicFile, 'appender' | 'isSuspect' | 'uncheckedBytes'> &
    Readonly<Pick<PublicFile, 'descriptor' | 'end' | 'replacement' | 'isStaged'>> {
    return this.#files.get(log)!
  }

  /** With an external log: whether a file ends in lines from before the start that the log has not confirmed yet. */
  hasUnconfirmed(log: string): boolean {
    const { end, sums, pending } = this.#files.get(log)!
    return end > sums.length + (pending[0]?.written ?? 0)
  }

  /** Drops the recent lines from memory, because they are safely in the file, and begins to keep the next ones. */
  resetRecentLines(log: string): void {
    const file = this.#files.get(log)!
    file.recent = { precedingSums: file.sums.snapshot(), lines: [], freeBytes: MAX_RECENT_BYTES }
  }

  /** Keeps all further lines in memory, without a limit, for a repair. The caller takes them out. */
  retainRecentLines(log: string): RecentLines {
    const file = this.#files.get(log)!
    if (file.recent === null) this.resetRecentLines(log)
    return Object.assign(file.recent!, { freeBytes: Number.POSITIVE_INFINITY })
  }

  /** Whether a repair of a file is under way. */
  isRepairing(log: string): boolean {
    return this.#files.get(log)?.recent?.freeBytes === Number.POSITIVE_INFINITY
  }

  /** Ends a repair: goes on in the repaired file, which must contain all written lines durably. */
  continueInRepairedFile(log: string, descriptor: number): void {
    const file = this.#files.get(log)!
    const old = file.descriptor
    if (file.appender !== old) closeSync(file.appender)
    this.#retiredDescriptors.add(old)
    setTimeout(() => this.#retiredDescriptors.delete(old) && closeSync(old), RETIRED_CLOSE_MS).unref()
    Object.assign(file, {
      descriptor,
      appender: descriptor,
      end: file.sums.length,
      isSuspect: false,
      uncheckedBytes: 0,
    })
    // The repaired file has only whole lines, so a partly written append begins again.
    if (file.pending[0] !== undefined) file.pending[0].written = 0
    this.resetRecentLines(log)
  }

  /**
   * For a switch: passes `follower` the lines that are not written yet, and all later ones. Null ends that. The caller
   * has copied the written lines, so the deferred ones must not be written before it follows.
   */
  follow(log: string, follower: ((lines: Uint8Array) => void) | null): void {
    if (follower === null) {
      this.#deferred.write()
      return void this.#followers.delete(log)
    }
    this.#followers.set(log, follower)
    for (const { lines } of this.#files.get(log)?.pending ?? []) follower(lines)
  }

  /**
   * For a switch: goes on in the staged file, which begins with a later line and has not been renamed into place.
   * `indexArchive` must follow in the same tick.
   * @param pending the lines after those that `sums` covers
   * @param from the position after which the staged file has all lines
   */
  switchFile(log: string, descriptor: number, sums: BlockSums, pending: PublicFile['pending'], from = 0): void {
    const old = this.#files.get(log)
    const [earlier, later] = old?.index?.splitAt(from) ?? []
    if (earlier !== undefined) this.#archiveIndex.offer(log, earlier)
    if (old !== undefined) {
      old.replacement.abort()
      this.#replacedFiles.push(old)
    }
    this.#register(log, descriptor, sums, later)
    this.resetRecentLines(log)
    this.#writePending(Object.assign(this.#files.get(log)!, { pending, isStaged: true }))
    this.#resolveIfAllWritten()
  }

  /** Call this when the staged files are in place. Further reads of the old ones throw a `MovedError`. */
  completeSwitch(): void {
    for (const file of this.#files.values()) file.isStaged = false
    for (const file of this.#replacedFiles.splice(0)) {
      if (file.appender !== file.descriptor) closeSync(file.appender)
      file.isReplaced = true
      if (file.activeReads === 0) closeSync(file.descriptor)
    }
  }

  /**
   * Accepts lines from an external log that the file has from before the start. If it lacks them, they are appended.
   */
  confirm(log: string, lines: Uint8Array): void {
    if (!this.#files.has(log) || !this.hasUnconfirmed(log)) return this.append(log, lines)
    this.beforeAppend?.()
    this.#followers.get(log)?.(lines)
    this.#files.get(log)!.sums.update(lines)
    this.#lastLines.get(log)?.noteGap()
  }

  /** The length and checksums of the written part of each live file. */
  checksums(): Record<string, Checksummed> {
    this.#deferred.write()
    return Object.fromEntries([...this.#files].map(([log, { sums }]) => [log, sums.encode()]))
  }

  /** The checksums of the written part of an open file. */
  sumsOf(log: string): Sums {
    return this.#files.get(log)!.sums.snapshot()
  }

  /** Reports that the content of the disk is uncertain. */
  fail(error: Error): void {
    this.#options.onFailure(error)
  }

  /** Appends whole lines. The caller may use their memory again afterwards. */
  append(log: string, lines: Uint8Array): void {
    this.#deferred.write()
    this.beforeAppend?.()
    if (!this.#files.has(log)) this.open(log)
    const file = this.#files.get(log)!
    file.needsSync = true
    if (this.#followers.size > 0) this.#followers.get(log)?.(lines)
    const next = { lines, written: 0 }
    if (file.pending.push(next) === 1) this.#writePending(file)
    // Lines that have to wait are copied, because the caller may reuse their memory.
    if (file.pending.length > 0) next.lines = Buffer.from(lines)
    else this.onWritten?.(log, file.sums.length - lines.length, lines)
  }

  /** Like `append`, but the lines may be deferred. */
  appendSoon(log: string, lines: Uint8Array): void {
    // The first lines of a log create its file at once, so `logs` lacks no name.
    if (!this.#files.has(log) || !this.#deferred.add(log, lines)) this.append(log, lines)
  }

  /** Appends the deferred lines now. */
  writeDeferred(): void {
    this.#deferred.write()
  }

  /** The names of all logs, sorted. */
  get logs(): string[] {
    return [...this.#files.keys()].sort()
  }

  /** Whether lines of a file are still waiting for disk space. */
  isBehind(log: string): boolean {
    this.#deferred.write()
    return (this.#files.get(log)?.pending.length ?? 0) > 0
  }

  /** All files, up to their last written line. */
  readable(): Readable[] {
    return this.logs.map((log) => this.find(log)!)
  }

  /**
   * Reads a page of a log.
   * @param upTo the last position that the page may contain
   * @param open looks up the log's files. It is called again if a switch interrupts the read.
   * @returns the page and the position up to which it is complete. While the disk is full, the file may lack lines;
   * then `stale` is true and the position is null.
   * @throws {DamageError} if the file is damaged there
   */
  async query(
    query: Query,
    upTo: number,
    open = (log: string) => this.whole(log),
  ): Promise<Page & { position: number | null; stale: boolean }> {
    const stale = this.isBehind(query.log)
    const page = await readAgainIfMoved(() => queryLines(open(query.log), query, upTo))
    return { ...page, position: stale ? null : upTo, stale }
  }

  /** A log's segments and its live file; null if it has never had a line. Its reads may throw a `MovedError`. */
  whole(log: string): WholeLog | null {
    const { manifest } = this.archive
    const live = this.find(log)
    const declared = this.#options.app.catalog.of(log)
    if (manifest === null || !Object.hasOwn(manifest.files, log)) return live && { ...live, declared }
    const segments = this.archive.segments(log)
    const indexed =
      this.#indexedSegments.get(segments) ??
      segments.map((file) => ({ ...file, index: this.#archiveIndex.of(file.segment) }))
    this.#indexedSegments.set(segments, indexed)
    return joinFiles(log, declared, archivedOf(manifest, log), indexed, live)
  }

  /** A live file at its current length; null if it does not exist. Its reads may throw a `MovedError`. */
  find(log: string): Readable | null {
    this.#deferred.write()
    const file = this.#files.get(log)
    if (file === undefined) return null
    const readable = checkedFile(file.sums, log, file.descriptor, (readThen) => whileOpen(log, file, readThen))
    readable.index = file.index
    readable.lastLines = file.lastLines
    return readable
  }

  /** Resolves when the indexes have all lines, and have stored what they can. */
  async indexed(): Promise<void> {
    this.#deferred.write()
    for (const { index } of this.#files.values()) await index?.complete()
    await this.#archiveIndex.complete()
  }

  /** The state of every file for a checkpoint, and the function that makes the files durable up to there. */
  beginCheckpoint(): { files: Record<string, FileState>; sync: () => Promise<void> } {
    this.#deferred.write()
    const states = this.logs.map((log): [string, FileState] => {
      const { sums, pending } = this.#files.get(log)!
      return [log, sums.followedBy(pending.map(({ lines }) => lines)).encode()]
    })
    const unsynced = [...this.#files.values()].filter((file) => file.needsSync)
    for (const file of unsynced) file.needsSync = false
    const sync = async (): Promise<void> => {
      if (unsynced.some((file) => file.pending.length > 0)) await this.#allWritten()
      // `slackMs()` is positive while the machine is short of CPU time. Each round then waits for the CPU anew, so
      // several files are fsynced in one round. One of Node's four threads stays free for the journal.
      const parallelSyncs = slackMs() > 0 ? MAX_PARALLEL_SYNCS : 1
      for (let first = 0; first < unsynced.length; first += parallelSyncs)
        await Promise.all(unsynced.slice(first, first + parallelSyncs).map((file) => dataSync(file.descriptor)))
    }
    return { files: Object.fromEntries(states), sync }
  }

  close(): void {
    this.#deferred.write()
    if (this.#retryTimer !== null) clearTimeout(this.#retryTimer)
    this.completeSwitch()
    this.#archiveIndex.close()
    for (const { index } of this.#files.values()) index?.close()
    const open = [...this.#files.values()].flatMap(({ descriptor, appender }) => [descriptor, appender])
    for (const descriptor of new Set([...open, ...this.#retiredDescriptors])) closeSync(descriptor)
    this.#retiredDescriptors.clear()
  }

  /** Resolves when all appended lines are in the files. */
  #allWritten(): Promise<void> {
    return new Promise((resolve) => {
      this.#writeWaiters.push(resolve)
      this.#resolveIfAllWritten()
    })
  }

  #resolveIfAllWritten(): void {
    if ([...this.#files.values()].some((file) => file.pending.length > 0)) return
    for (const resolve of this.#writeWaiters.splice(0)) resolve()
  }

  #writePending(file: PublicFile): void {
    try {
      for (let next = file.pending[0]; next !== undefined; next = file.pending[0]) {
        const { lines } = next
        while (next.written < lines.length) {
          const count = writeSync(file.appender, lines, next.written)
          next.written += count
          file.end += count
        }
        addRecentLines(file, lines)
        file.lastLines?.add(lines)
        file.sums.update(lines)
        file.pending.shift()
        file.index?.appended(file.sums.length - lines.length, lines)
      }
    } catch (error) {
      if (!isFull(error as Error)) return this.#options.onFailure(error as Error)
      this.#options.onFull()
      this.#retryTimer ??= setTimeout(() => this.#retryWrites(), RETRY_MS).unref()
    }
  }

  #retryWrites(): void {
    this.#retryTimer = null
    for (const file of this.#files.values()) if (file.pending.length > 0) this.#writePending(file)
    this.#resolveIfAllWritten()
  }
}

/** Keeps a file's descriptor open during each read, and notes damage. */
function whileOpen(log: string, file: PublicFile, readThen: ReadThen): ReadThen {
  const moved = (): MovedError => new MovedError(`${log}.jsonl was replaced by a compaction`)
  return (start, end, target, then) => {
    if (file.isReplaced) return then(moved(), NO_BYTES)
    file.activeReads++
    readThen(start, end, target, (error, bytes) => {
      if (--file.activeReads === 0 && file.isReplaced) closeSync(file.descriptor)
      if (error instanceof DamageError) file.isSuspect = true
      // The switch may have truncated the old file to make a segment of it, so the failure is no sign of damage.
      then(error !== null && file.isReplaced ? moved() : error, bytes)
    })
  }
}

function addRecentLines(file: PublicFile, lines: Uint8Array): void {
  if (file.recent === null) return
  file.recent.freeBytes -= lines.length
  if (file.recent.freeBytes < 0) file.recent = null
  else file.recent.lines.push(Buffer.from(lines))
}
