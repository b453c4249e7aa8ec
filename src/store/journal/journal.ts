/**
 * The journal: a sequence of groups of records. Each group is durable before anybody is told of its content. One group
 * is written at a time. A small group is fsynced in the event loop, which takes 0.1 ms, less than handing it to a
 * thread and back. A large group is fsynced by a thread while the next one collects records. On a slow disk, all are.
 *
 * An invalid group at the end was torn by a crash; an invalid group before a valid one is damaged. So that damage to
 * the last acknowledged group can be detected too, the journal appends an empty group after a moment without writes.
 * The next real group overwrites it.
 *
 * The first files are short, so that an idle server needs little room. The more is written, the longer new files are.
 */
import { closeSync, fdatasyncSync, writeSync } from 'node:fs'
import { bytesOf, groupPieces, idleNote, makeGroup, nextNote, type Pieces } from '../../core/records/journal.ts'
import { syncPath, syncPathSync } from '../../platform/disk/atomic.ts'
import { isFull } from '../../platform/disk/full.ts'
import type { Claim } from './segments.ts'
import { deleteFree, type JournalSegment, makeFree, makeSegment, releaseSegment, SEGMENT_BYTES } from './segments.ts'
import { createWriter, type Writer, type WriterOptions } from './writer.ts'

/** The maximum number of free files, made from old segments or prepared in advance. */
const MAX_FREE = 3
/** The length of the first files, bytes. */
const FIRST_BYTES = 256 << 10
/**
 * A new file is up to this many times as long as all that this run has written. So it is ready before the shorter files
 * are full, and the full length is reached after a few MiB.
 */
const GROWTH = 4
/** The time without writes after which an empty group is appended. */
const IDLE_MS = 100
/**
 * The unit in which a disk loses data, bytes. The commit line of the empty group lies in another sector than the end of
 * the last group.
 */
