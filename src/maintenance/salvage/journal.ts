/**
 * Reads the events of every journal group that matches its checksum, wherever it lies. Files that wait to be used
 * again still have the groups of their last use, so they are read too.
 */
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { correctBit } from '../../core/records/correct.ts'
import { type JournalRecord, makeGroup, readSegment } from '../../core/records/journal.ts'
import { NEWLINE, type ParsedLine, parseLine, spans, textOf } from '../../core/records/lines.ts'
import type { DiscardedWrites } from '../../protocol/discards.ts'
import { readOrigin, type View } from '../../protocol/replica.ts'
import { readWrites } from '../../store/directory/discards.ts'
import { endOf, findTornEnd, type IsNew } from '../../store/journal/torn-end.ts'
import { readAll } from './blocks.ts'
import { namesIn } from './survey.ts'

/**
 * An event has no position. `skipped` is undefined unless a public file shows whether it has had an effect. Few events
 * are needed, and all their bodies would not fit a small container, so those stay unparsed.
 */
export type JournalEvent = Pick<ParsedLine, 'log' | 'clock' | 'origin' | 'seq'> & {
  bytes: Uint8Array
  skipped?: string | null
}

export type JournalRemains = {
  /** In the order in which they get their positions. */
  events: JournalEvent[]
  /** By `keyOf`. */
  byKey: Map<string, JournalEvent>
  view: View | null
  paths: string[]
}

const COMMIT = /\{"commit":\d+,"segment":\d+,"crc":(\d+)\}\n/g
const RECORD = /\{"(?:events|known|installed)":/g
/** After damage, this many records are tried as the beginning of the next group. */
const MAX_STARTS = 64

export const keyOf = ({ origin, seq }: Pick<ParsedLine, 'origin' | 'seq'>): string => `${origin} ${seq}`

type Stamp = Pick<ParsedLine, 'clock' | 'origin'>

/** The order of events. */
export const compareStamps = (a: Stamp, b: Stamp): number =>
  a.clock - b.clock || readOrigin(a.origin)!.rank - readOrigin(b.origin)!.rank

export function readJournalRemains(folder: string): JournalRemains {
  const paths = namesIn(folder).flatMap((name) => (/^journal-\d+\.\w+$/.test(name) ? join(folder, name) : []))
  const byKey = new Map<string, JournalEvent>()
  let view: View | null = null
  for (const path of paths)
    for (const record of recordsIn(readAll(path))) {
      if (record.type === 'known' && record.view.number >= (view?.number ?? 0)) view = record.view
      if (record.type !== 'events') continue
      const logs = record.logs.flatMap(([log, count]) => Array<string>(count).fill(log))
      for (const [index, [start, end]] of [...spans(record.lines)].entries()) {
        const line = parseLine(textOf(record.lines, start, end), logs[index]!)
        if (line === null) continue
        const { log, clock, origin, seq } = line
        byKey.set(keyOf(line), { log, clock, origin, seq, bytes: record.lines.subarray(start, end) })
      }
    }
  return { events: [...byKey.values()].sort(compareStamps), byKey, view, paths }
}

/**
 * What the unreadable groups show of writes after the last line that a salvage keeps (N9).
 * @returns null if no segment ends in such a group
 */
export function readDiscarded(
  { paths }: JournalRemains,
  last: Pick<ParsedLine, 'origin' | 'seq'>,
): DiscardedWrites | null {
  const { incarnation } = readOrigin(last.origin)!
  const isNew: IsNew = (origin, seq) =>
    origin === last.origin ? seq > last.seq : readOrigin(origin)!.incarnation > incarnation
  const ends = paths.flatMap((path) => {
    if (path.endsWith('.free')) return []
    const [bytes, number] = [readAll(path), Number(/(\d+)\.\w+$/.exec(path)![1])]
    const segment = readSegment(bytes, number)
    const tornEnd = segment.next === null ? findTornEnd(endOf(bytes, number, segment), isNew) : null
    return tornEnd === null ? [] : [tornEnd.bytes, Buffer.of(NEWLINE)]
  })
  return ends.length === 0 ? null : readWrites(Buffer.concat(ends), isNew)
}

function* recordsIn(bytes: Buffer): Generator<JournalRecord> {
  const text = bytes.toString('latin1')
  let after = 0
  for (const { 0: commit, 1: sum, index: end } of text.matchAll(COMMIT)) {
    // A payload may contain this text, but never at the beginning of a line.
    if (bytes[end - 1] !== NEWLINE) continue
    const starts = [...text.slice(after, end).matchAll(RECORD)].map(({ index }) => after + index)
    const isGroupFrom = (start: number): boolean => crc32(bytes.subarray(start, end)) === Number(sum)
    const start = [after, ...starts.slice(0, MAX_STARTS)].find(isGroupFrom)
    const group = bytes.subarray(start ?? after, end)
    if (start !== undefined || correctBit(group, Number(sum))) yield* readSegment(makeGroup([group], 1, 0), 0).records
    after = end + commit.length
  }
}
