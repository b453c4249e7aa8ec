/**
 * The public files `<log>.jsonl`, such as `publications.jsonl`. They grow by whole lines. The checksums of their blocks
 * are kept in memory: every read is compared with them, and a checkpoint can state them without reading the files
 * again.
 */
import { closeSync, fdatasync, fstatSync, openSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { archivedOf, type Manifest } from '../../compaction/manifest.ts'
import { BlockSums, type Checksummed, type Sums } from '../../core/records/sums.ts'
import { slackMs } from '../../platform/base/own-slack.ts'
import { isFull } from '../../platform/disk/full.ts'
import { quote } from '../../protocol/errors.ts'
import { isLogName } from '../../protocol/names.ts'
import type { Query } from '../../protocol/service.ts'
import type { WriterOptions } from '../journal/writer.ts'
import { ArchiveIndex, type ReadableSegment } from './index/archive-index.ts'
import { type FileIndex, type IndexOptions, openIndex } from './index/file-index.ts'
import { type LastLines, lastLinesByLog } from './last-lines.ts'
import type { Readable } from './lines.ts'
import { MovedError, readAgainIfMoved } from './moved.ts'
import { type Page, queryLines } from './query.ts'
import { checkedFile, type FileState } from './sums.ts'
import { joinFiles, type WholeLog } from './whole.ts'

/** The lines that were written after the part which `after` covers. `room` is how many more bytes are kept. */
export type Recent = { after: Sums; lines: Buffer[]; room: number }

/** The lines before those of the live files: what readers need of archive/archive.ts. */
export type ArchivedSegments = { readonly manifest: Manifest | null; segments(log: string): readonly ReadableSegment[] }

type PublicFile = {
  descriptor: number
  /** The descriptor for appending; see foreign-writes.ts. It is closed with the file. */
  appender: number
  /** The length that the file has unless somebody else has changed it. */
  end: number
  /** Whether there is a sign that somebody else has changed the file. */
  isSuspect: boolean
  /** How many bytes at its beginning the start has left for the guard to check. */
  unread: number
  /** If somebody changes the file's length, the next lines land at a wrong place, so a repair takes them from here. */
  recent: Recent | null
  lastLines: LastLines | undefined
  /** Lines that are not completely in the file yet. `written` counts the bytes that are. */
  pending: { lines: Uint8Array; written: number }[]
  /** The checksums of the written part. */
  sums: BlockSums
  dirty: boolean
  index: FileIndex | undefined
  /** Aborted when a switch replaces this file. */
  leaving: AbortController
  /** Whether a switch has begun this file, and has not given it its name yet. */
  isMoving: boolean
  /** The number of reads under way, and whether the descriptor is closed after the last of them. */
  reads: number
  isGone: boolean
}

/** The path of a public file. @throws if `log` is not a valid name, since it could lead to another file */
export function publicPath(directory: string, log: string): string {
  if (!isLogName(log)) throw new Error(`not the name of a public file: ${quote(log)}`)
  return join(directory, `${log}.jsonl`)
}

const dataSync = promisify(fdatasync)
const RETRY_MS = 1000
/** How many bytes of a file's latest lines stay in memory between two looks of the guard. */
const RECENT_BYTES = 1 << 20
/** Reads and fsyncs that began before a repair get this long to end. */
const RETIRED_MS = 60_000

export type PublicFilesOptions = WriterOptions & IndexOptions

export class PublicFiles {
  readonly archive: ArchivedSegments
  /** Is told of the appended lines that reach their file at once. It must not keep their memory. */
  onWritten: ((log: string, offset: number, lines: Uint8Array) => void) | null = null
  readonly #options: PublicFilesOptions
  readonly #files = new Map<string, PublicFile>()
  /** The descriptors of files that a repair has replaced. */
  readonly #retired = new Set<number>()
  /** The files that a switch has replaced, until it has ended. */
  readonly #left: PublicFile[] = []
  readonly #followers = new Map<string, (lines: Uint8Array) => void>()
  readonly #archiveIndex: ArchiveIndex
  readonly #indexed = new WeakMap<readonly ReadableSegment[], Readable[]>()
  readonly #lastLines: Map<string, LastLines>
  /** The compaction of the snapshot that `indexArchive` has seen last. */
  #cut = 0
  #retry: NodeJS.Timeout | null = null
  #whenWritten: (() => void)[] = []

  constructor(options: PublicFilesOptions, archive: ArchivedSegments = { manifest: null, segments: () => [] }) {
    this.archive = archive
    this.#options = options
    this.#archiveIndex = new ArchiveIndex(options)
    this.#lastLines = lastLinesByLog(options.app.catalog)
  }

  /** Call this when the directory has been found whole, and in the tick in which the archive gets another snapshot. */
  indexArchive(): void {
    const logs = Object.keys(this.archive.manifest?.files ?? {})
    this.#archiveIndex.keep(logs.flatMap((log) => this.archive.segments(log)))
    this.#reviewLastLines()
  }

  /** No erased line stays in the rings. A manifest tells only of the erasures that its compaction has worked on. */
  #reviewLastLines(): void {
    const { manifest } = this.archive
    if (manifest === null) return
    const hasSkippedCuts = manifest.cut !== this.#cut + 1
    const mayHaveErased = hasSkippedCuts || manifest.erasures.length > 0 || manifest.erasedAt === manifest.cut
    this.#cut = manifest.cut
    for (const lines of this.#lastLines.values())
      if (mayHaveErased) lines.clear()
      else lines.noteGap()
  }

  /** Opens a file, or creates it. @param sums the checksums of its current content, if it has any */
  open(log: string, sums?: BlockSums, unread = 0): void {
    const descriptor = openSync(publicPath(this.#options.directory, log), 'a+')
    this.#begin(log, descriptor, sums)
    this.file(log).unread = unread
  }

  #begin(log: string, descriptor: number, sums: BlockSums | undefined): void {
    this.#files.set(log, {
      descriptor,
      appender: descriptor,
      end: sums === undefined ? 0 : fstatSync(descriptor).size,
      isSuspect: false,
      unread: 0,
      recent: null,
      lastLines: this.#lastLines.get(log),
      pending: [],
      sums: sums ?? new BlockSums(),
      dirty: true,
      index: undefined,
      leaving: new AbortController(),
      isMoving: false,
      reads: 0,
      isGone: false,
    })
    this.#files.get(log)!.index = openIndex(this.#options, log, () => this.find(log)!)
    if (sums === undefined) this.forgetLines(log)
  }

  /** The part of an open file that the guard works with. */
  file(
    log: string,
  ): Pick<PublicFile, 'appender' | 'isSuspect' | 'unread'> &
    Readonly<Pick<PublicFile, 'descriptor' | 'end' | 'leaving' | 'isMoving'>> {
    return this.#files.get(log)!
  }

  /** Whether a file ends in lines of an earlier run that the log engine has not come to yet. */
  hasUnconfirmed(log: string): boolean {
    const { end, sums, pending } = this.#files.get(log)!
    return end > sums.length + (pending[0]?.written ?? 0)
  }

  /** Drops the lines in memory, because they have landed where they belong, and begins to keep the next ones. */
  forgetLines(log: string): void {
    const file = this.#files.get(log)!
    file.recent = { after: file.sums.snapshot(), lines: [], room: RECENT_BYTES }
  }

  /** Keeps all further lines in memory, for a repair. The caller takes them out. */
  keepLines(log: string): Recent {
    const file = this.#files.get(log)!
    if (file.recent === null) this.forgetLines(log)
    return Object.assign(file.recent!, { room: Number.POSITIVE_INFINITY })
  }

  /** Whether a repair of a file is under way. */
  isMending(log: string): boolean {
    return this.#files.get(log)?.recent?.room === Number.POSITIVE_INFINITY
  }

  /** Goes on in another file, which holds all written lines durably. */
  continueIn(log: string, descriptor: number): void {
    const file = this.#files.get(log)!
    const old = file.descriptor
    if (file.appender !== old) closeSync(file.appender)
    this.#retired.add(old)
    setTimeout(() => this.#retired.delete(old) && closeSync(old), RETIRED_MS).unref()
    Object.assign(file, { descriptor, appender: descriptor, end: file.sums.length, isSuspect: false, unread: 0 })
    if (file.pending[0] !== undefined) file.pending[0].written = 0
    this.forgetLines(log)
  }

  /** For a switch: passes on the lines that `find` does not have yet, and all later ones. Null ends that. */
  follow(log: string, follower: ((lines: Uint8Array) => void) | null): void {
    if (follower === null) return void this.#followers.delete(log)
    this.#followers.set(log, follower)
    for (const { lines } of this.#files.get(log)?.pending ?? []) follower(lines)
  }

  /**
   * For a switch: goes on in a file that begins with a later line, and is not in its place yet.
   * @param pending the lines after those that `sums` covers
   */
  move(log: string, descriptor: number, sums: BlockSums, pending: PublicFile['pending']): void {
    const old = this.#files.get(log)
    if (old !== undefined) {
      old.leaving.abort()
      old.index?.discard()
      this.#left.push(old)
    }
    this.#begin(log, descriptor, sums)
    this.forgetLines(log)
    this.#write(Object.assign(this.#files.get(log)!, { pending, isMoving: true }))
    this.#tellWritten()
  }

  /** The moved files are in their places. The old ones are closed, and further reads of them throw a `MovedError`. */
  settle(): void {
    for (const file of this.#files.values()) file.isMoving = false
    for (const file of this.#left.splice(0)) {
      if (file.appender !== file.descriptor) closeSync(file.appender)
      file.isGone = true
      if (file.reads === 0) closeSync(file.descriptor)
    }
  }

  /** Takes lines of an earlier run that the file has already, unless a switch has replaced it since. */
  confirm(log: string, lines: Uint8Array): void {
    if (!this.#files.has(log) || !this.hasUnconfirmed(log)) return this.append(log, lines)
    this.#followers.get(log)?.(lines)
    this.#files.get(log)!.sums.update(lines)
    this.#lastLines.get(log)?.noteGap()
  }

  /** The length and checksums of what `find` has of each file. */
  stated(): Record<string, Checksummed> {
    return Object.fromEntries([...this.#files].map(([log, { sums }]) => [log, sums.encode()]))
  }

  /** Reports that the content of the disk is uncertain. */
  fail(error: Error): void {
    this.#options.onFailure(error)
  }

  /** Appends whole lines. The caller may use their memory again afterwards. */
  append(log: string, lines: Uint8Array): void {
    if (!this.#files.has(log)) this.open(log)
    const file = this.#files.get(log)!
    file.dirty = true
    if (this.#followers.size > 0) this.#followers.get(log)?.(lines)
    const next = { lines, written: 0 }
    if (file.pending.push(next) === 1) this.#write(file)
    if (file.pending.length > 0) next.lines = Buffer.from(lines)
    else this.onWritten?.(log, file.sums.length - lines.length, lines)
  }

  /** The names of all logs, sorted. */
  get logs(): string[] {
    return [...this.#files.keys()].sort()
  }

  /** Whether lines of a file are still waiting for disk space. */
  isBehind(log: string): boolean {
    return (this.#files.get(log)?.pending.length ?? 0) > 0
  }

  /** All files, up to their last written line. */
  readable(): Readable[] {
    return this.logs.map((log) => this.find(log)!)
  }

  /**
   * Reads a page of a log.
   * @param upTo the last position that the page may contain
   * @param open gives the log's lines, again after each switch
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
    const [live, declared] = [this.find(log), this.#options.app.catalog.of(log)]
    if (manifest === null || !Object.hasOwn(manifest.files, log)) return live && { ...live, declared }
    const segments = this.archive.segments(log)
    const indexed =
      this.#indexed.get(segments) ?? segments.map((file) => ({ ...file, index: this.#archiveIndex.of(file.segment) }))
    this.#indexed.set(segments, indexed)
    return joinFiles(log, declared, archivedOf(manifest, log), indexed, live)
  }

  /** A live file at its current length; null if it does not exist. Its reads may throw a `MovedError`. */
  find(log: string): Readable | null {
    const file = this.#files.get(log)
    if (file === undefined) return null
    const readable = checkedFile(file.sums, log, file.descriptor, () => {
      file.isSuspect = true
    })
    return {
      ...readable,
      read: (start, end, room) => counted(log, file, () => readable.read(start, end, room)),
      checksum: (end) => counted(log, file, () => readable.checksum!(end)),
      index: file.index,
      lastLines: file.lastLines,
    }
  }

  /** Resolves when the indexes have all lines, and have stored what they can. */
  async indexed(): Promise<void> {
    for (const { index } of this.#files.values()) await index?.complete()
    await this.#archiveIndex.complete()
  }

  /** The state of every file for a checkpoint, and the function that makes the files durable up to there. */
  mark(): { files: Record<string, FileState>; sync: () => Promise<void> } {
    const states = this.logs.map((log): [string, FileState] => {
      const { sums, pending } = this.#files.get(log)!
      return [log, sums.followedBy(pending.map(({ lines }) => lines)).encode()]
    })
    const dirty = [...this.#files.values()].filter((file) => file.dirty)
    for (const file of dirty) file.dirty = false
    const sync = async (): Promise<void> => {
      if (dirty.some((file) => file.pending.length > 0)) await this.#written()
      // On a starved machine, each round waits for the CPU anew. One of Node's four threads stays free for the journal.
      const atOnce = slackMs() > 0 ? 3 : 1
      for (let at = 0; at < dirty.length; at += atOnce)
        await Promise.all(dirty.slice(at, at + atOnce).map((file) => dataSync(file.descriptor)))
    }
    return { files: Object.fromEntries(states), sync }
  }

  close(): void {
    if (this.#retry !== null) clearTimeout(this.#retry)
    this.settle()
    this.#archiveIndex.close()
    for (const { index } of this.#files.values()) index?.close()
    const open = [...this.#files.values()].flatMap(({ descriptor, appender }) => [descriptor, appender])
    for (const descriptor of new Set([...open, ...this.#retired])) closeSync(descriptor)
    this.#retired.clear()
  }

  /** Resolves when all appended lines are in the files. */
  #written(): Promise<void> {
    return new Promise((resolve) => {
      this.#whenWritten.push(resolve)
      this.#tellWritten()
    })
  }

  #tellWritten(): void {
    if ([...this.#files.values()].some((file) => file.pending.length > 0)) return
    for (const resolve of this.#whenWritten.splice(0)) resolve()
  }

  #write(file: PublicFile): void {
    try {
      for (let next = file.pending[0]; next !== undefined; next = file.pending[0]) {
        const { lines } = next
        while (next.written < lines.length) {
          const count = writeSync(file.appender, lines, next.written)
          next.written += count
          file.end += count
        }
        remember(file, lines)
        file.lastLines?.add(lines)
        file.sums.update(lines)
        file.pending.shift()
        file.index?.appended(file.sums.length - lines.length, lines)
      }
    } catch (error) {
      if (!isFull(error as Error)) return this.#options.onFailure(error as Error)
      this.#options.onFull()
      this.#retry ??= setTimeout(() => this.#writeAgain(), RETRY_MS).unref()
    }
  }

  #writeAgain(): void {
    this.#retry = null
    for (const file of this.#files.values()) if (file.pending.length > 0) this.#write(file)
    this.#tellWritten()
  }
}

/** Keeps a file's descriptor open during a read. */
async function counted<T>(log: string, file: PublicFile, read: () => Promise<T>): Promise<T> {
  if (file.isGone) throw new MovedError(`${log}.jsonl was replaced by a cut`)
  file.reads++
  try {
    return await read()
  } catch (error) {
    // The old file may be a segment now, and shorter.
    throw file.isGone ? new MovedError(`${log}.jsonl was replaced by a cut`) : error
  } finally {
    if (--file.reads === 0 && file.isGone) closeSync(file.descriptor)
  }
}

function remember(file: PublicFile, lines: Uint8Array): void {
  if (file.recent === null) return
  file.recent.room -= lines.length
  if (file.recent.room < 0) file.recent = null
  else file.recent.lines.push(Buffer.from(lines))
}
