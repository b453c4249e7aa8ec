/**
 * Looks for evidence against the bits that `blocks.ts` has put right (N1). Other damage looks like one flipped bit to
 * one in 32,768 checksums. A correction that is refuted is withdrawn, and its block counts as wrong.
 */
import { NEWLINE, parseLine, spans } from '../../core/records/lines.ts'
import { BLOCK_BYTES } from '../../core/records/sums.ts'
import { type Data, parseJson } from '../../protocol/envelope.ts'
import type { Gap } from '../../protocol/losses.ts'
import { type CheckedFile, readCorrected } from './blocks.ts'
import { type JournalRemains, keyOf } from './journal.ts'
import { hasEvent } from './lines.ts'
import type { Part, Survey } from './survey.ts'

const SECTOR_BYTES = 512

/** @returns the positions of the lines for which nothing but a correction speaks */
export function checkCorrections({ parts, stateFile }: Survey, journal: JournalRemains): Gap[] {
  if (stateFile !== null) checkState(stateFile)
  return [...parts.values()].flat().flatMap((part) => [...part.corrected.keys()].flatMap(checkLines(part, journal)))
}

function withdraw(file: CheckedFile, at: number): void {
  file.corrected.delete(at)
  file.wrong.add(at)
}

const checkLines =
  (part: Part, { byKey }: JournalRemains) =>
  (at: number): Gap[] => {
    // The first and the last line continue in the adjacent blocks.
    const from = Math.max(0, at - BLOCK_BYTES)
    const bytes = readCorrected(part, from, Math.min(part.size, at + 2 * BLOCK_BYTES))
    const unproven: number[] = []
    for (const [start, end] of spans(bytes)) {
      const isInBlock = from + end > at && from + start < at + BLOCK_BYTES
      const line = isInBlock ? parseLine(bytes.toString('utf8', start, end), part.log) : null
      const copy = line && byKey.get(keyOf(line))
      if (line !== null && !copy) unproven.push(line.n)
      if (!copy || hasEvent(bytes.subarray(start, end), part.log, copy.bytes)) continue
      withdraw(part, at)
      return []
    }
    return unproven.length === 0 ? [] : [{ log: part.log, first: unproven[0]!, last: unproven.at(-1)! }]
  }

/** A disk loses whole sectors. The id window may have blank ones, but the state after it has none. */
function checkState(file: CheckedFile): void {
  if (file.corrected.size === 0) return
  const bytes = readCorrected(file, 0, file.size)
  const windowStart = bytes.indexOf(NEWLINE) + 1
  const head = parseJson(bytes.toString('utf8', 0, windowStart)) as Data | undefined
  const stateStart = windowStart + Number(head?.windowBytes)
  for (const [at, block] of [...file.corrected])
    for (let start = 0; start + SECTOR_BYTES <= block.length; start += SECTOR_BYTES) {
      const sector = block.subarray(start, start + SECTOR_BYTES)
      // The correction may have changed one of its bytes.
      const isBlank = [0, 0xff].some((blank) => sector.filter((byte) => byte !== blank).length <= 1)
      if (head === undefined || (isBlank && at + start + SECTOR_BYTES > stateStart)) withdraw(file, at)
    }
}
