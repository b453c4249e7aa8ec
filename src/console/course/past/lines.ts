/** Finds the last lines up to a position in all public files. */

import { spans, textOf } from '../../../core/records/lines.ts'
import type { PastLine } from '../../../protocol/console/past.ts'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { PIECES_LOG } from '../../../protocol/large.ts'
import { Payload } from '../../../protocol/payload/payload.ts'
import { showPayload } from '../../../protocol/payload/shown.ts'
import { describeTrack } from '../../../services/course/music/tracks.ts'
import { CATALOG } from '../../../services/logs.ts'
import { ROUTES_LOG } from '../../../services/queues/listeners/logs.ts'
import { readItem } from '../../../store/files/item.ts'
import type { ReadLines } from './source.ts'

const MAX_LINES = 12
const MAX_TEXT = 500
/** No other field is shown: the text of a direct message is in `messages.jsonl`, and may be in `skipped.jsonl`. */
const SHOWN = ['user', 'channel', 'src', 'dst', 'operation', 'name', 'track', 'skipped'] as const
const ALSO_SHOWN = new Map<string, readonly ('message' | 'payload' | 'meta' | 'op' | 'queue' | 'worker' | 'route')[]>([
  ['publications', ['message', 'payload', 'meta']],
  [ROUTES_LOG, ['op', 'route']],
  [PIECES_LOG, ['op']],
  ['queues', ['op', 'queue', 'worker']],
])

/** `isComplete` is false if the line at the position is missing, although nothing has removed it. */
export type LastLines = { lines: PastLine[]; isComplete: boolean; erased: number }

export async function lastLines(read: ReadLines, logs: readonly string[], position: number): Promise<LastLines> {
  const lines: PastLine[] = []
  let reached = 0
  let erased = Number.POSITIVE_INFINITY
  for (const log of logs)
    for (let after: number | null = Math.max(0, position - MAX_LINES); after !== null;) {
      const found = await read(log, after, position)
      for (const [start, end] of spans(found.bytes))
        lines.push(toLine(log, readItem(textOf(found.bytes, start, end), CATALOG.of(log))))
      reached = Math.max(reached, found.reached)
      erased = Math.min(erased, found.erased)
      after = found.next
    }
  return { lines: lines.sort((a, b) => a.n - b.n), isComplete: reached >= position, erased }
}

function toLine(log: string, item: Data): PastLine {
  const line: PastLine = {
    n: Number(item.n),
    log,
    time: Number(item.timestamp),
    clock: Number(item.clock),
    origin: String(item.origin),
  }
  const fields: Data = log === ROUTES_LOG ? { ...item, ...describeRoutes(item.routes) } : item
  for (const field of [...SHOWN, ...(ALSO_SHOWN.get(log) ?? [])]) {
    const value = fields[field]
    const text =
      value instanceof Payload
        ? showPayload({ payload: value, meta: item.meta })
        : field === 'meta'
          ? JSON.stringify(value)
          : value
    if (typeof text === 'string') line[field] = text.length > MAX_TEXT ? `${text.slice(0, MAX_TEXT)}…` : text
  }
  if (log === 'publications' && item.large !== undefined)
    Object.assign(line, { message: '', payload: showPayload(item) })
  if (line.track !== undefined) line.title = describeTrack(line.track).title ?? line.track
  return line
}

/** A listener sets one route in a line, or removes several. */
function describeRoutes(routes: unknown): Data {
  if (!Array.isArray(routes) || !routes.every(isMap)) return {}
  if (routes.every(({ value }) => value == null)) return { route: 'removed' }
  const { value } = routes[0]!
  if (routes.length > 1 || !isMap(value)) return {}
  return { route: value.kind, name: value.name, src: value.source, dst: value.destination }
}
