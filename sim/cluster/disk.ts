/** A simulated data directory: a server's files, and what can happen to them while the server is down. */
import { makeGroup, readSegment } from '../../src/core/records/journal.ts'
import type { Checkpoint } from '../../src/core/types.ts'
import type { Marks } from '../../src/protocol/replica.ts'
import { OLDEST_LEVEL } from '../../src/upgrade/levels.ts'
import type { Random } from '../random.ts'
import { append, checksum, cloneFile, contents, createFile, damage, losePower, type SimFile, sync } from './file.ts'

/** `under` is what a recycled file held before. Only a search of all bytes finds it. */
export type Segment = SimFile & { commits: number; under: Buffer }

/** The folder in which a snapshot is built or fetched. `files` are for the archive, and `live` replace public files. */
export type Staging = { cut: number; files: Map<string, SimFile>; live: Map<string, SimFile> }

const FREE_FILES = 2
const NOTHING = Buffer.alloc(0)

export type Disk = {
  segments: Map<number, Segment>
  current: number
  files: Map<string, SimFile>
  /** server.json, which is always replaced as a whole; `damaged` if its content has changed since it was written. */
  saved: {
    checkpoint: Checkpoint
    files: Map<string, { length: number; checksum: number }>
    base: { cut: number; sha256: string } | null
    damaged: boolean
  } | null
  /** The services' state at an earlier checkpoint, or at the last one. */
  snapshot: { position: number; bytes: Uint8Array } | null
  /** Two names for the same file are a hard link. */
  archive: Map<string, SimFile>
  staging: Staging | null
  /** The staged live files that the process uses instead of those in `files`, during a switch. */
  open: Map<string, SimFile>
  /** Journal files that wait to be recycled, and the contents of the `damaged-*` folders. */
  free: Buffer[]
  aside: Buffer[]
  isUnclean: boolean
  /** The feature level in the marker. */
  pledged: number
  /** marks.json; null on a disk that is too slow to store it. */
  marks: Marks | null
  /** For the checks: the compaction with which its server has last reported this disk as clean. */
  cleanAt: number
}

export function createDisk(): Disk {
  const disk: Disk = {
    segments: new Map(),
    current: 0,
    files: new Map(),
    saved: null,
    snapshot: null,
    archive: new Map(),
    staging: null,
    open: new Map(),
    free: [],
    aside: [],
    isUnclean: false,
    pledged: OLDEST_LEVEL,
    marks: {},
    cleanAt: 0,
  }
  rotate(disk, [])
  return disk
}

/** Begins a new journal segment with the records of the older ones that are still needed. */
export function rotate(disk: Disk, carry: readonly Uint8Array[], recycles = true): void {
  disk.current++
  disk.segments.set(disk.current, { ...createFile(), commits: 0, under: (recycles && disk.free.shift()) || NOTHING })
  if (carry.length > 0) writeGroup(disk, carry)
}

const bytesOf = (segment: Segment): Buffer => Buffer.concat([contents(segment), segment.under.subarray(segment.length)])

/** Releases the segments before one. Some of their files are kept for later segments. */
export function release(disk: Disk, current: number): void {
  for (const [number, segment] of disk.segments) {
    if (number >= current) continue
    disk.segments.delete(number)
    if (disk.free.length < FREE_FILES) disk.free.push(bytesOf(segment))
  }
}

export const journalBytes = (disk: Disk): Buffer[] => [...[...disk.segments.values()].map(bytesOf), ...disk.free]

/** The bytes of all files but the journal's and those that were set aside, with their paths. */
export function storedBytes({ files, archive, staging, snapshot }: Disk): [path: string, bytes: Buffer][] {
  const folders = { '.': files, archive, staging: [...(staging?.files ?? []), ...(staging?.live ?? [])] }
  const all = Object.entries(folders).flatMap(([folder, its]) =>
    [...its].map(([name, file]): [string, Buffer] => [`${folder}/${name}`, contents(file)]),
  )
  return snapshot === null ? all : [...all, ['private/snapshot', Buffer.from(snapshot.bytes)]]
}

/** Moves everything into a `damaged-*` folder. */
export function setAside(disk: Disk): void {
  const aside = [...disk.aside, ...journalBytes(disk), ...storedBytes(disk).map(([, bytes]) => bytes)]
  Object.assign(disk, createDisk(), { aside })
}

export type Written = { segment: number; end: number }

