/**
 * The last lines of a log, in a ring of fixed size. Most jobs are taken soon, and then need no read of a file.
 *
 * - It has only whole lines, exactly as they were written, in rising order. A line that it lacks may be in the files.
 * - It outlasts a switch, so up to the snapshot's position it may have lines that have expired. Ask there only for
 *   those of open jobs, which never expire. A switch that may have erased a line empties it.
 */
import { lastPosition, NEWLINE, positionAt } from '../../core/records/lines.ts'
import { fitMemory } from '../../platform/base/memory.ts'
import type { LogCatalog } from '../../protocol/logs.ts'
import { asBuffer } from '../../protocol/msgpack/values.ts'
import { offsetFrom, pickLines } from './pick.ts'

const MESSAGES_BYTES = fitMemory(16 << 20)
const OUTCOMES_BYTES = 1 << 20
const NOTHING: Buffer = Buffer.alloc(0)

/** A ring for each log whose lines are asked for by position. */
export const lastLinesByLog = ({ publications, jobs }: LogCatalog): Map<string, LastLines> =>
  new Map([
    [publications, new LastLines(MESSAGES_BYTES)],
    [jobs.log, new LastLines(OUTCOMES_BYTES)],
  ])

export class LastLines {
  readonly #capacity: number
  #ring = NOTHING
  /** The lines at the beginning of the ring, and what they have left of those from the round before. */
  #newer = NOTHING
  #older = NOTHING
  #last = 0
  /** From this position on, every line of the log was added. */
  #gaplessFrom = Number.POSITIVE_INFINITY
  #isPaused = false

  constructor(capacity: number) {
    this.#capacity = capacity
  }

  /** Copies whole lines. It ignores those that it has had, which a switch writes again to the next file. */
  add(written: Uint8Array): void {
    try {
      this.#copy(asBuffer(written))
    } catch {
      // No write fails for the ring's sake. Whoever reads a line without a position from the file reports it.
      this.clear()
    }
  }

  #copy(all: Buffer): void {
    const lines = all.subarray(offsetFrom(all, this.#last + 1))
    if (lines.length === 0) return
    if (this.#isPaused) {
      this.#last = lastPosition(lines)
      return
    }
    if (lines.length > this.#capacity) return this.clear()
    if (this.#ring === NOTHING) this.#ring = Buffer.allocUnsafeSlow(this.#capacity)
    if (this.#newer.length + lines.length > this.#capacity) {
      this.#older = this.#newer
      this.#newer = NOTHING
    }
    const end = this.#newer.length + lines.length
    this.#dropOlderBefore(end)
    this.#ring.set(lines, this.#newer.length)
    this.#newer = this.#ring.subarray(0, end)
    this.#last = lastPosition(lines)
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

  clear(): void {
    this.#ring = this.#newer = this.#older = NOTHING
    this.noteGap()
  }

  /** @param positions in rising order  @returns bytes that are valid until the next `add`; null for each it lacks */
  lend(positions: readonly number[]): (Buffer | null)[] {
    const newer = pickLines(this.#newer, positions)
    if (newer[0] !== null) return newer
    return pickLines(this.#older, positions).map((line, index) => line ?? newer[index]!)
  }

  /** A copy of all lines after a position; null if some may be missing, or they have more than `mostBytes`. */
  after(n: number, mostBytes: number): Buffer | null {
    const parts = [this.#older, this.#newer].filter((part) => part.length > 0)
    if (n < this.#gaplessFrom || n < positionAt(parts[0]!, 0)) return null
    const wanted = parts.map((part) => part.subarray(offsetFrom(part, n + 1)))
    const bytes = wanted.reduce((sum, part) => sum + part.length, 0)
    return bytes > mostBytes ? null : Buffer.concat(wanted)
  }

  /** Gives up the lines of the round before that begin before an offset of the ring. */
  #dropOlderBefore(offset: number): void {
    const older = this.#older
    const lost = offset - (older.byteOffset - this.#ring.byteOffset)
    if (older.length === 0 || lost <= 0) return
    this.#older = lost < older.length ? older.subarray(older.indexOf(NEWLINE, lost - 1) + 1) : NOTHING
  }
}
