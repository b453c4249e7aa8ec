/** Reads the lines at given positions of a public file. Jobs are usually near its end, and near each other. */

import { NEWLINE, positionAt } from '../../core/records/lines.ts'
import { offsetAfter, type Readable } from '../../store/files/lines.ts'

/** Up to this distance, reading on is faster than searching, bytes. */
const NEAR_BYTES = 512 * 1024
const SPARE_BYTES = 4096

/**
 * @param positions in rising order
 * @param newest no line of the file has a higher position
 * @returns null for each position that the file does not have
 * @throws {DamageError} if the file is damaged there
 */
export type LineReader = (file: Readable, positions: readonly number[], newest: number) => Promise<(string | null)[]>

/** Whole lines, and the offset after them. */
type Piece = { bytes: Buffer; end: number }

export function createLineReader(): LineReader {
  /** How many bytes a position took in the last piece. */
  let density = 256
  const bytesFor = (positions: number): number => Math.ceil(1.25 * positions * density) + SPARE_BYTES

  /** A piece that begins at or before position `n`, and probably reaches to `last`. */
  const pieceFor = async (file: Readable, n: number, last: number, newest: number): Promise<Piece> => {
    const size = bytesFor(Math.min(last - n + 1, NEAR_BYTES / density))
    const back = bytesFor(newest - n + 1)
    if (back <= NEAR_BYTES) {
      const from = Math.max(0, file.length - back)
      const bytes = await file.read(from, file.length)
      const start = from === 0 ? 0 : bytes.indexOf(NEWLINE) + 1
      if (from === 0 || (start < bytes.length && positionAt(bytes, start) <= n))
        return { bytes: bytes.subarray(start), end: file.length }
    }
    return readFrom(file, await offsetAfter(file, n - 1), size)
  }

  return async (file, positions, newest) => {
    const lines: (string | null)[] = []
    while (lines.length < positions.length) {
      const { bytes, end } = await pieceFor(file, positions[lines.length]!, positions.at(-1)!, newest)
      let n = 0
      let start = 0
      while (start < bytes.length && lines.length < positions.length) {
        const next = bytes.indexOf(NEWLINE, start) + 1
        n = positionAt(bytes, start)
        while (positions[lines.length]! < n) lines.push(null)
        if (positions[lines.length] === n) lines.push(bytes.toString('utf8', start, next))
        start = next
      }
      if (start > 0) density = start / (n - positionAt(bytes, 0) + 1)
      if (end === file.length) while (lines.length < positions.length) lines.push(null)
    }
    return lines
  }
}

/** About `size` bytes from the beginning of a line on, but at least one line. */
async function readFrom(file: Readable, start: number, size: number): Promise<Piece> {
  for (let wanted = size; start < file.length; wanted *= 4) {
    const bytes = await file.read(start, start + wanted)
    const length = bytes.lastIndexOf(NEWLINE) + 1
    if (length > 0) return { bytes: bytes.subarray(0, length), end: start + length }
    if (start + wanted >= file.length) break
  }
  return { bytes: Buffer.alloc(0), end: file.length }
}
