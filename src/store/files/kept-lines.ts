/** Reads the lines between two positions as bytes, without those that have expired or are erased. */

import { lastPosition, positionAt, SKIPPED, spans, textBeforePayload, textOf } from '../../core/records/lines.ts'
import { PIECES_LOG } from '../../protocol/large.ts'
import { channelIn } from '../../protocol/logs.ts'
import { floorsOf, NO_FLOORS } from './floors.ts'
import { readItem } from './item.ts'
import { chunkAfter, offsetAfter } from './lines.ts'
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

/** @throws {DamageError} if the bytes read are damaged */
export async function keptLines(file: WholeLog | null, after: number, to: number): Promise<KeptLines> {
  const archived = Math.min(to, file?.archived?.from ?? 0)
  const nothing = { bytes: Buffer.alloc(0), next: null, reached: archived }
  if (file === null) return nothing
  const [start, end] = [await offsetAfter(file, after), await offsetAfter(file, to)]
  if (start >= end) return nothing
  const chunk = await chunkAfter(file, { start, end }, CHUNK_BYTES)
  const last = lastPosition(chunk)
  const bytes = withoutRemoved(file, withoutContents(file.log, chunk))
  return start + chunk.length < end
    ? { bytes, next: last, reached: last }
    : { bytes, next: null, reached: Math.max(last, archived) }
}

/** H4: a piece does not show whether its message is erased or has expired. A skipped one has always expired. */
function withoutContents(log: string, chunk: Buffer): Buffer {
  if (log !== PIECES_LOG && log !== SKIPPED) return chunk
  const lines = Array.from(spans(chunk), ([start, end]) => {
    if (log === PIECES_LOG) return `${textBeforePayload(chunk, start, end - 1)}\n`
    const text = textOf(chunk, start, end)
    return SKIPPED_PIECE.test(text) ? '' : text
  })
  return Buffer.from(lines.join(''))
}

function withoutRemoved({ declared, archived, isErased }: WholeLog, chunk: Buffer): Buffer {
  const floors = floorsOf(archived)
  if (floors === NO_FLOORS && isErased === undefined) return chunk
  const kept: Buffer[] = []
  for (const [start, end] of spans(chunk)) {
    const n = positionAt(chunk, start)
    const item = readItem(chunk.toString('utf8', start, end), declared)
    if (n > floors.of(channelIn(declared, item)) && isErased?.(n, item) !== true) kept.push(chunk.subarray(start, end))
  }
  return Buffer.concat(kept)
}
