/**
 * Reads the lines at given positions of a public file. Jobs are usually near its end, and near each other. So the
 * newest lines come from memory, and so do those that were read together with the last ones.
 */

import { lastPosition, NEWLINE, positionAt } from '../../core/records/lines.ts'
import { groupAround, offsetAfter, type Readable } from '../../store/files/lines.ts'

/** Up to this distance, reading on is faster than searching, bytes. */
const NEAR_BYTES = 512 * 1024
const SPARE_BYTES = 4096
/** So much is read for a single job of a backlog. */
const LEAST_READ_BYTES = 32 * 1024

/**
 * @param positions in rising order
 * @param newest no line of the file has a higher position
 * @param snapshot that of the file. Lines that were read under another one may have been removed since.
 * @returns null for each position that the file does not have
 * @throws {DamageError} if the file is damaged there
 */
export type LineReader = (
  file: Readable,
  positions: readonly number[],
  newest: number,
  snapshot: object | null,
) => Promise<(Buffer | null)[]>

/** Whole lines, and whether they are the last ones of the file. */
type Piece = { bytes: Buffer; isLast: boolean }

const covers = (lines: Buffer | undefined, n: number): lines is Buffer =>
  lines !== undefined && lines.length > 0 && positionAt(lines, 0) <= n && n <= lastPosition(lines)

export function createLineReader(): LineReader {
  /** How many bytes a position took in the last piece. */
  let density = 256
  let kept: { bytes: Buffer; snapshot: object | null } | null = null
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

  const inMemory = (file: Readable, n: number, snapshot: object | null): Piece | null => {
    if (kept !== null && kept.snapshot !== snapshot) kept = null
    const bytes = [file.newest?.[groupAround(file, n)], kept?.bytes].find((lines) => covers(lines, n))
    return bytes === undefined ? null : { bytes, isLast: false }
  }

  return async (file, positions, newest, snapshot) => {
    const lines: (Buffer | null)[] = []
    while (lines.length < positions.length) {
      const wanted = positions[lines.length]!
      const isNear = (n: number): boolean => n - wanted <= NEAR_BYTES / density
      const found = inMemory(file, wanted, snapshot)
      const { bytes, isLast } = found ?? (await pieceFor(file, wanted, positions.findLast(isNear)!, newest))
      let n = 0
      let start = 0
      while (start < bytes.length && lines.length < positions.length) {
        const next = bytes.indexOf(NEWLINE, start) + 1
        n = positionAt(bytes, start)
        while (positions[lines.length]! < n) lines.push(null)
        if (positions[lines.length] === n) lines.push(bytes.subarray(start, next))
        start = next
      }
      if (isLast) while (lines.length < positions.length) lines.push(null)
      if (found !== null || start === 0) continue
      density = start / (n - positionAt(bytes, 0) + 1)
      kept = { bytes, snapshot }
    }
    return lines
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