const SECTOR_BYTES = 4096
/** Bytes reserved at the end of a segment for the note that closes it. */
const NOTE_BYTES = 128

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
  /** `#older` has the numbers of all older segments, `#open` those of them that this run wrote. */
  #older: number[]
  readonly #open = new Map<number, JournalSegment>()
  /** Oldest first, and used in this order. */
  #free: number[]
  #lastFree: number
  #preparing: Promise<void> | null = null
  /** The bytes that this run has written, and the length of the last file that it has prepared. */
  #written = 0
  #preparedBytes = FIRST_BYTES
  readonly #writer: Writer
  #idle: NodeJS.Timeout | null = null
  /** `#touched`: a group was written since the timer was set. `#marked`: an empty group protects the last one. */
  #touched = false
  #marked = true
  #closed = false
  #keepsFree = true
  /** How many fsyncs of the directory are under way. */
  #unsyncedNames = 0
  /** Whether a small group may be fsynced in the event loop. */
  mayBlock = true

  /** @throws any error from creating a file */
  constructor(options: JournalOptions) {
    this.#options = options
    this.#writer = createWriter(options, () => this.mayBlock)
    this.#segmentBytes = options.segmentBytes ?? SEGMENT_BYTES
    const { used, free, next } = options.found
    this.#older = [...used]
    this.#free = [...free]
    this.#lastFree = Math.max(0, ...free)
    // Segments of earlier runs are never continued, because their ends may be torn.
    this.#current = makeSegment(options.directory, next, this.#free.shift())
    syncPathSync(options.directory)
    this.#prepare()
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
    if (this.#current.bytes === 0 && this.#free.length > 0 && this.#unsyncedNames === 0) this.#next()
    let group = groupPieces(pieces, this.#current.commits + 1, this.#current.number)
    if (this.#current.end > 0 && this.#current.end + bytesOf(group) + NOTE_BYTES > this.#room) {
      this.#next()
      group = groupPieces(pieces, 1, this.#current.number)
    }
    this.#marked = false
    this.#watchIdle()
    const durable = this.#put(group, done)
    if (pieces.length > 0) this.#current.groups = this.#current.commits
    return durable
  }

  /** Begins a new segment with the records of older ones that are still needed. Resolves when they are durable. */
  rotate(carry: readonly Uint8Array[]): Promise<void> {
    this.#next()
    return new Promise((resolve) => {
      if (this.append(carry, resolve)) resolve()
    })
  }

  /** Without free files, every new segment begins empty, and every old one is deleted. */
  keepFree(keeps: boolean): void {
    const kept = this.#keepsFree
    this.#keepsFree = keeps
    if (keeps && !kept) this.#prepare()
    if (!keeps) for (const number of this.#free.splice(0)) deleteFree(this.#options.directory, number)
  }

  /** Releases all segments before a number. Nothing in them may be needed any more. */
  async forget(before: number): Promise<void> {
    const forgotten = this.#older.filter((number) => number < before)
    this.#older = this.#older.filter((number) => number >= before)
    for (const number of forgotten) {
      const segment = this.#open.get(number)
      this.#open.delete(number)
      if (segment !== undefined) closeSync(segment.descriptor)
      const free = this.#keepsFree && this.#free.length < MAX_FREE ? ++this.#lastFree : null
      if (await releaseSegment(this.#options.directory, number, free, this.#newBytes)) this.#free.push(free!)
    }
    this.#prepare()
  }

  /** What the next start must find of this run's segments. Valid after `close`. */
  get claims(): Claim[] {
    return [...this.#open.values(), this.#current].map(({ number, groups, end, bytes }) => ({
      segment: number,
      groups,
      bytes: Math.max(bytes, end),
    }))
  }

  /** Waits for pending writes and closes the files. */
  async close(): Promise<void> {
    await this.#writer.written()
    this.#mark()
    this.#closed = true
    if (this.#idle !== null) clearTimeout(this.#idle)
    await this.#writer.written()
    await this.#preparing
    for (const { descriptor } of [...this.#open.values(), this.#current]) closeSync(descriptor)
  }

  /** How many bytes fit into the current segment. */
  get #room(): number {
    return Math.min(this.#current.bytes || this.#segmentBytes, this.#segmentBytes)
  }

  /** The length of a new file. */
  get #newBytes(): number {
    const grown = 2 ** Math.floor(Math.log2(GROWTH * this.#written))
    return Math.min(Math.max(FIRST_BYTES, grown), this.#segmentBytes)
  }

  /** Switches to a new segment, and closes the old one with a note that names the new one. */
  #next(): void {
    const old = this.#current
    const next = this.#makeSegment(old.number + 1)
    const note = nextNote({ segment: next.number, bytes: next.bytes })
    this.#put(groupPieces(note, old.commits + 1, old.number), () => {})
    this.#older.push(old.number)
    this.#open.set(old.number, old)
    this.#current = next
    this.#marked = true
    this.#prepare()
  }

  /** The segment's name is durable before any later group is written. */
  #makeSegment(number: number): JournalSegment {
    const { directory } = this.#options
    // No crash may leave a segment without the one before it.
    if (this.#unsyncedNames > 0) syncPathSync(directory)
    const segment = makeSegment(directory, number, this.#free.shift())
    if (this.#writer.isSlow) {
      this.#unsyncedNames++
      this.#writer.waitFor(syncPath(directory).then(() => void this.#unsyncedNames--))
    } else syncPathSync(directory)
    return segment
  }

  /** Prepares a free file for the next segment, if there is none or a longer one is due. */
  #prepare(): void {
    if (!this.#keepsFree) return
    const bytes = this.#newBytes
    if (this.#preparing !== null || this.#closed || (this.#free.length > 0 && bytes <= this.#preparedBytes)) return
    if (this.#options.spare?.(bytes) === false) return
    const number = ++this.#lastFree
    this.#preparing = makeFree(this.#options.directory, number, bytes).then(
      () => {
        this.#preparing = null
        this.#preparedBytes = bytes
        this.#free.push(number)
        // If a file is cut beyond the length that it was made with, nothing reveals it. So the journal leaves a segment
        // that has grown soon, even if no further group comes.
        if (this.#current.end > this.#current.bytes) this.#watchIdle()
      },
      (error: NodeJS.ErrnoException) => {
        this.#preparing = null
        if (isFull(error)) this.#options.onFull()
        else this.#options.onFailure(error)
      },
    )
  }

  #watchIdle(): void {
    this.#touched = true
    this.#armIdle()
  }

  /** There is a single timer, however many groups are written, and none once the last group is protected. */
  #armIdle(): void {
    this.#idle ??= setTimeout(() => {
      this.#idle = null
      if (this.#closed) return
      if (!this.#touched && this.#writer.isIdle) return this.#settle()
      this.#touched = false
      this.#armIdle()
    }, IDLE_MS).unref()
  }

  /**
   * Protects the last group with an empty one, or switches to a new segment if this one was not prepared or is nearly
   * full.
   */
  #settle(): void {
    const { bytes, end } = this.#current
    const isShort = bytes === 0 || end + 2 * SECTOR_BYTES > this.#room
    if (isShort && end > 0 && this.#free.length > 0) this.#next()
    else this.#mark()
  }

  /** Appends an empty group, which the next group overwrites. */
  #mark(): void {
    if (this.#marked) return
    const { commits, number, end, descriptor } = this.#current
    const padding = Math.ceil(end / SECTOR_BYTES) * SECTOR_BYTES - end
    const bytes = makeGroup(idleNote(padding), commits + 1, number)
    try {
      for (let written = 0; written < bytes.length; ) {
        written += writeSync(descriptor, bytes, written, bytes.length - written, end + written)
      }
      if (this.#writer.isSlow) this.#writer.put(descriptor, [], end, () => {})
      else fdatasyncSync(descriptor)
      this.#marked = true
    } catch (error) {
      // On a full disk the last group stays unprotected. The next real group reports the problem.
      if (!isFull(error as Error)) this.#options.onFailure(error as Error)
    }
  }

  /** Writes a group at the end of the current segment. @returns whether it is durable already */
  #put(group: Pieces, done: () => void): boolean {
    const segment = this.#current
    const at = segment.end
    segment.commits++
    segment.end += bytesOf(group)
    this.#written += segment.end - at
    return this.#writer.put(segment.descriptor, group, at, done)
  }
}
