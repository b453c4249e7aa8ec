/**
 * The format of the journal, with functions to encode and read it. Its records are the views that the server has heard
 * of or installed, the events that it has made or received, and ordered lines that it has copied from another server.
 *
 * A segment `journal-<n>.wal` is a sequence of groups, one for each fsync. A group is some records, followed by a line
 * `{"commit":k,"segment":n,"crc":…}` with the CRC-32 of the group's bytes before that line. k counts 1, 2, 3 … in a
 * segment. Segments are preallocated or recycled, so after the last group there are empty lines, zeros or the groups of
 * another segment. The records `{"events":…}` and `{"copied":…}` are each followed by raw lines of the stated length.
 * The others are one line.
 *
 * A group may also contain a note. `{"next":n,"bytes":b}` closes a segment: the journal continues in segment n, whose
 * file was made with b bytes. `{"idle":"…"}` stands in an otherwise empty group, which the next group overwrites. Its
 * valid commit line shows that the groups before it were complete. If one of them cannot be read, it is damaged, not
 * torn.
 */
import { crc32 } from 'node:zlib'
import { type Data, isMap, parseJson } from '../../protocol/envelope.ts'
import { isLogName } from '../../protocol/names.ts'
import {
  type Installed,
  isCount,
  isInstalled,
  isOrigin,
  isRuns,
  isView,
  type Origin,
  type Runs,
  type View,
  withCluster,
} from '../../protocol/replica.ts'

const NEWLINE = 0x0a
const OPEN_BRACE = 0x7b

export type JournalRecord =
  | { type: 'known'; view: View }
  | { type: 'installed'; installed: Installed }
  | { type: 'events'; origin: Origin; from: number; logs: Runs; lines: Uint8Array }
  | { type: 'copied'; from: number; to: number; files: [log: string, lines: Uint8Array][] }

/** A record in pieces, so that its lines are not copied before they are written. */
export type Pieces = Uint8Array[]

export const knownRecord = (view: View): Pieces => [line({ known: view })]

export const installedRecord = (installed: Installed): Pieces => [line({ installed })]

/** The record of consecutive events of one server: the file (*log*) of each, run-length encoded, and their lines. */
export const eventsRecord = (origin: Origin, from: number, logs: Runs, lines: Uint8Array): Pieces => [
  line({ events: origin, from, logs, bytes: lines.length }),
  lines,
]

/** The record of public lines copied from another server. */
export const copiedRecord = (from: number, to: number, files: [string, Uint8Array][]): Pieces => [
  line({ copied: from, to, files: files.map(([log, lines]) => [log, lines.length]) }),
  ...files.map(([, lines]) => lines),
]

/** Where the journal continues, and how long that file was when it was made. */
export type Next = { segment: number; bytes: number }

export const nextNote = (next: Next): Pieces => [line({ next: next.segment, bytes: next.bytes })]

/**
 * An empty group's note.
 * @param padding by how many bytes to move its commit line further away
 */
export const idleNote = (padding: number): Pieces => [line({ idle: '.'.repeat(padding) })]

/** Adds an event's log to runs of logs. */
export function addRun(runs: Runs, log: string): void {
  const last = runs[runs.length - 1]
  if (last !== undefined && last[0] === log) last[1]++
  else runs.push([log, 1])
}

/** A group as it is written to disk: the records' pieces and the commit line. */
export function makeGroup(pieces: readonly Uint8Array[], commit: number, segment: number): Buffer {
  return Buffer.concat(groupPieces(pieces, commit, segment))
}

/** A group in pieces, which need not be copied to be written. */
export function groupPieces(pieces: readonly Uint8Array[], commit: number, segment: number): Pieces {
  let crc = 0
  for (let index = 0; index < pieces.length; index++) crc = crc32(pieces[index]!, crc)
  return pieces.concat([Buffer.from(`{"commit":${commit},"segment":${segment},"crc":${crc}}\n`)])
}

export const bytesOf = (pieces: readonly Uint8Array[]): number => pieces.reduce((sum, { length }) => sum + length, 0)

/**
 * The content of a segment.
 *
 * - `end`: the end of the last valid group
 * - `groups`: the number of groups up to the last one with a record
 * - `next`: where the journal continues, if the segment was closed
 * - `corrupt`: where there is damage before something valid; null if the tail was just never committed
 * - `unknown`: the start of a group that has the right checksum but cannot be read, because a newer version wrote it
 */
