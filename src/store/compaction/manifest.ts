/**
 * The manifest of a snapshot, which is the result of a compaction. It describes what a server's directory contains of
 * the positions up to that compaction: a state file, and for each log its segments and the beginning of its live file.
 * All servers make the same bytes, and agree on their SHA-256. The members of these types are the stored format, so
 * several have older names, which are explained where they are declared.
 *
 * A manifest may have 512 MiB. It takes 6 bytes for each 16 KiB stored, about 50 for each channel in each segment, and
 * 120 for each large value.
 */

import type { Checksummed } from '../../core/records/sums.ts'
import type { Data } from '../../protocol/envelope.ts'
import type { Gap, LostBytes } from '../../protocol/losses.ts'
import { listsAuthors, listsUploads } from '../../upgrade/stored-rules.ts'

/** Whether a feature level writes each format (U4). Later ones have the optional fields of `Manifest`. */
const FORMATS_DUE = [() => true, listsAuthors, listsUploads]
export const MANIFEST_FORMAT = FORMATS_DUE.length
export const manifestFormatAt = (level: number): number => FORMATS_DUE.findLastIndex((isDue) => isDue(level)) + 1

export const ARCHIVE = 'archive'

/**
 * The lines of a channel that have not expired: position and time of the first, and the position of the last if it is
 * known. `name` is empty for lines without a channel. The `bytes` of publications include those of their pieces. In the
 * log of pieces, `name` is the first position of an upload.
 */
export type ChannelSummary = { name: string; bytes: number; lines: number; first: number; time: number; last?: number }

/** A `ChannelSummary` in a manifest's file. */
type StoredSummary = [name: string, bytes: number, lines: number, first: number, time: number, last?: number]

/** A segment, or the beginning of a live file. `first` and `last` are the positions of its first and last line. */
export type LogPart = Checksummed & {
  first: number
  last: number
  owners: ChannelSummary[]
  /** The bytes of lines that may be deleted, and the time of the compaction that found the first of them. */
  dead: number
  deadAt: number
  /** How many lines are pinned: they have expired, but open jobs need them. */
  held: number
  /**
   * If lines are pinned: the checksum of the pinned positions in the part (pins.ts). Without it, some
   * of those lines may have been dead since `deadAt`, and `dead` does not count them yet.
   */
  pins?: number
}

/** `name` is that of its file in `archive/`. */
export type Segment = LogPart & { name: string }

export type ArchivedLog = {
  /** The segments, in the order of their positions. */
  pieces: Segment[]
  /** The live file has all lines of this log with higher positions, and no others. */
  from: number
  /** The live file's lines up to the compaction. */
  head: LogPart
  /** The low-water marks: the position of each channel's newest expired line. The empty name stands for all lines. */
  floors: [name: string, n: number][]
}

/** A queue that has lines about jobs, from its first position to its last, which is 0 while it exists. */
export type QueueSpan = [queue: string, channel: string, since: number, until: number]

/** A filter that has the users of a channel's messages after a position (authors.ts). */
export type Authored = [channel: string, after: number, filter: string]

/**
 * A line that tells of an erased job, and stays because it tells of other jobs too. `user` is a hash of the name. `job`
 * is 0 if it is only possible that one of the jobs was that user's.
 */
export type Shared = [line: number, job: number, user: number]

/** Where a build looks for those jobs of a channel whose results outlive their messages (lineages.ts). */
export type ChannelLineages = {
  channel: string
  /** The messages between these positions have no key, user, schedule or ancestor. `before` is 0 if there is no end. */
  plain: [after: number, before: number]
  /** The last of the channel's lines about jobs that has been searched. */
  read: number
  /** Lines with results, and the oldest of their jobs whose message has not expired. */
  spans: [first: number, last: number, oldest: number][]
}

/** A file with the lineages of such jobs (lineage-files.ts), from the position `first` to `last`. */
export type LineageFile = Checksummed & {
  name: string
  first: number
  last: number
  /** For the hash of each channel, the position of the first result with whose expiry records end. */
  ends: [channel: string, until: number][]
}

/** An upload, by its first position, whose line stays. `bytes` is the size of the upload's own lines. */
export type NamedUpload = [upload: number, log: string, line: number, channel: string, bytes: number]

/** A channel's lines up to a position have expired, and may be in parts with at most this `deadAt` (remains.ts). */
export type Remains = [channel: string, upTo: number, deadAt: number]

export type Manifest = {
  format: number
  /** The compaction's number. */
  cut: number
  position: number
  /** The length and checksums of the state file. */
  snapshot: Checksummed
  files: Record<string, ArchivedLog>
  queues: QueueSpan[]
  /** The number of lines of each erasure that this compaction has worked on, and whether all of them are gone. */
  erasures: [n: number, lines: number][]
  isErased: boolean
  /** The last compaction that has removed the last line of an erasure; 0 if none has. */
  erasedAt: number
  /**
   * What is left to do. `more`: the disk space did not suffice. `stuck`: it sufficed for nothing. `aging`: time alone
   * will remove lines.
   */
  next: 'more' | 'stuck' | 'aging' | 'settled'
  /** After this many more bytes, a limit by size may be exceeded by a quarter. */
  slack: number
  /** For each erasure by a user, the number of lines that only an operator may erase. */
  kept?: [n: number, lines: number][]
  /** For the channels of `queues`. */
  authors?: Authored[]
  shared?: Shared[]
  /** The positions of the direct messages that are withheld (protocol/erasure.ts). */
  withheld?: number[]
  /** This field and the next are new in format 3. */
  uploads?: NamedUpload[]
  /** The time from which a compaction would remove the unneeded pieces that this one has left; 0 if there are none. */
  piecesDueAt?: number
  /** The indexes of the channels that may end (K22). This field and the next are left out if empty. */
  ending?: number[]
  remains?: Remains[]
  /** The bytes that it has given up in the files of the compaction `after`, and their lines (K29). */
  loss?: { after: number; lost: LostBytes[]; gaps: Gap[]; messages: number[] }
  /** The gaps of any loss in the log of pieces, while one of `uploads` may lack a piece there. */
  lostPieces?: Gap[]
  /** The bytes of default history that stay, if the proposal had a bound for them (K36). */
  history?: number
  /** For the channels of `queues`, from the level of K37 on. */
  lineages?: ChannelLineages[]
  /** Left out if empty. */
  lineageFiles?: LineageFile[]
  /** The channels that stay above their sizes until a segment can go whole (K38). Left out if empty. */
  oversized?: string[]
}

