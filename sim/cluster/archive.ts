/** The archive and the staging folder of a simulated disk, as store/archive has them on a real one. */
import { createHash } from 'node:crypto'
import type { Application } from '../../src/protocol/service.ts'
import type { FileAccess } from '../../src/store/compaction/file-access.ts'
import {
  ARCHIVE,
  filesOf,
  type Manifest,
  manifestName,
  readManifest,
  stateFileName,
} from '../../src/store/compaction/manifest.ts'
import type { LocalSnapshot } from '../../src/store/compaction/scheduler.ts'
import { readStateFile, type SnapshotState } from '../../src/store/compaction/state-file.ts'
import { type Disk, liveFiles, type Staging } from './disk.ts'
import { contents, fileOf, type SimFile, sync, truncate } from './file.ts'

export const sha256Of = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

/** The compacted snapshot that server.json names; null if there is none, or if its manifest is damaged. */
export function readBase({ saved, archive }: Disk): LocalSnapshot | null {
  const file = saved?.base && archive.get(manifestName(saved.base.cut))
  if (!file || sha256Of(contents(file)) !== saved.base!.sha256) return null
  return { manifest: readManifest(contents(file)), sha256: saved.base!.sha256 }
}

export function snapshotOf(
  app: Application,
  files: Map<string, SimFile>,
  { cut }: Manifest,
  window: number,
): SnapshotState {
  return readStateFile(app, contents(files.get(stateFileName(cut))!), window)
}

export function fileAt(disk: Disk, path: string): SimFile | undefined {
  if (!path.startsWith(`${ARCHIVE}/`)) return liveFiles(disk).get(path.slice(0, -'.jsonl'.length))
  const name = path.slice(ARCHIVE.length + 1)
  return disk.archive.get(name) ?? disk.staging?.files.get(name)
}

export function emptyStaging(disk: Disk, cut: number): Staging {
  disk.staging = { cut, files: new Map(), live: new Map() }
  return disk.staging
}

/** What a build writes is durable. A file that it shares is a hard link, so it may be longer than the manifest says. */
export function createFileAccess(disk: Disk, { files }: Staging): FileAccess {
  let lent = Buffer.alloc(0)
  return {
    logs: [...disk.files.keys()],
    read(path, from, to, isBorrowed) {
      const bytes = contents(fileAt(disk, path)!).subarray(from, to)
      if (!isBorrowed) return bytes
      // A real store reuses one buffer for these reads, so a build that keeps such bytes must fail here too.
      lent.fill(0)
      lent = Buffer.from(bytes)
      return lent
    },
    write(name, bytes) {
      const before = files.get(name)
      files.set(name, fileOf(before === undefined ? bytes : Buffer.concat([contents(before), bytes])))
    },
    rename: (name, to) => files.set(to, files.get(name)!).delete(name),
    share(path, name, bytes) {
      const file = fileAt(disk, path)!
      sync(file, bytes)
      files.set(name, file)
    },
  }
}

/** The step of a switch before its commit. */
export function moveIntoArchive({ archive, staging }: Disk): void {
  for (const [name, file] of staging!.files) archive.set(name, file)
  staging!.files.clear()
}

/**
 * The first step after the commit. A staging folder that is not the snapshot's is only deleted.
 * @returns whether it was the snapshot's
 */
export function renameLiveFiles(disk: Disk): boolean {
  const isCommitted = disk.staging !== null && disk.staging.cut === disk.saved?.base?.cut
  if (isCommitted) for (const [log, file] of disk.staging!.live) disk.files.set(log, file)
  disk.staging = null
  disk.open.clear()
  return isCommitted
}

/** The last step: only what the manifest names stays. */
export function tidyArchive({ archive }: Disk, manifest: Manifest | null): void {
  const named = manifest === null ? null : filesOf(manifest)
  for (const [name, file] of archive) {
    const stated = named?.get(name)
    if (stated !== undefined) truncate(file, stated.bytes)
    else if (manifest === null || name !== manifestName(manifest.cut)) archive.delete(name)
  }
}

/** What a start does first. @returns whether a switch had been committed, and was not complete */
export function completeSwitch(disk: Disk): boolean {
  if (disk.saved?.damaged) return false
  const wasOpen = renameLiveFiles(disk)
  const base = readBase(disk)
  if (base !== null || !disk.saved?.base) tidyArchive(disk, base?.manifest ?? null)
  return wasOpen
}
