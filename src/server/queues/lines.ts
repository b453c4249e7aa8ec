/**
 * Reads the lines at given positions of a public file. The last lines come from memory, and so do those that were read
 * together with the ones before. For others the index names the blocks. Only where it cannot, the file is searched.
 */

import { lastPosition, NEWLINE, positionAt } from '../../core/records/lines.ts'
import { BufferPool } from '../../store/files/buffer-pool.ts'
import { planRuns, readRuns } from '../../store/files/by-position.ts'
import { NO_BYTES, offsetAfter, type Readable } from '../../store/files/lines.ts'
import { type FoundLines, offsetFrom, pickLines } from '../../store/files/pick.ts'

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
    const found: FoundLines = file.lastLines?.lend(positions, true) ?? []
    for (let at = 0; at < positions.length; at++)
      if (found[at] == null || positions[at]! <= removedUpTo) found[at] = undefined
    /** Whole lines have been read that would include the positions from the index `from` up to `last`. */
    const note = (bytes: Buffer, isCopied: boolean, from: number, last: number): void => {
      pickLines(bytes, positions, found, isCopied, from)
      for (let at = from; at < positions.length && positions[at]! <= last; at++) found[at] ??= null
    }

    // Before the first snapshot, the index stands for the live file: a switch replaces them together.
    const owner = snapshot ?? file.index ?? NO_SNAPSHOT
    const firstUnknown = found.indexOf(undefined)
    pickLines(rests.get(owner) ?? NO_BYTES, positions, found, false)
    isDense ||= found.indexOf(undefined) !== firstUnknown

    if (file.readThen !== undefined && found.includes(undefined)) {
      const runs = await planRuns(file, positions, found)
      if (isDense && runs.length === 1) runs[0]!.likely.end = runs[0]!.bounds.end
      if (runs.length > 0) isDense = false
      await readRuns(file, positions, runs, buffers, ({ from, to }, bytes) => {
        note(bytes, true, from, positions[to]!)
        if (runs.length === 1) rests.set(owner, Buffer.from(bytes.subarray(offsetFrom(bytes, positions[to]! + 1))))
      })
    }

    for (let from = found.indexOf(undefined); from !== -1; from = found.indexOf(undefined, from)) {
      const wanted = positions[from]!
      const isNear = (n: number, at: number): boolean => found[at] === undefined && n - wanted <= NEAR_BYTES / density
      const { bytes, isLast } = await pieceFor(file, wanted, positions.findLast(isNear)!, newest)
      note(bytes, false, from, isLast ? Number.POSITIVE_INFINITY : lastPosition(bytes))
      if (bytes.length === 0) continue
      density = bytes.length / (lastPosition(bytes) - positionAt(bytes, 0) + 1)
      rests.set(owner, bytes)
    }
    return found as (Buffer | null)[]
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
  return { bytes: NO_BYTES, isLast: true }
}