/** Adds later lines of a channel to its earlier ones, if it has any. The result has no `last`. */
export function joinSummaries(earlier: ChannelSummary | undefined, later: ChannelSummary): ChannelSummary {
  const { name, first, time } = earlier ?? later
  return { name, bytes: (earlier?.bytes ?? 0) + later.bytes, lines: (earlier?.lines ?? 0) + later.lines, first, time }
}

export const emptyPart = (): LogPart => ({
  bytes: 0,
  sums: '',
  first: 0,
  last: 0,
  owners: [],
  dead: 0,
  deadAt: 0,
  held: 0,
})

export const emptyArchived = (): ArchivedLog => ({ pieces: [], from: 0, head: emptyPart(), floors: [] })

/** The entry of a log; an empty one if the snapshot has no line of it, or if there is no snapshot. */
export const archivedOf = (manifest: Manifest | null, log: string): ArchivedLog =>
  manifest !== null && Object.hasOwn(manifest.files, log) ? manifest.files[log]! : emptyArchived()

/** The position up to which a channel's lines in a log have expired; 0 if none has. */
export const lowWaterMarkIn = (manifest: Manifest | null, log: string, channel: string): number =>
  archivedOf(manifest, log).floors.find(([name]) => name === channel)?.[1] ?? 0

export const manifestName = (compaction: number): string => `manifest-${compaction}.json`
export const stateFileName = (compaction: number): string => `snapshot-${compaction}`
export const lineageFileName = (compaction: number, index: number): string => `lineages-${compaction}-${index}`
export const isLineagePath = (path: string): boolean => path.startsWith(`${ARCHIVE}/lineages-`)

const POSITION_DIGITS = 15
const padded = (n: number): string => String(n).padStart(POSITION_DIGITS, '0')

/** Such names sort in the order of positions. */
export const segmentName = (log: string, { first, last }: LogPart, compaction: number): string =>
  `${log}.${padded(first)}-${padded(last)}.c${compaction}.jsonl`

const SEGMENT_NAME = /^[a-z_]{1,64}\.\d{15}-\d{15}\.c\d{1,15}\.jsonl$/

/** Whether a name can be that of a file in `archive/`. */
export const isArchiveName = (name: string): boolean =>
  SEGMENT_NAME.test(name) || /^(?:manifest-\d{1,15}\.json|snapshot-\d{1,15}|lineages-\d{1,15}-\d{1,15})$/.test(name)

/** The files of `archive/` apart from the manifest itself. */
export const filesOf = (manifest: Manifest): Map<string, Checksummed> =>
  new Map<string, Checksummed>([
    [stateFileName(manifest.cut), manifest.snapshot],
    ...Object.values(manifest.files).flatMap(({ pieces: segments }) =>
      segments.map((segment): [string, Checksummed] => [segment.name, segment]),
    ),
    ...(manifest.lineageFiles ?? []).map((file): [string, Checksummed] => [file.name, file]),
  ])

const storeSummary = ({ name, bytes, lines, first, time, last }: ChannelSummary): StoredSummary =>
  last === undefined ? [name, bytes, lines, first, time] : [name, bytes, lines, first, time, last]

const readSummary = ([name, bytes, lines, first, time, last]: StoredSummary): ChannelSummary =>
  last === undefined ? { name, bytes, lines, first, time } : { name, bytes, lines, first, time, last }

export function encodeManifest(manifest: Manifest): Buffer {
  const storePart = (part: LogPart): Data => ({ ...part, owners: part.owners.map(storeSummary) })
  const files = Object.entries(manifest.files).map(([log, file]) => [
    log,
    { ...file, pieces: file.pieces.map(storePart), head: storePart(file.head) },
  ])
  return Buffer.from(`${JSON.stringify({ ...manifest, files: Object.fromEntries(files) })}\n`)
}

/** Reads bytes whose SHA-256 the caller has checked. @throws if a newer version wrote them */
export function readManifest(bytes: Uint8Array): Manifest {
  const value = JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString()) as Data
  if (!(Number(value.format) <= MANIFEST_FORMAT))
    throw new Error(`the manifest has format ${value.format}, and this version knows formats up to ${MANIFEST_FORMAT}`)
  const manifest = value as Manifest
  const wrong = [...filesOf(manifest).keys()].find((name) => !isArchiveName(name))
  if (wrong !== undefined) throw new Error('the manifest names a file that cannot be in the archive')
  for (const { pieces, head } of Object.values(manifest.files))
    for (const part of [...pieces, head]) part.owners = (part.owners as unknown as StoredSummary[]).map(readSummary)
  return manifest
}
