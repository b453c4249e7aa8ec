/**
 * Finds lines by position in a buffer of whole log lines, by binary search and without parsing their JSON. Each line
 * begins with `{"n":<position>,` and the lines are sorted by that. The server uses this to get the lines of the jobs
 * that a worker takes.
 */
import { lastPosition, NEWLINE, positionAt } from '../../core/records/lines.ts'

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

/** What is known of some positions: each has its line, or null if there is none, or is still undefined. */
export type FoundLines = (Buffer | null | undefined)[]

/**
 * Fills in the undefined ones of `found`, from the index `from` on, as far as their positions are among some lines.
 * @param positions in rising order
 * @param isCopied whether the memory of `lines` will be used again, so that views of it will not do
 */
export function pickLines(
  lines: Buffer,
  positions: readonly number[],
  found: FoundLines,
  isCopied: boolean,
  from = 0,
): void {
  if (lines.length === 0) return
  const first = positionAt(lines, 0)
  const last = lastPosition(lines)
  for (let at = from, end = 0; at < positions.length && positions[at]! <= last; at++) {
    const n = positions[at]!
    if (n < first || found[at] !== undefined) continue
    const start = offsetFrom(lines, n, end)
    end = positionAt(lines, start) === n ? lines.indexOf(NEWLINE, start) + 1 : start
    const line = end === start ? null : isCopied ? Buffer.allocUnsafe(end - start) : lines.subarray(start, end)
    if (isCopied && line !== null) lines.copy(line, 0, start, end)
    found[at] = line
  }
}
