/**
 * Reads the lines at given positions of a public file. The last lines come from memory, and so do those that were read
 * together with the ones before. For others the index names the blocks. Only where it cannot, the file is searched.
 */

import { lastPosition, NEWLINE, positionAt } from '../../core/records/lines.ts'
import { BufferPool } from '../../store/files/buffer-pool.ts'
import { planRuns, readRun } from '../../store/files/by-position.ts'
import { offsetAfter, type Readable } from '../../store/files/lines.ts'
import { detached, offsetFrom, pickLines } from '../../store/files/pick.ts'

/** Up to this distance, reading on is faster than searching, bytes. */
const NEAR_BYTES = 512 * 1024
const SPARE_BYTES = 4096
/** So much is read for a single job of a backlog. */
const LEAST_READ_BYTES = 32 * 1024
const NO_SNAPSHOT = {}

/**
 * @param positions in rising order, each once
 * @param newest no line of the file has a higher position
 * @param snapshot that of the file. Lines that were read under another one may have been removed since.
 * @param removedUpTo up to this position, a compaction may have removed wanted lines that the memory still has
 * @returns null for each position that the file does not have
 * @throws {DamageError} if the file is damaged there
 */
export type LineReader = (
  file: Readable,
  positions: readonly number[],
  newest: number,
  snapshot: object | null,
  removedUpTo?: number,
) => Promise<(Buffer | null)[]>

/** Whole lines, and whether they are the last ones of the file. */
type Piece = { bytes: Buffer; isLast: boolean }

export function createLineReader(): LineReader {
  /** How many bytes a position took in the last piece. */
  let density = 256
  /** The rest of the last read. It may have lines that a switch erases, so it goes with its snapshot. */
  const rests = new WeakMap<object, Buffer>()
  /** Whether the rest of the last read has served a job. Then the next read goes on to the end of its stretch. */
  let isDense = false
  const buffers = new BufferPool()
  const bytesFor = (positions: number): number => Math.ceil(1.25 * positions * density) + SPARE_BYTES

  /** A piece that begins at or before position `n`, and probably reaches to `last`. */
  const pieceFor = async (file: Readable, n: number, last: number, newest: number): Promise<Piece> => {
    const size = Math.max(LEAST_READ_BYTES, bytesFor(Math.min(last - n + 1, NEAR_BYTES / density)))
    const back = bytesFor(newest - n + 1)
    if (back <= NEAR_BYTES) {
      const from = Math.max(0, file.length - back)
      const bytes = await file.read(from, file.length)
      const start = from === 0 ? 0 : bytes.indexOf(NEWLINE) + 1
      if (from === 0 || (start < bytes.length && positionAt(bytes, start) <= n))
        return { bytes: bytes.subarray(start), isLast: true }
    }
    return readFrom(file, await offsetAfter(file, n - 1), size)
  }

  return async (file, positions, newest, snapshot, removedUpTo = 0) => {
    const lent = file.lastLines?.lend(positions) ?? []
    const recent = detached(positions.map((n, index) => (n > removedUpTo ? (lent[index] ?? null) : null)))
    if (!recent.includes(null)) return recent
    const known = new Map<number, Buffer | null>()
    const unknown = (): number[] => positions.filter((n, index) => recent[index] === null && !known.has(n))
    const note = (some: readonly number[], lines: readonly (Buffer | null)[]): void => {
      for (let index = 0; index < some.length; index++) known.set(some[index]!, lines[index]!)
    }
    const noteBetween = (bytes: Buffer, first: number, last: number): void => {
      const covered = unknown().filter((n) => n >= first && n <= last)
      note(covered, pickLines(bytes, covered))
    }

    // Before the first snapshot, the index stands for the live file: a switch replaces them together.
    const owner = snapshot ?? file.index ?? NO_SNAPSHOT
    const kept = rests.get(owner)
    if (kept?.length) noteBetween(kept, positionAt(kept, 0), lastPosition(kept))
    isDense ||= known.size > 0

    if (file.index !== undefined) {
      const runs = await planRuns(file, unknown())
      if (isDense && runs.length === 1) runs[0]!.likely.end = runs[0]!.bounds.end
      if (runs.length > 0) isDense = false
      const reads = runs.map((run) =>
        readRun(file, run, buffers, (bytes) => {
          note(run.positions, detached(pickLines(bytes, run.positions)))
          if (runs.length > 1) return
          rests.set(owner, Buffer.from(bytes.subarray(offsetFrom(bytes, run.positions.at(-1)! + 1))))
        }),
      )
      await Promise.all(reads)
    }

    for (let rest = unknown(); rest.length > 0; rest = unknown()) {
      const wanted = rest[0]!
      const isNear = (n: number): boolean => n - wanted <= NEAR_BYTES / density
      const { bytes, isLast } = await pieceFor(file, wanted, rest.findLast(isNear)!, newest)
      noteBetween(bytes, wanted, isLast ? Number.POSITIVE_INFINITY : lastPosition(bytes))
      if (bytes.length === 0) continue
      density = bytes.length / (lastPosition(bytes) - positionAt(bytes, 0) + 1)
      rests.set(owner, bytes)
    }
    return positions.map((n, index) => recent[index] ?? known.get(n)!)
  }
}

/** About `size` bytes from the beginning of a line on, but at least one line. */
async function readFrom(file: Readable, start: number, size: number): Promise<Piece> {
  for (let wanted = size; start < file.length; wanted *= 4) {
    const bytes = await file.read(start, start + wanted)
    const length = bytes.lastIndexOf(NEWLINE) + 1
    if (length > 0) return { bytes: bytes.subarray(0, length), isLast: start + length === file.length }
    if (start + wanted >= file.length) break
  }
  return { bytes: Buffer.alloc(0), isLast: true }
}
