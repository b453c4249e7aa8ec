/**
 * Finds lines by position in a buffer of whole log lines, by binary search and without parsing their JSON. Each line
 * begins with `{"n":<position>,` and the lines are sorted by that. The server uses this to get the lines of the jobs
 * that a worker takes.
 */
import { NEWLINE, positionAt } from '../../core/records/lines.ts'

/**
 * The offset of the first line at or after position `n`; the buffer's length if there is none.
 * @param from the offset of the line at which the search begins
 */
export function offsetFrom(lines: Buffer, n: number, from = 0): number {
  let low = from
  let high = lines.length
  // The first probe is at `from`, since the jobs that a worker takes together often follow each other.
  for (let start = from; low < high; start = lines.lastIndexOf(NEWLINE, ((low + high) >>> 1) - 1) + 1) {
    const found = positionAt(lines, start)
    if (found === n) return start
    if (found > n) high = start
    else low = lines.indexOf(NEWLINE, start) + 1 || high
  }
  return low
}

/**
 * Finds the line of each position, without copying it.
 * @param positions in rising order
 * @returns slices of `lines`; null for each position that is not among them
 */
export function pickLines(lines: Buffer, positions: readonly number[]): (Buffer | null)[] {
  let searchFrom = 0
  return positions.map((n) => {
    const start = offsetFrom(lines, n, searchFrom)
    const isPresent = start < lines.length && positionAt(lines, start) === n
    searchFrom = isPresent ? lines.indexOf(NEWLINE, start) + 1 : start
    return isPresent ? lines.subarray(start, searchFrom) : null
  })
}

/** Copies lines out of memory that will be used again. They share one new buffer. */
export function detached(lines: readonly (Buffer | null)[]): (Buffer | null)[] {
  const copy = Buffer.concat(lines.filter((line) => line !== null))
  let end = 0
  return lines.map((line) => {
    if (line === null) return null
    end += line.length
    return copy.subarray(end - line.length, end)
  })
}