/** Writes a group without fsync. @returns what the next fsync will make durable */
export function writeGroup(disk: Disk, pieces: readonly Uint8Array[]): Written {
  const segment = disk.segments.get(disk.current)!
  append(segment, makeGroup(pieces, ++segment.commits, disk.current))
  return { segment: disk.current, end: segment.length }
}

export function syncGroup(disk: Disk, { segment, end }: Written): void {
  const file = disk.segments.get(segment)
  if (file !== undefined) sync(file, end)
}

export function publicFile(disk: Disk, log: string): SimFile {
  let file = disk.open.get(log) ?? disk.files.get(log)
  if (file === undefined) {
    file = createFile()
    disk.files.set(log, file)
  }
  return file
}

/** The public files as the process sees them. */
export const liveFiles = ({ files, open }: Disk): ReadonlyMap<string, SimFile> =>
  open.size === 0 ? files : new Map([...files, ...open])

/** Length and checksum of every public file, as server.json lists them. */
export const markFiles = (disk: Disk): Map<string, { length: number; checksum: number }> =>
  new Map(
    [...liveFiles(disk)].map(([log, file]) => [log, { length: file.length, checksum: checksum(file, file.length) }]),
  )

/** A power cut. @returns the kinds of loss, for counting */
export function cutPower(disk: Disk, random: Random): string[] {
  return [
    ...[...disk.segments.values()].flatMap((segment) => losePower(segment, random, 'journal')),
    ...[...disk.files.values(), ...(disk.staging?.live.values() ?? [])].flatMap((file) =>
      losePower(file, random, 'public file'),
    ),
  ]
}

const DAMAGED_PARTS = ['journal', 'public file', 'server.json'] as const
const DAMAGES = ['bit flip', 'zeroed sector'] as const

/** @returns the kind of damage, or null if there was nothing to damage */
export function damageArchive(disk: Disk, random: Random, kind = random.pick(DAMAGES)): string | null {
  if (disk.archive.size === 0) return null
  const file = random.pick([...disk.archive.values()])
  return damage(file, random, 0, file.length, kind) ? `${kind} in archive` : null
}

/**
 * Damages durable bytes.
 * @returns the kind of damage, or null if there was nothing to damage
 */
export function damageDisk(disk: Disk, random: Random): string | null {
  const part = random.pick(DAMAGED_PARTS)
  const kind = random.pick(DAMAGES)
  if (part === 'journal') {
    const [number, segment] = random.pick([...disk.segments])
    return damage(segment, random, 0, lastGroup(segment, number), kind) ? `${kind} in ${part}` : null
  }
  if (part === 'public file' && disk.archive.size > 0 && random.chance(0.5)) return damageArchive(disk, random, kind)
  if (part === 'public file') {
    if (disk.files.size === 0) return null
    const file = random.pick([...disk.files.values()])
    return damage(file, random, 0, file.length, kind) ? `${kind} in ${part}` : null
  }
  if (disk.saved === null) return null
  disk.saved.damaged = true
  return `${kind} in ${part}`
}

/**
 * Where a segment's last group begins. Damage to that group looks like a torn write. This is why a server appends an empty
 * group to its journal when it is idle or stops; damage in the fraction of a second before is not promised to be found.
 */
function lastGroup(segment: Segment, number: number): number {
  const bytes = segment.buffer.subarray(0, segment.length)
  const { commits } = readSegment(bytes, number)
  const at = bytes.lastIndexOf(`{"commit":${commits},`)
  const before = bytes.subarray(0, Math.max(at, 0)).lastIndexOf('{"commit":')
  return before === -1 ? 0 : bytes.indexOf(10, before) + 1
}

const cloneFolder = (files: Map<string, SimFile>): Map<string, SimFile> =>
  new Map([...files].map(([name, file]) => [name, cloneFile(file)]))

export function cloneDisk(disk: Disk): Disk {
  const { staging } = disk
  return {
    ...disk,
    segments: new Map([...disk.segments].map(([n, file]) => [n, { ...file, ...cloneFile(file) }])),
    files: cloneFolder(disk.files),
    saved: disk.saved === null ? null : { ...disk.saved },
    archive: cloneFolder(disk.archive),
    staging: staging && { cut: staging.cut, files: cloneFolder(staging.files), live: cloneFolder(staging.live) },
    open: new Map(),
    free: [...disk.free],
    aside: [...disk.aside],
  }
}
