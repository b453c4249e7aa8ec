/**
 * Reads the journal at the start, and makes sure that nothing of it is missing. The journal consists of numbered files,
 * the segments, which contain checksummed groups of records. The checkpoint file `server.json` lists the segments that
 * existed when it was written, each with its minimum length and number of groups. Each later segment is announced by a
 * note at the end of the one before it, so the loss of a whole file is noticed too.
 */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type JournalRecord, type Next, readSegment } from '../../core/records/journal.ts'
import { packageFile } from '../../platform/base/installation.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { DamageError, reading } from '../../platform/disk/damage.ts'
import { PRIVATE } from '../../platform/disk/private-folder.ts'
import type { ExpectedSegment } from './segments.ts'
import { findSegments, SEGMENT_ENDING, segmentPath } from './segments.ts'
import { endOf, type JournalEnd } from './torn-end.ts'

/** The folder of a server's directory that contains its private files, and the ending of the segments' names. */
export type JournalLayout = { folder: string; ending: string }
export const PRIVATE_LAYOUT: JournalLayout = { folder: PRIVATE, ending: SEGMENT_ENDING }
/** The places in formats 1 to 3. */
export const FLAT_LAYOUT: JournalLayout = { folder: '', ending: '.jsonl' }

export type JournalFound = {
  records: JournalRecord[]
  /** The segments found, for the next `server.json`. */
  expectedSegments: ExpectedSegment[]
  /** The numbers of all segments in the folder, also of those that are no longer needed. */
  used: number[]
  /** The numbers of the free files, which are preallocated for later segments. */
  free: number[]
  /** The number for the next segment. No recycled file has old groups that bear this number. */
  next: number
  /** The damage, with file and place; null if there is none. */
  damage: string | null
  /** Missing if the last process has made no segment. `place` has the file and the offset, for people. */
  end?: JournalEnd & { place: string }
}

/**
 * Reads all segments that are still needed.
 * @param expectedSegments the segments that must exist according to `server.json`
 * @throws {StartError} if a newer version wrote them
 */
export async function readJournal(
  directory: string,
  expectedSegments: readonly ExpectedSegment[],
  { folder, ending } = PRIVATE_LAYOUT,
): Promise<JournalFound> {
  const { used, free } = await findSegments(join(directory, folder), ending)
  const next = Math.max(expectedSegments.at(-1)!.segment, ...used.map((number) => number + 1))
  const found: JournalFound = { records: [], expectedSegments: [], used, free, next, damage: null }
  try {
    await readSegments(directory, (number) => segmentPath(folder, number, ending), expectedSegments, found)
  } catch (error) {
    if (!(error instanceof DamageError)) throw error
    found.damage = error.message
  }
  return found
}

async function readSegments(
  directory: string,
  nameOf: SegmentNamer,
  expectedSegments: readonly ExpectedSegment[],
  found: JournalFound,
): Promise<void> {
  // Segments before the first listed one are covered by the checkpoint, and only wait to be deleted.
  const needed = found.used.filter((number) => number >= expectedSegments[0]!.segment)
  const expectedByNumber = new Map(expectedSegments.map((expectation) => [expectation.segment, expectation]))
  for (const { segment, groups, bytes } of expectedSegments) {
    // A segment that is listed with no groups and no bytes was about to be made, so its file may be missing.
    if (groups + bytes > 0 && !needed.includes(segment)) throw missingError(nameOf(segment))
  }
  const lastListed = expectedSegments.at(-1)!.segment
  let previous: PreviousSegment | null = null
  for (const number of needed) {
    const bytes = await reading(nameOf(number), () => readFile(join(directory, nameOf(number))))
    const segment = readSegment(bytes, number)
    if (segment.unknown !== null) throw newerVersionError(join(directory, nameOf(number)), segment.unknown)
    // `previous.next` is the closing note of the previous segment. It states this segment's number and minimum length.
    const announced: ExpectedSegment =
      previous?.next?.segment === number ? { groups: 0, ...previous.next } : NO_EXPECTATION
    checkSegment(nameOf(number), bytes.length, segment, expectedByNumber.get(number) ?? announced)
    // The checkpoint file does not list this segment, so the one before it must announce it.
    if (number > lastListed) checkOrder(nameOf, number, segment.commits, previous)
    previous = { number, end: segment.end, next: segment.next }
    // The last process began with the last listed segment. It may have made a segment before it had closed this one.
    if (number >= lastListed && segment.next === null)
      found.end ??= { ...endOf(bytes, number, segment), place: `${nameOf(number)}, byte ${segment.end}` }
    for (const record of segment.records) found.records.push(record)
    found.expectedSegments.push({ segment: number, groups: segment.groups, bytes: bytes.length })
  }
  // If the last segment ends in a note that announces a successor, the successor's file has been lost.
  if (previous !== null && previous.number >= lastListed && previous.next !== null)
    throw missingError(nameOf(previous.next.segment))
}

/** The path of a segment within the server's directory. */
type SegmentNamer = (number: number) => string

/** What is remembered of the previous segment. */
type PreviousSegment = { number: number; end: number; next: Next | null }

const NO_EXPECTATION: ExpectedSegment = { segment: 0, groups: 0, bytes: 0 }

function checkSegment(
  name: string,
  size: number,
  segment: ReturnType<typeof readSegment>,
  expectation: ExpectedSegment,
): void {
  const { corrupt, groups, end } = segment
  if (corrupt !== null) throw new DamageError(`${name}, ${corrupt}`)
  if (size < expectation.bytes)
    throw new DamageError(`${name} was truncated at byte ${size}; it had ${expectation.bytes} bytes`)
  if (groups < expectation.groups)
    throw new DamageError(`${name}, byte ${end}: damaged; there were ${expectation.groups} groups, ${groups} are left`)
}

/** A segment gets its first group only when the previous segment is durable, including the note that closes it. */
function checkOrder(nameOf: SegmentNamer, number: number, commits: number, previous: PreviousSegment | null): void {
  if (previous === null || previous.number !== number - 1) throw missingError(nameOf(number - 1))
  if (commits > 0 && previous.next?.segment !== number)
    throw new DamageError(
      `${nameOf(previous.number)}, byte ${previous.end}: its end is damaged; ${nameOf(number)} follows it`,
    )
}

const missingError = (name: string): DamageError => new DamageError(`${name} is missing`)
const newerVersionError = (path: string, offset: number): StartError =>
  new StartError(
    `${path}, byte ${offset}: a newer version wrote this, and this one cannot read it. Nothing was changed; start the newer version again, or see "Going back" in ${packageFile('docs/operate/upgrades.md')}`,
  )
