/**
 * The journal is a server's write-ahead log. It is a sequence of groups of records, each of which ends in a commit line
 * with a checksum, and is durable before the server acknowledges its content. It is stored in numbered files, the
 * journal segments, which are made from preallocated "free files" where possible (segments.ts). The first files are
 * short, so that an idle server needs little disk space, and later ones are longer.
 *
 * A reader takes an invalid group at the end for a write that a crash has torn, and an invalid group before a valid one
 * for damage. So that damage to the last acknowledged group is detected too, the journal appends an empty group after a
 * moment without writes, which the next real group overwrites.
 */
import { closeSync, fdatasyncSync, writeSync } from 'node:fs'
import { bytesOf, groupPieces, idleNote, makeGroup, nextNote, type Pieces } from '../../core/records/journal.ts'
import { syncPath, syncPathSync } from '../../platform/disk/atomic.ts'
import { isFull } from '../../platform/disk/full.ts'
import type { ExpectedSegment } from './segments.ts'
import { deleteFree, type JournalSegment, makeFree, makeSegment, releaseSegment, SEGMENT_BYTES } from './segments.ts'
import { createWriter, type Writer, type WriterOptions } from './writer.ts'

/** The maximum number of free files, made from old segments or prepared in advance. */
const MAX_FREE_FILES = 3
/** The length of the first files, bytes. */
const FIRST_FILE_BYTES = 256 << 10
/**
 * A new file's length is this multiple of the bytes that the process has written, rounded down to a power of two. For
 * example, after 1 MiB it is 4 MiB. So a longer file is ready before the shorter files are full.
 */
const GROWTH_FACTOR = 4
/** The time without writes after which an empty group is appended. */
const IDLE_MS = 100
/**
 * The unit in which a disk loses data, bytes. The empty group is padded so that its commit line does not share a sector
 * with the last group.
 */
const SECTOR_BYTES = 4096
/** Bytes reserved at the end of a segment for the note that closes it. */
const CLOSING_NOTE_BYTES = 128

export type JournalOptions = WriterOptions & {
  /** The folder of the journal's files. */
  directory: string
  /**
   * What a restart found: segments (needed until the first checkpoint), free files, and the number for the next
   * segment.
   */
  found: { used: number[]; free: number[]; next: number }
  /** The full length of a segment, a multiple of 4 KiB; 16 MiB by default. */
  segmentBytes?: number
}

export class Journal {
  readonly #options: JournalOptions
  readonly #segmentBytes: number
  #current: JournalSegment
  /** The numbers of all segments before the current one that have not been released. */
  #olderNumbers: number[]
  /** Those of the older segments that this process has written, by number. */
  readonly #olderOpenSegments = new Map<number, JournalSegment>()
  /** The numbers of the free files, oldest first. They are used in this order. */
  #freeFiles: number[]
  #lastFreeNumber: number
  #preparing: Promise<void> | null = null
  /** The bytes that this process has written to the journal. */
  #writtenBytes = 0
  /** The length of the last free file that this process has prepared. */
  #preparedBytes = FIRST_FILE_BYTES
  readonly #writer: Writer
  #idleTimer: NodeJS.Timeout | null = null
  /** Whether a group was written since the idle timer was set. */
  #hasRecentWrite = false
  /** Whether an empty group or a closing note follows the last group, so that damage to that group can be detected. */
  #isLastGroupProtected = true
  #isClosed = false
  #keepsFreeFiles = true
  /** How many fsyncs of the directory are under way. */
  #pendingDirectorySyncs = 0
  /** Whether a small group may be fsynced in the event loop. */
  mayBlock = true

  /** @throws any error from creating a file */
  constructor(options: JournalOptions) {
    this.#options = options
    this.#writer = createWriter(options, () => this.mayBlock)
    this.#segmentBytes = options.segmentBytes ?? SEGMENT_BYTES
    const { used, free, next } = options.found
    this.#olderNumbers = [...used]
    this.#freeFiles = [...free]
    this.#lastFreeNumber = Math.max(0, ...free)
    // Segments of earlier runs are never continued, because their ends may be torn.
    this.#current = makeSegment(options.directory, next, this.#freeFiles.shift())
    syncPathSync(options.directory)
    this.#prepareFreeFile()
  }

