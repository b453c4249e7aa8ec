/**
 * Reads the lines at given positions of a log, as a worker's take needs them. The newest come from memory. For all
 * others, the index has the place and a checksum (index/extents.ts), so each takes one read of exactly its bytes, and
 * neighbours share a read. Only where the index is not built yet, the file is searched.
 */
import { crc32 } from 'node:zlib'
import { lastPosition } from '../../core/records/lines.ts'
import { BLOCK_BYTES } from '../../core/records/sums.ts'
import { type Extent, SHARED_BYTES } from './index/extents.ts'
import { chunkAfter, type ExactRead, type LineTable, NO_BYTES, offsetAfter, type Readable } from './lines.ts'
import { type FoundLines, pickLines } from './pick.ts'

/** Checking a read of this size blocks the event loop for less than a millisecond. */
const MAX_READ_BYTES = 512 * 1024
/** Reads that wait for a cold disk share Node's thread pool with the journal's fsyncs. */
const READS_AT_ONCE = 16

/**
 * @param positions in rising order, each once
 * @param removedUpTo up to this position, a compaction may have removed wanted lines that the memory still has
 * @returns null for each position that the file does not have. The lines may share their memory.
 * @throws {DamageError} if the file is damaged there
 */
export async function readLinesAt(
  file: Readable,
  positions: readonly number[],
  removedUpTo = 0,
): Promise<(Buffer | null)[]> {
  const { index, length } = file
  const found: FoundLines = file.lastLines?.lend(positions, true) ?? positions.map(() => undefined)
  const runs: Run[] = []
  let table: LineTable | null = null
  for (let at = 0; at < positions.length; at++) {
    const n = positions[at]!
    if (found[at] != null && n > removedUpTo) continue
    found[at] = undefined
    if (table === null || n > table.last) table = index?.cachedTableOf?.(n) ?? (await index?.tableOf?.(n)) ?? null
    const extent = table?.extents.find(n, table.start)
    if (extent === undefined || extent.start >= length) continue
    // The index also covers lines that were appended after the file's length was fixed.
    if (extent.end > length) Object.assign(extent, { end: length, sum: null })
    if (runs.at(-1)?.add(extent, at) !== true) runs.push(new Run(extent, at))
  }
  if (runs.length > 0) await readRuns(file, runs, (run, lines) => run.pick(lines, positions, found))
  if (found.includes(undefined)) await searchLines(file, positions, found)
  return found as (Buffer | null)[]
}

/** Adjacent extents, which are read together. They have the positions from the index `#from` up to `#to`. */
class Run implements ExactRead {
  readonly start: number
  end: number
  /** If an extent has no checksum, the run is read with its whole blocks. */
  hasSums: boolean
  into = NO_BYTES
  readonly #extents: Extent[]
  /** Their bytes in `into`, once those have been checked. */
  #checked: Buffer[] | null = null
  readonly #from: number
  #to: number

  constructor(extent: Extent, at: number) {
    this.start = extent.start
    this.end = extent.end
    this.hasSums = extent.sum !== null
    this.#extents = [extent]
    this.#from = this.#to = at
  }

  /** @returns false if the extent needs another run */
  add(extent: Extent, at: number): boolean {
    if (extent.end > this.end) {
      if (extent.start !== this.end || extent.end - this.start > MAX_READ_BYTES) return false
      this.end = extent.end
      this.hasSums &&= extent.sum !== null
      this.#extents.push(extent)
    }
    this.#to = at
    return true
  }

  isIntact(): boolean {
    const parts = this.#split(this.into)
    for (let index = 0; index < parts.length; index++)
      if (crc32(parts[index]!) !== this.#extents[index]!.sum) return false
    this.#checked = parts
    return true
  }

  /** @param lines all bytes of the run */
  pick(lines: Buffer, positions: readonly number[], found: FoundLines): void {
    const extents = this.#extents
    const parts = this.#checked ?? this.#split(lines)
    for (let at = this.#from, index = 0; at <= this.#to; at++) {
      if (found[at] !== undefined) continue
      const n = positions[at]!
      while (index + 1 < extents.length && extents[index + 1]!.first <= n) index++
      const bytes = parts[index]!
      if (bytes.length <= SHARED_BYTES) pickLines(bytes, positions, found, false, at)
      else if (extents[index]!.first === n) found[at] = bytes
      found[at] ??= null
    }
  }

  #split(lines: Buffer): Buffer[] {
    if (this.#extents.length === 1) return [lines]
    return this.#extents.map(({ start, end }) => lines.subarray(start - this.start, end - this.start))
  }
}

/** Reads the runs side by side. They share one buffer, because V8 spends more on a buffer than on its bytes. */
function readRuns(file: Readable, runs: readonly Run[], onLines: (run: Run, lines: Buffer) => void): Promise<void> {
  let freeBytes = 0
  for (let at = 0; at < runs.length; at++) if (runs[at]!.hasSums) freeBytes += runs[at]!.end - runs[at]!.start
  const memory = Buffer.allocUnsafe(freeBytes)
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  let begunCount = 0
  let endedCount = 0
  let isBeginning = false
  const begin = (run: Run): void => {
    if (run.hasSums) {
      const end = freeBytes
      freeBytes -= run.end - run.start
      run.into = memory.subarray(freeBytes, end)
    }
    file.readThen!(run.start, run.end, run.hasSums ? run : undefined, (error, lines) => {
      try {
        if (error !== null) throw error
        onLines(run, lines)
      } catch (failure) {
        begunCount = runs.length
        return reject(failure)
      }
      if (++endedCount === runs.length) resolve()
      else if (!isBeginning) beginNext()
    })
  }
  // A read from the page cache ends at once, and must not nest the next one.
  const beginNext = (): void => {
    isBeginning = true
    while (begunCount < runs.length && begunCount - endedCount < READS_AT_ONCE) begin(runs[begunCount++]!)
    isBeginning = false
  }
  beginNext()
  return promise
}

/** Finds the lines that are still unknown by binary searches. */
async function searchLines(file: Readable, positions: readonly number[], found: FoundLines): Promise<void> {
  for (let from = found.indexOf(undefined); from !== -1; from = found.indexOf(undefined, from)) {
    const start = await offsetAfter(file, positions[from]! - 1)
    const size = Math.min(MAX_READ_BYTES, BLOCK_BYTES * (positions.length - from))
    const lines = await chunkAfter(file, { start, end: file.length }, size)
    pickLines(lines, positions, found, true, from)
    const last = start + lines.length < file.length ? lastPosition(lines) : Number.POSITIVE_INFINITY
    for (let at = from; at < positions.length && positions[at]! <= last; at++) found[at] ??= null
  }
}
