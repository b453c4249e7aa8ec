/**
 * A ring buffer with the newest lines of a log, so that a worker that takes a job soon after it was added causes no
 * read of a file. It contains only whole lines, exactly as they were written, sorted by position. A line that it lacks
 * may still be in the files.
 *
 * The ring outlasts a compaction, which removes old lines from the files, so up to the compaction's position it may
 * contain lines that have expired. There, callers may ask only for the lines of unfinished jobs, which never expire. A
 * compaction that may have erased a line empties the ring.
 */
import { lastPosition, NEWLINE, positionAt } from '../../core/records/lines.ts'
import { fitMemory } from '../../platform/base/memory.ts'
import type { LogCatalog } from '../../protocol/logs.ts'
import { asBuffer } from '../../protocol/msgpack/values.ts'
import { type FoundLines, offsetFrom, pickLines } from './pick.ts'

const MESSAGES_BYTES = fitMemory(16 << 20)
const JOB_LINES_BYTES = 1 << 20
const EMPTY: Buffer = Buffer.alloc(0)

/** A ring for each log whose lines are asked for by position. */
export const lastLinesByLog = ({ publications, jobs }: LogCatalog): Map<string, LastLines> =>
  new Map([
    [publications, new LastLines(MESSAGES_BYTES)],
    [jobs.log, new LastLines(JOB_LINES_BYTES)],
  ])

export class LastLines {
  readonly #capacity: number
  #ring = EMPTY
  /** The lines from the beginning of the ring up to the place of the next write. */
  #newer = EMPTY
  /** The lines from before the last wrap-around that have not been overwritten yet. */
  #older = EMPTY
  #lastPosition = 0
  /** From this position on, every line of the log was added. */
  #gaplessFrom = Number.POSITIVE_INFINITY
  #isPaused = false

  constructor(capacity: number) {
    this.#capacity = capacity
  }

  /** Copies whole lines into the ring. It ignores positions that it has seen, which a compaction may write again. */
  add(written: Uint8Array): void {
    try {
      this.#copy(asBuffer(written))
    } catch {
      // An append must not fail because of this cache. A malformed line is reported when it is read from the file.
      this.clear()
    }
  }

  #copy(written: Buffer): void {
    const lines = written.subarray(offsetFrom(written, this.#lastPosition + 1))
    if (lines.length === 0) return
    if (this.#isPaused) {
      this.#lastPosition = lastPosition(lines)
      return
    }
    if (lines.length > this.#capacity) return this.clear()
    if (this.#ring === EMPTY) this.#ring = Buffer.allocUnsafeSlow(this.#capacity)
    // The lines do not fit before the ring's end, so writing wraps around. A line is never split.
    if (this.#newer.length + lines.length > this.#capacity) {
      this.#older = this.#newer
      this.#newer = EMPTY
    }
    const end = this.#newer.length + lines.length
    this.#dropOlderBefore(end)
    this.#ring.set(lines, this.#newer.length)
    this.#newer = this.#ring.subarray(0, end)
    this.#lastPosition = lastPosition(lines)
    this.#gaplessFrom = Math.min(this.#gaplessFrom, positionAt(lines, 0))
  }

  /** Call this when the log may have got or lost lines in another way than by `add`. */
  noteGap(): void {
    this.#gaplessFrom = Number.POSITIVE_INFINITY
  }

  /** A paused ring has no lines, and takes no memory. */
  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused
    if (isPaused) this.clear()
  }

  /** Like `clear`, and gives the memory back at once. An idle process might never collect it. */
  release(): void {
    if (this.#ring !== EMPTY) (this.#ring.buffer as ArrayBuffer).transfer(0)
    this.clear()
  }

  clear(): void {
    this.#ring = this.#newer = this.#older = EMPTY
    this.noteGap()
  }

  /**
   * @param positions in rising order
   * @returns each line, valid until the next `add` unless it is copied; null for each that the ring lacks
   */
  lend(positions: readonly number[], isCopied = false): (Buffer | null)[] {
    const found: FoundLines = new Array(positions.length)
    pickLines(this.#older, positions, found, isCopied)
    pickLines(this.#newer, positions, found, isCopied)
    for (let at = 0; at < found.length; at++) found[at] ??= null
    return found as (Buffer | null)[]
  }

  /** A copy of all lines after a position; null if some may be missing, or they have more than `maxBytes`. */
  after(n: number, maxBytes: number): Buffer | null {
    const parts = [this.#older, this.#newer].filter((part) => part.length > 0)
    if (n < this.#gaplessFrom || n < positionAt(parts[0]!, 0)) return null
    const wanted = parts.map((part) => part.subarray(offsetFrom(part, n + 1)))
    const bytes = wanted.reduce((sum, part) => sum + part.length, 0)
    return bytes > maxBytes ? null : Buffer.concat(wanted)
  }

  /** Drops the lines of `#older` that begin before an offset of the ring, because they are about to be overwritten. */
  #dropOlderBefore(offset: number): void {
    const older = this.#older
    const overwrittenBytes = offset - (older.byteOffset - this.#ring.byteOffset)
    if (older.length === 0 || overwrittenBytes <= 0) return
    this.#older =
      overwrittenBytes < older.length ? older.subarray(older.indexOf(NEWLINE, overwrittenBytes - 1) + 1) : EMPTY
  }
}
