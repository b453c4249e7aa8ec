/** A simulated data directory: a server's files, and what can happen to them while the server is down. */
import { makeGroup, readSegment } from '../../src/core/records/journal.ts'
import type { Checkpoint } from '../../src/core/types.ts'
import type { Random } from '../random.ts'
import { append, checksum, cloneFile, createFile, damage, losePower, type SimFile, sync } from './file.ts'

export type Segment = SimFile & { commits: number }

export type Disk = {
  segments: Map<number, Segment>
  current: number
  files: Map<string, SimFile>
  /** server.json, which is always replaced as a whole; `damaged` if its content has changed since it was written. */
  saved: { checkpoint: Checkpoint; files: Map<string, { length: number; checksum: number }>; damaged: boolean } | null
  /** The services' state at an earlier checkpoint, or at the last one. */
  snapshot: { position: number; bytes: Uint8Array } | null
}

export function createDisk(): Disk {
  const disk: Disk = { segments: new Map(), current: 0, files: new Map(), saved: null, snapshot: null }
  rotate(disk, [])
  return disk
}

/** Begins a new journal segment with the records of the older ones that are still needed. */
export function rotate(disk: Disk, carry: readonly Uint8Array[]): void {
  disk.current++
  disk.segments.set(disk.current, { ...createFile(), commits: 0 })
  if (carry.length > 0) writeGroup(disk, carry)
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
  let file = disk.files.get(log)
  if (file === undefined) {
    file = createFile()
    disk.files.set(log, file)
  }
  return file
}

/** Length and checksum of every public file, as server.json lists them. */
export const markFiles = (disk: Disk): Map<string, { length: number; checksum: number }> =>
  new Map([...disk.files].map(([log, file]) => [log, { length: file.length, checksum: checksum(file, file.length) }]))

/** A power cut. @returns the kinds of loss, for counting */
export function cutPower(disk: Disk, random: Random): string[] {
  return [
    ...[...disk.segments.values()].flatMap((segment) => losePower(segment, random, 'journal')),
    ...[...disk.files.values()].flatMap((file) => losePower(file, random, 'public file')),
  ]
}

const DAMAGED_PARTS = ['journal', 'public file', 'server.json'] as const

/**
 * Damages durable bytes.
 * @returns the kind of damage, or null if there was nothing to damage
 */
export function damageDisk(disk: Disk, random: Random): string | null {
  const part = random.pick(DAMAGED_PARTS)
  const kind = random.pick(['bit flip', 'zeroed sector'] as const)
  if (part === 'journal') {
    const [number, segment] = random.pick([...disk.segments])
    return damage(segment, random, 0, lastGroup(segment, number), kind) ? `${kind} in ${part}` : null
  }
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

export function cloneDisk(disk: Disk): Disk {
  return {
    segments: new Map([...disk.segments].map(([n, file]) => [n, { ...cloneFile(file), commits: file.commits }])),
    current: disk.current,
    files: new Map([...disk.files].map(([log, file]) => [log, cloneFile(file)])),
    saved: disk.saved === null ? null : { ...disk.saved },
    snapshot: disk.snapshot,
  }
}
