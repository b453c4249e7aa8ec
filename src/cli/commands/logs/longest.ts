/** Chooses the files that have all lines of a cluster: the newest snapshot's segments, and the longest live files. */
import { join } from 'node:path'
import { commandName } from '../../../platform/base/installation.ts'
import { ARCHIVE, archivedOf, type Manifest, manifestName, type Segment } from '../../../store/compaction/manifest.ts'
import { offsetAfter, readRangeOfPath } from '../../../store/files/lines.ts'
import { type Folder, fingerprintOf, readFolders, serversIn } from '../../../store/files/server-folders.ts'
import { Failure } from '../../failure.ts'

/** The lines of one log. */
export type LogFile = {
  log: string
  /** Each with the paths of its copies. */
  segments: (Segment & { paths: string[] })[]
  /** The live file has the lines after position `from`, in its bytes from `start` to `bytes`. Later ones are ignored. */
  from: number
  path: string
  start: number
  bytes: number
  /** Null if no server has a live file. */
  inode: number | null
}

export type Longest = {
  dataDir: string
  folders: readonly Folder[]
  /** Up to its position, lines may have been removed. */
  manifest: Manifest | null
  /** Sorted by name. */
  files: LogFile[]
}

export const copiesOf = (folders: readonly Folder[], name: string): string[] =>
  folders.map(({ path }) => join(path, ARCHIVE, name))

export const bytesOf = ({ segments, start, bytes }: LogFile): number =>
  segments.reduce((sum, segment) => sum + segment.bytes, bytes - start)

/** @throws {Damage} if no server has the manifest of the newest snapshot */
export async function longestFiles(dataDir: string): Promise<Longest> {
  const folders = await readFolders(dataDir, await serversIn(dataDir))
  const [newest] = folders.toSorted((a, b) => (b.snapshotId?.cut ?? 0) - (a.snapshotId?.cut ?? 0))
  const manifest = newest?.manifest ?? null
  if (newest?.snapshotId != null && manifest === null) {
    if (fingerprintOf(await readFolders(dataDir, await serversIn(dataDir))) !== fingerprintOf(folders))
      return longestFiles(dataDir)
    throw new Damage(`${join(newest.path, ARCHIVE, manifestName(newest.snapshotId.cut))} is missing or damaged`)
  }
  const logs = new Set([...folders.flatMap(({ live }) => [...live.keys()]), ...Object.keys(manifest?.files ?? {})])
  const files = await Promise.all([...logs].sort().map((log) => longestOf(folders, manifest, log)))
  return { dataDir, folders, manifest, files }
}

async function longestOf(folders: readonly Folder[], manifest: Manifest | null, log: string): Promise<LogFile> {
  const { pieces: segments, from } = archivedOf(manifest, log)
  const copies = segments.map((segment) => ({ ...segment, paths: copiesOf(folders, segment.name) }))
  let longest: LogFile = { log, segments: copies, from, path: '', start: 0, bytes: 0, inode: null }
  for (const folder of folders) {
    const found = folder.live.get(log)
    if (found === undefined) continue
    // A server at an older snapshot may be further. Its file begins earlier, with lines that may have been removed
    // since.
    const file = {
      log,
      length: found.bytes,
      read: (start: number, end: number) => readRangeOfPath(found.path, start, end),
    }
    const isOlder = archivedOf(folder.manifest, log).from < from
    const start = isOlder ? await offsetAfter(file, from).catch(() => found.bytes) : 0
    if (longest.inode === null || found.bytes - start > longest.bytes - longest.start)
      longest = { ...longest, ...found, start }
  }
  return longest
}

/** A public file does not hold its events. */
export class Damage extends Failure {
  readonly place: string

  constructor(place: string) {
    super(`${place} — see ${commandName()} verify`)
    this.place = place
  }
}
