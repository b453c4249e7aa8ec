/**
 * Reads single lines of a log file by their positions, while reading as few other bytes as possible. The lines of a
 * file are sorted by position. The index gives the "stretch" that contains a line: a range of about 64 KiB, with its
 * first and last position. `planRuns` interpolates the line's offset from these and groups nearby lines into runs, and
 * `readRuns` reads the likely blocks of each, and more if the estimate was wrong. Nothing is stored for this, so it
 * works for every indexed file, also just after a start.
 *
 * For example, if a stretch of 64 KiB has positions 100 to 199, position 160 is expected near 38 KiB. Files are read
 * and checksummed in blocks of 16 KiB, so the first read takes only the block around that offset.
 */
import { lastPosition, NEWLINE, positionAt } from '../../core/records/lines.ts'
import { BLOCK_BYTES } from '../../core/records/sums.ts'
import type { BufferPool } from './buffer-pool.ts'
import type { OnRead, Range, Readable, Stretch } from './lines.ts'

/** Reading over a gap of this size costs less than another read. */
const MAX_GAP_BYTES = 2.5 * BLOCK_BYTES
const MAX_RUN_BYTES = 512 * 1024

/**
 * Positions that are read together: those of the take from the index `from` up to `to`. Their lines are certainly in
 * the byte range `bounds`, and probably in `likely`. A log may consist of several files laid end to end; `fileStart` is
 * where the run's file, and so its first block, begins.
 */
export type Run = { from: number; to: number; bounds: Range; likely: Range; fileStart: number }

/**
 * Groups positions into runs.
 * @param positions in rising order. Those of which the index knows nothing begin and end no run.
 * @param found what is known of each position already; only the undefined ones are wanted
 */
export async function planRuns(
  { index, length }: Readable,
  positions: readonly number[],
  found: readonly unknown[],
): Promise<Run[]> {
  const runs: Run[] = []
  let stretch: Stretch | null = null
  for (let at = 0; at < positions.length; at++) {
    if (found[at] !== undefined) continue
    const n = positions[at]!
    if (stretch === null || n > stretch.last)
      stretch = index?.cachedStretchOf?.(n) ?? (await index?.stretchOf?.(n)) ?? null
    if (stretch === null || stretch.start >= length) continue
    const { fileStart, first } = stretch
    // The index also covers lines that were appended after the file's length was fixed.
    const limit = Math.min(stretch.end, length)
    const bytes = stretch.end - stretch.start
    const count = stretch.last + 1 - first
    const start = Math.min(stretch.start + Math.floor((bytes * (n - first)) / count), limit - 1)
    const end = Math.min(stretch.start + Math.floor((bytes * (n + 1 - first)) / count), limit)
    const run = runs.at(-1)
    const isNear = run?.fileStart === fileStart && start - run.likely.end <= MAX_GAP_BYTES
    if (isNear && end - run.likely.start <= MAX_RUN_BYTES) {
      run.to = at
      run.bounds.end = limit
      run.likely.end = end
    } else
      runs.push({ from: at, to: at, bounds: { start: stretch.start, end: limit }, likely: { start, end }, fileStart })
  }
  return runs
}

/**
 * Reads runs side by side.
 * @param file it must have `readThen`
 * @param onLines gets consecutive whole lines, among them all that the file has of the run. They are valid only during
 * the call.
 * @throws {DamageError} if the file is damaged there
 */
export function readRuns(
  file: Readable,
  positions: readonly number[],
  runs: readonly Run[],
  buffers: BufferPool,
  onLines: (run: Run, lines: Buffer) => void,
): Promise<void> {
  return new Promise((resolve, reject) => {
    let unfinished = runs.length
    if (unfinished === 0) resolve()
    const onEnd = (error: Error | null): void => {
      if (error !== null) reject(error)
      else if (--unfinished === 0) resolve()
    }
    const take: Take = { file, positions, buffers, onLines, onEnd }
    for (const run of runs) new RunReader(take, run).begin()
  })
}

