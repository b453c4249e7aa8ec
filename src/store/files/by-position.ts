/**
 * Reads single lines of a log file by their positions, while reading as few other bytes as possible. The lines of a
 * file are sorted by position. The index gives the "stretch" that contains a line: a range of about 64 KiB, with its
 * first and last position. `planRuns` interpolates the line's offset from these and groups nearby lines into runs, and
 * `readRun` reads the likely blocks of a run, and more if the estimate was wrong. Nothing is stored for this, so it
 * works for every indexed file, also just after a start.
 *
 * For example, if a stretch of 64 KiB has positions 100 to 199, position 160 is expected near 38 KiB. Files are read
 * and checksummed in blocks of 16 KiB, so the first read takes only the block around that offset.
 */
import { lastPosition, NEWLINE, positionAt } from '../../core/records/lines.ts'
import { BLOCK_BYTES } from '../../core/records/sums.ts'
import type { BufferPool } from './buffer-pool.ts'
import type { Range, Readable, Stretch } from './lines.ts'

/** Reading over a gap of this size costs less than another read. */
const MAX_GAP_BYTES = 2.5 * BLOCK_BYTES
const MAX_RUN_BYTES = 512 * 1024

/**
 * Positions that are read together. Their lines are certainly in the byte range `bounds`, and probably in `likely`. A
 * log may consist of several files laid end to end; `fileStart` is where the run's file, and so its first block,
 * begins.
 */
export type Run = { positions: number[]; bounds: Range; likely: Range; fileStart: number }

/**
 * Groups positions into runs.
 * @param positions in rising order. Those of which the index knows nothing are in no run.
 */
export async function planRuns(file: Readable, positions: readonly number[]): Promise<Run[]> {
  const runs: Run[] = []
  let stretch: Stretch | null = null
  for (const n of positions) {
    if (stretch === null || n > stretch.last) stretch = (await file.index?.stretchOf?.(n)) ?? null
    if (stretch === null || stretch.start >= file.length) continue
    const { fileStart } = stretch
    // The index also covers lines that were appended after `file.length` was fixed.
    const limit = Math.min(stretch.end, file.length)
    const start = Math.min(estimateOffset(stretch, n), limit - 1)
    const end = Math.min(estimateOffset(stretch, n + 1), limit)
    const run = runs.at(-1)
    const isNear = run?.fileStart === fileStart && start - run.likely.end <= MAX_GAP_BYTES
    if (isNear && end - run.likely.start <= MAX_RUN_BYTES) {
      run.positions.push(n)
      run.bounds.end = limit
      run.likely.end = end
    } else
      runs.push({ positions: [n], bounds: { start: stretch.start, end: limit }, likely: { start, end }, fileStart })
  }
  return runs
}

/** Where a line would begin if all positions of its stretch took the same number of bytes. */
const estimateOffset = ({ start, end, first, last }: Stretch, n: number): number =>
  start + Math.floor(((end - start) * (n - first)) / (last + 1 - first))

/**
 * Reads the blocks of a run, and widens the range until it contains all of the run's lines.
 * @param onLines gets consecutive whole lines, among them all that the file has of the run. They are valid only during
 * the call.
 * @throws {DamageError} if the file is damaged there
 */
export function readRun(
  file: Readable,
  run: Run,
  buffers: BufferPool,
  onLines: (lines: Buffer) => void,
): Promise<void> {
  const { positions, bounds, likely, fileStart } = run
  const blockStartOf = (offset: number): number => offset - ((offset - fileStart) % BLOCK_BYTES)
  const roundDown = (offset: number): number =>
    offset <= bounds.start ? bounds.start : Math.max(bounds.start, blockStartOf(offset))
  const roundUp = (offset: number): number => Math.min(bounds.end, blockStartOf(offset + BLOCK_BYTES - 1))
  const bufferStart = blockStartOf(bounds.start)
  return buffers.lend(bounds.end - bufferStart + 2 * BLOCK_BYTES, async (buffer) => {
    const fill = async (from: number, to: number): Promise<void> => {
      // A file on a disk reads whole blocks into the beginning of the given buffer, so they need not be copied.
      const bytes = await file.read(from, to, buffer.subarray(blockStartOf(from) - bufferStart))
      if (bytes.buffer !== buffer.buffer) buffer.set(bytes, from - bufferStart)
    }
    // If the estimate reaches only slightly into a block, that block is often not needed.
    const marginBytes = Math.min(BLOCK_BYTES / 8, (likely.end - likely.start) >> 1)
    let start = roundDown(likely.start + marginBytes)
    let end = roundUp(Math.max(start + 1, likely.end - marginBytes))
    await fill(start, end)
    for (let reads = 1; ; reads++) {
      const bytes = buffer.subarray(start - bufferStart, end - bufferStart)
      // `bounds` begins with a whole line. Anywhere else, the bytes up to the first newline may be part of a line.
      const firstWhole = start === bounds.start ? 0 : bytes.indexOf(NEWLINE) + 1
      const lines = bytes.subarray(firstWhole, bytes.lastIndexOf(NEWLINE) + 1)
      const lacksStart = start > bounds.start && (lines.length === 0 || positionAt(lines, 0) > positions[0]!)
      const lacksEnd = end < bounds.end && (lines.length === 0 || lastPosition(lines) < positions.at(-1)!)
      if (!lacksStart && !lacksEnd) return onLines(lines)
      // The steps grow, so that a long line takes few reads.
      const stepBytes = BLOCK_BYTES * 2 ** Math.max(0, reads - 2)
      const from = lacksStart ? roundDown(start - stepBytes) : start
      const to = lacksEnd ? roundUp(end + stepBytes) : end
      if (lacksStart) await fill(from, start)
      if (lacksEnd) await fill(end, to)
      start = from
      end = to
    }
  })
}
