/**
 * Reads a range of a log's stored lines as raw bytes, one chunk at a time, for tools that inspect a server. The range
 * is given by positions, which are the events' numbers in the total order. Lines that have expired under a retention
 * policy or were erased are left out, although the files may still contain them. So are the contents of pieces, the
 * lines in which a large value is stored.
 */

import { lastPosition, positionAt, SKIPPED, spans, textBeforePayload, textOf } from '../../core/records/lines.ts'
import { PIECES_LOG } from '../../protocol/large.ts'
import { channelIn } from '../../protocol/logs.ts'
import { readItem } from './item.ts'
import { chunkAfter, offsetAfter } from './lines.ts'
import { marksOfFile, NO_LOW_WATER_MARKS } from './low-water-marks.ts'
import type { WholeLog } from './whole.ts'

const CHUNK_BYTES = 256 * 1024
const SKIPPED_PIECE = new RegExp(`,"log":"${PIECES_LOG}","skipped":"\\w+"}\n$`)

export type KeptLines = {
  bytes: Buffer
  /** The value of `after` for the rest; null if there is none. */
  next: number | null
  /** Up to this position, a line that is not in `bytes` was removed, or belongs to another log. */
  reached: number
}

/** Reads the first chunk of the lines with positions in (after, to]. @throws {DamageError} if the bytes are damaged */
export async function keptLines(file: WholeLog | null, after: number, to: number): Promise<KeptLines> {
  // The live file begins after `archived.from`. No line will ever be added up to there, so that part is complete.
  const archivedUpTo = Math.min(to, file?.archived?.from ?? 0)
  const noLines = { bytes: Buffer.alloc(0), next: null, reached: archivedUpTo }
  if (file === null) return noLines
  const start = await offsetAfter(file, after)
  const end = await offsetAfter(file, to)
  if (start >= end) return noLines
  const chunk = await chunkAfter(file, { start, end }, CHUNK_BYTES)
  const last = lastPosition(chunk)
  const bytes = withoutRemoved(file, withoutPieceContents(file.log, chunk))
  return start + chunk.length < end
    ? { bytes, next: last, reached: last }
    : { bytes, next: null, reached: Math.max(last, archivedUpTo) }
}

/**
 * A piece does not say whether its message is erased or has expired, so no reader may get its payload (invariant H4 in
 * services/queues/uploads/README.md). A piece in `skipped.jsonl`, the log of events without effect, counts as expired,
 * and is left out completely.
 */
function withoutPieceContents(log: string, chunk: Buffer): Buffer {
  if (log !== PIECES_LOG && log !== SKIPPED) return chunk
  const lines = Array.from(spans(chunk), ([start, end]) => {
    if (log === PIECES_LOG) return `${textBeforePayload(chunk, start, end - 1)}\n`
    const text = textOf(chunk, start, end)
    return SKIPPED_PIECE.test(text) ? '' : text
  })
  return Buffer.from(lines.join(''))
}

function withoutRemoved(file: WholeLog, chunk: Buffer): Buffer {
  const { declared, isErased } = file
  const lowWaterMarks = marksOfFile(file)
  if (lowWaterMarks === NO_LOW_WATER_MARKS && isErased === undefined) return chunk
  const kept: Buffer[] = []
  for (const [start, end] of spans(chunk)) {
    const n = positionAt(chunk, start)
    const item = readItem(chunk.toString('utf8', start, end), declared)
    if (n > lowWaterMarks.of(channelIn(declared, item)) && isErased?.(n, item) !== true)
      kept.push(chunk.subarray(start, end))
  }
  return Buffer.concat(kept)
}