type Take = {
  file: Readable
  positions: readonly number[]
  buffers: BufferPool
  onLines(run: Run, lines: Buffer): void
  onEnd(error: Error | null): void
}

/** Reads the blocks of a run, and widens the range until it contains all of the run's lines. */
class RunReader {
  readonly #take: Take
  readonly #run: Run
  /** The offset in the file at which the buffer begins. */
  readonly #bufferStart: number
  #buffer!: Buffer
  /** The range that is in the buffer after the read that is under way, and where that read begins. */
  #start: number
  #end: number
  #readStart = 0
  #reads = 0

  constructor(take: Take, run: Run) {
    const { bounds, likely } = run
    this.#take = take
    this.#run = run
    this.#bufferStart = bounds.start - ((bounds.start - run.fileStart) % BLOCK_BYTES)
    // If the estimate reaches only slightly into a block, that block is often not needed.
    const marginBytes = Math.min(BLOCK_BYTES / 8, (likely.end - likely.start) >> 1)
    this.#start = this.#roundDown(likely.start + marginBytes)
    this.#end = this.#roundUp(Math.max(this.#start + 1, likely.end - marginBytes))
  }

  begin(): void {
    this.#take.buffers.lend(this.#run.bounds.end - this.#bufferStart + 2 * BLOCK_BYTES, (buffer) => {
      this.#buffer = buffer
      this.#read(this.#start, this.#end)
    })
  }

  #roundDown(offset: number): number {
    return Math.max(this.#run.bounds.start, offset - ((offset - this.#bufferStart) % BLOCK_BYTES))
  }

  #roundUp(offset: number): number {
    const blocks = Math.ceil((offset - this.#bufferStart) / BLOCK_BYTES)
    return Math.min(this.#run.bounds.end, this.#bufferStart + blocks * BLOCK_BYTES)
  }

  #read(from: number, to: number): void {
    this.#start = Math.min(this.#start, from)
    this.#end = Math.max(this.#end, to)
    this.#readStart = from - this.#bufferStart
    this.#reads++
    // A file on a disk reads whole blocks into the beginning of the given buffer, so they need not be copied.
    const blocks = this.#buffer.subarray(this.#readStart - (this.#readStart % BLOCK_BYTES))
    this.#take.file.readThen!(from, to, blocks, this.#onRead)
  }

  readonly #onRead: OnRead = (error, bytes) => {
    let failure = error
    try {
      if (error === null && !this.#use(bytes)) return
    } catch (thrown) {
      failure = thrown as Error
    }
    this.#take.buffers.giveBack(this.#buffer)
    this.#take.onEnd(failure)
  }

  /** @returns false if it has begun another read */
  #use(read: Buffer): boolean {
    const { positions, onLines } = this.#take
    const { bounds, from, to } = this.#run
    const start = this.#start
    const end = this.#end
    if (read.buffer !== this.#buffer.buffer) this.#buffer.set(read, this.#readStart)
    const bytes = this.#reads === 1 ? read : this.#buffer.subarray(start - this.#bufferStart, end - this.#bufferStart)
    // `bounds` begins with a whole line. Anywhere else, the bytes up to the first newline may be part of a line.
    const firstWhole = start === bounds.start ? 0 : bytes.indexOf(NEWLINE) + 1
    const lines = bytes.subarray(firstWhole, bytes.lastIndexOf(NEWLINE) + 1)
    const lacksStart = start > bounds.start && (lines.length === 0 || positionAt(lines, 0) > positions[from]!)
    const lacksEnd = end < bounds.end && (lines.length === 0 || lastPosition(lines) < positions[to]!)
    // The steps grow, so that a long line takes few reads.
    const stepBytes = BLOCK_BYTES * 2 ** Math.max(0, this.#reads - 2)
    if (lacksStart && !(lacksEnd && this.#reads % 2 === 0)) this.#read(this.#roundDown(start - stepBytes), start)
    else if (lacksEnd) this.#read(end, this.#roundUp(end + stepBytes))
    else onLines(this.#run, lines)
    return !lacksStart && !lacksEnd
  }
}