  /** The current segment, and the length of its file when it was made. */
  get segment(): { number: number; bytes: number } {
    return this.#current
  }

  /**
   * Appends a group of records.
   * @param done called when the group is durable, but not if this returns true
   * @returns whether the group is durable already
   */
  append(pieces: readonly Uint8Array[], done: () => void): boolean {
    // The first segment of a new directory has no prepared file. Fsyncing a file that grows takes several times as
    // long, so switch to a prepared file as soon as there is one.
    if (this.#current.bytes === 0 && this.#freeFiles.length > 0 && this.#pendingDirectorySyncs === 0)
      this.#beginNextSegment()
    let group = groupPieces(pieces, this.#current.commits + 1, this.#current.number)
    // A group never spans two segments. An empty segment takes a group of any size, and grows if it must.
    if (this.#current.end > 0 && this.#current.end + bytesOf(group) + CLOSING_NOTE_BYTES > this.#capacityBytes) {
      this.#beginNextSegment()
      group = groupPieces(pieces, 1, this.#current.number)
    }
    this.#isLastGroupProtected = false
    this.#noteWrite()
    const isDurable = this.#writeGroup(group, done)
    if (pieces.length > 0) this.#current.groups = this.#current.commits
    return isDurable
  }

  /** Begins a new segment with the records of older ones that are still needed. Resolves when they are durable. */
  rotate(carriedRecords: readonly Uint8Array[]): Promise<void> {
    this.#beginNextSegment()
    return new Promise((resolve) => {
      if (this.append(carriedRecords, resolve)) resolve()
    })
  }

  /**
   * Chooses whether free files are kept. Without them, every new segment begins empty, and every old one is deleted.
   */
  setKeepsFreeFiles(keeps: boolean): void {
    const keptBefore = this.#keepsFreeFiles
    this.#keepsFreeFiles = keeps
    if (keeps && !keptBefore) this.#prepareFreeFile()
    if (!keeps) for (const number of this.#freeFiles.splice(0)) deleteFree(this.#options.directory, number)
  }

  /** Releases all segments before a number. Nothing in them may be needed any more. */
  async releaseBefore(before: number): Promise<void> {
    const forgotten = this.#olderNumbers.filter((number) => number < before)
    this.#olderNumbers = this.#olderNumbers.filter((number) => number >= before)
    for (const number of forgotten) {
      const segment = this.#olderOpenSegments.get(number)
      this.#olderOpenSegments.delete(number)
      if (segment !== undefined) closeSync(segment.descriptor)
      const free = this.#keepsFreeFiles && this.#freeFiles.length < MAX_FREE_FILES ? ++this.#lastFreeNumber : null
      if (await releaseSegment(this.#options.directory, number, free, this.#newFileBytes)) this.#freeFiles.push(free!)
    }
    this.#prepareFreeFile()
  }

  /** What the next start must find of the segments that this process has written. Valid after `close`. */
  get expectedSegments(): ExpectedSegment[] {
    return [...this.#olderOpenSegments.values(), this.#current].map(({ number, groups, end, bytes }) => ({
      segment: number,
      groups,
      bytes: Math.max(bytes, end),
    }))
  }

  /** Waits for pending writes and closes the files. */
  async close(): Promise<void> {
    await this.#writer.written()
    this.#appendEmptyGroup()
    this.#isClosed = true
    if (this.#idleTimer !== null) clearTimeout(this.#idleTimer)
    await this.#writer.written()
    await this.#preparing
    for (const { descriptor } of [...this.#olderOpenSegments.values(), this.#current]) closeSync(descriptor)
  }

  /** How many bytes fit into the current segment. */
  get #capacityBytes(): number {
    return Math.min(this.#current.bytes || this.#segmentBytes, this.#segmentBytes)
  }

  /** The length of a new file. */
  get #newFileBytes(): number {
    const grown = 2 ** Math.floor(Math.log2(GROWTH_FACTOR * this.#writtenBytes))
    return Math.min(Math.max(FIRST_FILE_BYTES, grown), this.#segmentBytes)
  }

  /** Switches to a new segment, and closes the old one with a note that names the new one. */
  #beginNextSegment(): void {
    const old = this.#current
    const next = this.#makeSegment(old.number + 1)
    const note = nextNote({ segment: next.number, bytes: next.bytes })
    this.#writeGroup(groupPieces(note, old.commits + 1, old.number), () => {})
    this.#olderNumbers.push(old.number)
    this.#olderOpenSegments.set(old.number, old)
    this.#current = next
    this.#isLastGroupProtected = true
    this.#prepareFreeFile()
  }

  /** Creates a segment. The file's name is made durable before any later group is written. */
  #makeSegment(number: number): JournalSegment {
    const { directory } = this.#options
    // No crash may leave a segment without the one before it.
    if (this.#pendingDirectorySyncs > 0) syncPathSync(directory)
    const segment = makeSegment(directory, number, this.#freeFiles.shift())
    // On a slow disk, a thread fsyncs the directory, so that the event loop is not blocked.
    if (this.#writer.isSlow) {
      this.#pendingDirectorySyncs++
      this.#writer.waitFor(syncPath(directory).then(() => void this.#pendingDirectorySyncs--))
    } else syncPathSync(directory)
    return segment
  }

  /** Prepares a free file for the next segment, if there is none or a longer one is due. */
  #prepareFreeFile(): void {
    if (!this.#keepsFreeFiles) return
    const bytes = this.#newFileBytes
    if (this.#preparing !== null || this.#isClosed || (this.#freeFiles.length > 0 && bytes <= this.#preparedBytes))
      return
    // A free file only saves time, so none is made if the disk is short of space.
    if (this.#options.spare?.(bytes) === false) return
    const number = ++this.#lastFreeNumber
    this.#preparing = makeFree(this.#options.directory, number, bytes).then(
      () => {
        this.#preparing = null
        this.#preparedBytes = bytes
        this.#freeFiles.push(number)
        // The next start knows only the length with which a segment was made, and could miss a truncation beyond that
        // length. So if the segment has outgrown it, the idle timer is started, and moves on to the new file.
        if (this.#current.end > this.#current.bytes) this.#noteWrite()
      },
      (error: NodeJS.ErrnoException) => {
        this.#preparing = null
        if (isFull(error)) this.#options.onFull()
        else this.#options.onFailure(error)
      },
    )
  }

  #noteWrite(): void {
    this.#hasRecentWrite = true
    this.#armIdleTimer()
  }

  /** There is a single timer, however many groups are written, and none once the last group is protected. */
  #armIdleTimer(): void {
    this.#idleTimer ??= setTimeout(() => {
      this.#idleTimer = null
      if (this.#isClosed) return
      if (!this.#hasRecentWrite && this.#writer.isIdle) return this.#onIdle()
      this.#hasRecentWrite = false
      this.#armIdleTimer()
    }, IDLE_MS).unref()
  }

  /**
   * Protects the last group with an empty one, or switches to a new segment if this one was not prepared or is nearly
   * full.
   */
  #onIdle(): void {
    const { bytes, end } = this.#current
    const isShort = bytes === 0 || end + 2 * SECTOR_BYTES > this.#capacityBytes
    if (isShort && end > 0 && this.#freeFiles.length > 0) this.#beginNextSegment()
    else this.#appendEmptyGroup()
  }

  /** Appends an empty group, which the next group overwrites. */
  #appendEmptyGroup(): void {
    if (this.#isLastGroupProtected) return
    const { commits, number, end, descriptor } = this.#current
    const padding = Math.ceil(end / SECTOR_BYTES) * SECTOR_BYTES - end
    const bytes = makeGroup(idleNote(padding), commits + 1, number)
    try {
      for (let written = 0; written < bytes.length;) {
        written += writeSync(descriptor, bytes, written, bytes.length - written, end + written)
      }
      if (this.#writer.isSlow) this.#writer.put(descriptor, [], end, () => {})
      else fdatasyncSync(descriptor)
      this.#isLastGroupProtected = true
    } catch (error) {
      // On a full disk the last group stays unprotected. The next real group reports the problem.
      if (!isFull(error as Error)) this.#options.onFailure(error as Error)
    }
  }

  /** Writes a group at the end of the current segment. @returns whether it is durable already */
  #writeGroup(group: Pieces, done: () => void): boolean {
    const segment = this.#current
    const offset = segment.end
    segment.commits++
    segment.end += bytesOf(group)
    this.#writtenBytes += segment.end - offset
    return this.#writer.put(segment.descriptor, group, offset, done)
  }
}