export type JournalSegment = {
  records: JournalRecord[]
  commits: number
  groups: number
  end: number
  next: Next | null
  corrupt: string | null
  unknown: number | null
}

/** Reads a segment. It never throws; damage is reported in the result. */
export function readSegment(bytes: Uint8Array, segment: number): JournalSegment {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const result: JournalSegment = {
    records: [],
    commits: 0,
    groups: 0,
    end: 0,
    next: null,
    corrupt: null,
    unknown: null,
  }
  for (;;) {
    const group = readGroup(buffer, result.end, segment, result.commits + 1)
    if (group === null) break
    for (const record of group.records) result.records.push(record)
    result.commits++
    if (group.records.length > 0) result.groups = result.commits
    result.next = group.next
    result.end = group.end
  }
  classifyRemainder(buffer, segment, result)
  return result
}

type Group = { records: JournalRecord[]; next: Next | null; end: number }

function readGroup(buffer: Buffer, start: number, segment: number, commit: number): Group | null {
  const records: JournalRecord[] = []
  let next: Next | null = null
  for (let at = start; ;) {
    const end = buffer.indexOf(NEWLINE, at) + 1
    if (end === 0) return null
    const header = parse(buffer, at, end)
    if (header === null) return null
    if (header.commit !== undefined) {
      const valid =
        header.commit === commit && header.segment === segment && header.crc === crc32(buffer.subarray(start, at))
      return valid ? { records, next, end } : null
    }
    const record = readRecord(header, buffer, end)
    if (record !== null) records.push(record.record)
    else if (isCount(header.next) && isCount(header.bytes)) next = { segment: header.next, bytes: header.bytes }
    else if (typeof header.idle !== 'string') return null
    at = record?.end ?? end
  }
}

function readRecord(header: Data, buffer: Buffer, at: number): { record: JournalRecord; end: number } | null {
  const known = withCluster(header.known)
  if (isView(known)) return { record: { type: 'known', view: known }, end: at }
  const installed = isMap(header.installed)
    ? { ...header.installed, view: withCluster(header.installed.view) }
    : header.installed
  if (isInstalled(installed)) return { record: { type: 'installed', installed }, end: at }
  const { events: origin, from, logs } = header
  if (isOrigin(origin) && isCount(from) && isRuns(logs) && isCount(header.bytes)) {
    const end = at + header.bytes
    if (end > buffer.length) return null
    return { record: { type: 'events', origin, from, logs, lines: buffer.subarray(at, end) }, end }
  }
  if (isCount(header.copied) && isCount(header.to) && Array.isArray(header.files)) {
    const files: [string, Uint8Array][] = []
    let end = at
    for (const file of header.files) {
      const [log, bytes] = Array.isArray(file) ? file : []
      if (!isLogName(log) || !isCount(bytes) || end + bytes > buffer.length) return null
      files.push([log, buffer.subarray(end, end + bytes)])
      end += bytes
    }
    return { record: { type: 'copied', from: header.copied, to: header.to, files }, end }
  }
  return null
}

/**
 * Tells an unfinished last write from damage, by the commit lines after the last readable group. A later group's commit
 * line proves that the unreadable group was once complete, so it is `corrupt`. If the unreadable group's own checksum
 * is right, a newer version wrote it, and it is `unknown`.
 */
function classifyRemainder(buffer: Buffer, segment: number, result: JournalSegment): void {
  const { end: start, commits } = result
  for (let at = buffer.indexOf('{"commit":', start); at !== -1; at = buffer.indexOf('{"commit":', at + 1)) {
    const end = buffer.indexOf(NEWLINE, at) + 1
    const header = end === 0 ? null : parse(buffer, at, end)
    if (header === null || header.segment !== segment || !isCount(header.commit)) continue
    // The next group may be torn in the middle although its commit line is on disk. It was never acknowledged.
    if (header.commit === commits + 1 && header.crc === crc32(buffer.subarray(start, at))) result.unknown = start
    else if (header.commit > commits + 1)
      result.corrupt = `byte ${start}: damaged before commit ${header.commit} at byte ${at}`
    else continue
    return
  }
}

function parse(buffer: Buffer, start: number, end: number): Data | null {
  if (buffer[start] !== OPEN_BRACE) return null
  return (parseJson(buffer.toString('utf8', start, end)) as Data | undefined) ?? null
}

const line = (value: unknown): Buffer => Buffer.from(`${JSON.stringify(value)}\n`)
