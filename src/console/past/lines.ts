/** Finds the last lines up to a position in all public files, by binary search. */
import type { Readable } from '../../platform/files/lines.ts'
import { queryLines } from '../../platform/files/query.ts'
import type { PastLine } from '../../protocol/console/past.ts'
import type { Data } from '../../protocol/envelope.ts'
import { Payload } from '../../protocol/payload/payload.ts'
import { describeTrack } from '../../services/music/tracks.ts'
import type { Files } from './fold.ts'

const MAX_LINES = 12
const MAX_TEXT = 500
const BLOCK_BYTES = 64 * 1024
/** No other field is shown: the text of a direct message is in `messages.jsonl`, and may be in `skipped.jsonl`. */
const SHOWN = ['user', 'channel', 'src', 'dst', 'operation', 'name', 'track', 'skipped'] as const
const ALSO_SHOWN = new Map<string, readonly ('message' | 'payload' | 'op' | 'queue' | 'worker')[]>([
  ['publications', ['message', 'payload']],
  ['queues', ['op', 'queue', 'worker']],
])

export async function lastLines(files: Files, position: number): Promise<PastLine[]> {
  const lines: PastLine[] = []
  for (const [log, file] of files) {
    const query = { log, anyOf: [{}], limit: MAX_LINES, before: null, after: null }
    const { items } = await queryLines(inBlocks(file), query, position)
    lines.push(...items.map((item) => toLine(log, item)))
  }
  return lines.filter(({ n }) => n > position - MAX_LINES).sort((a, b) => a.n - b.n)
}

function toLine(log: string, item: Data): PastLine {
  const line: PastLine = {
    n: Number(item.n),
    log,
    time: Number(item.timestamp),
    clock: Number(item.clock),
    origin: String(item.origin),
  }
  for (const field of [...SHOWN, ...(ALSO_SHOWN.get(log) ?? [])]) {
    const value = item[field]
    const text = value instanceof Payload ? value.text : value
    if (typeof text === 'string') line[field] = text.length > MAX_TEXT ? `${text.slice(0, MAX_TEXT)}…` : text
  }
  if (line.track !== undefined) line.title = describeTrack(line.track).title ?? line.track
  return line
}

/** A search makes many small reads close to each other. This reads a block around them once, to save round trips. */
function inBlocks(file: Readable): Readable {
  let block: { start: number; bytes: Buffer } = { start: 0, bytes: Buffer.alloc(0) }
  return {
    ...file,
    async read(start, end) {
      if (start < block.start || Math.min(end, file.length) > block.start + block.bytes.length) {
        const from = Math.max(0, start - BLOCK_BYTES / 2)
        block = { start: from, bytes: await file.read(from, end + BLOCK_BYTES / 2) }
      }
      return block.bytes.subarray(start - block.start, end - block.start)
    },
  }
}
