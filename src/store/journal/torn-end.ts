/**
 * The last group of a journal cannot be read if a crash has torn it, and also if it was damaged before an empty group
 * had followed it. A torn group was never acknowledged, but a damaged one may have been. This file tells such a group
 * from what else follows the last valid one: filling, the rest of an empty group, and the groups of a recycled file.
 */
import { correctBit } from '../../core/records/correct.ts'
import type { JournalSegment } from '../../core/records/journal.ts'
import { NEWLINE } from '../../core/records/lines.ts'
import { type Origin, readOrigin } from '../../protocol/replica.ts'

/** What follows the last valid group in the segment that was written last. */
export type JournalEnd = {
  segment: number
  /** The number of the segment's valid groups. */
  commits: number
  /** Whether the last valid group is an empty one. A later write would have replaced it. */
  isIdle: boolean
  rest: Buffer
}

export function endOf(bytes: Buffer, segment: number, { end, commits, groups }: JournalSegment): JournalEnd {
  return { segment, commits, isIdle: commits > groups, rest: bytes.subarray(end) }
}

/** Whether the server lacks an event that it may have written last. An old event of a recycled file is not new. */
export type IsNew = (origin: Origin, seq: number) => boolean

/** `isFlipped` is true if the group lacks only one bit, which is not how a write is torn. */
export type TornEnd = { bytes: Buffer; isFlipped: boolean }

const RECORD = /^\{"(events|copied|known|installed)":/
/** A byte that no server writes. */
const FOREIGN = /[^\n -\xfe]/
/** The beginning of a record of events, or of one event, with or without a position. */
const HEAD = /^\{(?:"events":"([^"]+)","from":|(?:"n":\d+,)?"clock":\d+,"origin":"([^"]+)","seq":)(\d+)/
const LOOKED_AT_BYTES = 512
const CLOSING_BRACE = 0x7d

/** @returns the origin and number of the event that a line is, or with which its record begins; null if unreadable */
export function eventIn(line: string): [origin: Origin, seq: number] | null {
  const [, ofRecord, origin = ofRecord, seq] = HEAD.exec(line) ?? []
  return readOrigin(origin) === null ? null : [origin as Origin, Number(seq)]
}

/** @returns null if nothing shows that another group was begun */
export function findTornEnd({ segment, commits, isIdle, rest }: JournalEnd, isNew: IsNew): TornEnd | null {
  const textAt = (from: number): string => rest.toString('latin1', from, from + LOOKED_AT_BYTES)
  const commit = `{"commit":${commits + 1},"segment":${segment},"crc":`
  const commitAt = rest.indexOf(commit)
  let lastNewAt = -1
  for (const start of ['{"events":', '{"clock":'])
    for (let at = rest.indexOf(start); at !== -1; at = rest.indexOf(start, at + 1)) {
      const event = at === 0 || rest[at - 1]! <= NEWLINE ? eventIn(textAt(at)) : null
      if (event !== null && isNew(...event)) lastNewAt = Math.max(lastNewAt, at)
    }
  // Whatever a server has written here earlier consists of lines that are empty, or end in a brace.
  const lineEnd = rest.includes(NEWLINE) ? rest.indexOf(NEWLINE) : rest.length
  const isGarbled = FOREIGN.test(textAt(0)) || (lineEnd > 0 && rest[lineEnd - 1] !== CLOSING_BRACE)
  if (commitAt === -1 && lastNewAt === -1 && (isIdle || !isGarbled)) return null

  const group = Buffer.from(rest.subarray(0, Math.max(0, commitAt)))
  const isCorrected = commitAt !== -1 && correctBit(group, Number.parseInt(textAt(commitAt + commit.length), 10))
  // An empty group has nothing to lose.
  const isFlipped = isCorrected && RECORD.test(group.toString('latin1', 0, 20))
  return { bytes: rest.subarray(0, endAfter(rest, Math.max(0, commitAt, lastNewAt))), isFlipped }
}

/** The end of the next commit line of any segment. Without one, the beginning of the filling. */
function endAfter(bytes: Buffer, from: number): number {
  const commitAt = bytes.indexOf('{"commit":', from)
  if (commitAt !== -1) return bytes.indexOf(NEWLINE, commitAt) + 1 || bytes.length
  let end = bytes.length
  while (bytes[end - 1] === NEWLINE) end--
  return end
}
