/**
 * Reads the journal and makes sure that nothing is missing. `server.json` lists the segments that existed when the
 * directory was last opened. Each later segment is announced by the one before it.
 */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type JournalRecord, type Next, readSegment } from '../../core/records/journal.ts'
import { packageFile } from '../../platform/base/installation.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { DamageError, reading } from '../../platform/disk/damage.ts'
import { PRIVATE } from '../../platform/disk/private-folder.ts'
import type { Claim } from './segments.ts'
import { findSegments, SEGMENT_ENDING, segmentPath } from './segments.ts'

/** The folder of a server's directory that holds its private files, and the ending of the segments' names. */
export type JournalLayout = { folder: string; ending: string }
export const PRIVATE_LAYOUT: JournalLayout = { folder: PRIVATE, ending: SEGMENT_ENDING }
/** The places in formats 1 to 3. */
export const FLAT_LAYOUT: JournalLayout = { folder: '', ending: '.jsonl' }

export type JournalFound = {
  records: JournalRecord[]
  /** The segments found, for the next `server.json`. */
  claims: Claim[]
  used: number[]
  free: number[]
  /** The number for the next segment. No free file contains groups with this number. */
  next: number
  /** The damage, with file and place; null if there is none. */
  damage: string | null
}

/**
 * Reads all segments that are still needed.
 * @param claims the segments that must exist according to `server.json`
 * @throws {StartError} if a newer version wrote them
 */
export async function readJournal(
  directory: string,
  claims: readonly Claim[],
  { folder, ending } = PRIVATE_LAYOUT,
): Promise<JournalFound> {
  const { used, free } = await findSegments(join(directory, folder), ending)
  const next = Math.max(claims.at(-1)!.segment, ...used.map((number) => number + 1))
  const found: JournalFound = { records: [], claims: [], used, free, next, damage: null }
  try {
    await readSegments(directory, (number) => segmentPath(folder, number, ending), claims, found)
  } catch (error) {
    if (!(error instanceof DamageError)) throw error
    found.damage = error.message
  }
  return found
}

async function readSegments(
  directory: string,
  nameOf: NameOf,
  claims: readonly Claim[],
  found: JournalFound,
): Promise<void> {
  const needed = found.used.filter((number) => number >= claims[0]!.segment)
  const expected = new Map(claims.map((claim) => [claim.segment, claim]))
  for (const { segment, groups, bytes } of claims) {
    if (groups + bytes > 0 && !needed.includes(segment)) throw missing(nameOf(segment))
  }
  const lastClaimed = claims.at(-1)!.segment
  let before: Before | null = null
  for (const number of needed) {
    const bytes = await reading(nameOf(number), () => readFile(join(directory, nameOf(number))))
    const segment = readSegment(bytes, number)
    if (segment.unknown !== null) throw newer(join(directory, nameOf(number)), segment.unknown)
    const least: Claim = before?.next?.segment === number ? { groups: 0, ...before.next } : NOTHING
    check(nameOf(number), bytes.length, segment, expected.get(number) ?? least)
    // The run before this one began these segments, so each is announced by the one before it.
    if (number > lastClaimed) checkOrder(nameOf, number, segment.commits, before)
    before = { number, end: segment.end, next: segment.next }
    for (const record of segment.records) found.records.push(record)
    found.claims.push({ segment: number, groups: segment.groups, bytes: bytes.length })
  }
  if (before !== null && before.number >= lastClaimed && before.next !== null)
    throw missing(nameOf(before.next.segment))
}

/** The path of a segment within the server's directory. */
type NameOf = (number: number) => string

/** What is remembered of the previous segment. */
type Before = { number: number; end: number; next: Next | null }

const NOTHING: Claim = { segment: 0, groups: 0, bytes: 0 }

function check(name: string, size: number, segment: ReturnType<typeof readSegment>, claim: Claim): void {
  const { corrupt, groups, end } = segment
  if (corrupt !== null) throw new DamageError(`${name}, ${corrupt}`)
  if (size < claim.bytes) throw new DamageError(`${name} was cut at byte ${size}; it had ${claim.bytes} bytes`)
  if (groups < claim.groups)
    throw new DamageError(`${name}, byte ${end}: damaged; there were ${claim.groups} groups, ${groups} are left`)
}

/** A segment gets its first group only when the previous segment is durable, including the note that closes it. */
function checkOrder(nameOf: NameOf, number: number, commits: number, before: Before | null): void {
  if (before === null || before.number !== number - 1) throw missing(nameOf(number - 1))
  if (commits > 0 && before.next?.segment !== number)
    throw new DamageError(
      `${nameOf(before.number)}, byte ${before.end}: its end is damaged; ${nameOf(number)} follows it`,
    )
}

const missing = (name: string): DamageError => new DamageError(`${name} is missing`)
const newer = (path: string, at: number): StartError =>
  new StartError(
    `${path}, byte ${at}: a newer version wrote this, and this one cannot read it. Nothing was changed; start the newer version again, or see "Going back" in ${packageFile('docs/operate/upgrades.md')}`,
  )
