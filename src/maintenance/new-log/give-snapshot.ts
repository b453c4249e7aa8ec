/** Gives the donor's archive to a directory that has not applied the last compaction (M7). It can be repeated. */
import { mkdir, open, rm, writeFile } from 'node:fs/promises'
import { StartError } from '../../platform/base/start-error.ts'
import { syncPath } from '../../platform/disk/atomic.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { Archive, type SnapshotId } from '../../store/archive/archive.ts'
import { archiveFolder, archivePath, clearStaging, purgeMarkerPath } from '../../store/archive/paths.ts'
import { manifestName } from '../../store/compaction/manifest.ts'
import { stateCachePath } from '../../store/directory/state-cache-file.ts'
import { publicPath } from '../../store/files/files.ts'
import { indexPath } from '../../store/files/index/file-index.ts'
import type { Readable } from '../../store/files/lines.ts'
import { writeChunk } from '../../store/files/source.ts'
import { PART_BYTES } from './read-part.ts'

const ifChanged =
  (directory: string) =>
  (error: Error): never => {
    if (!(error instanceof DamageError)) throw error
    throw new StartError(`in ${directory}, ${error.message}. Put the file back, and run the command again`)
  }

/** @throws {StartError} if the manifest was changed since the plan was made */
export const openArchive = (directory: string, base: SnapshotId | undefined): Promise<Archive> =>
  Archive.open(directory, base).catch(ifChanged(directory))

/**
 * The server deletes the files of its old snapshot when it starts.
 * @param moved the logs whose live files go, because the donor's begin elsewhere
 * @throws {StartError} if a file of the donor was changed since the plan was made
 */
export async function giveSnapshot(directory: string, donor: Archive, moved: readonly string[]): Promise<void> {
  const { cut, erasedAt } = donor.manifest!
  await clearStaging(directory)
  const outdated = moved.flatMap((log) => [publicPath(directory, log), indexPath(directory, log)])
  for (const path of [...outdated, stateCachePath(directory)]) await rm(path, { force: true })
  if (erasedAt > 0) await writeFile(purgeMarkerPath(directory), '')
  await mkdir(archiveFolder(directory), { recursive: true })
  for (const name of [...donor.checksums.keys(), manifestName(cut)])
    await copy(donor.readable(name)!, archivePath(directory, name)).catch(ifChanged(donor.directory))
  for (const folder of [archiveFolder(directory), privateFolder(directory)]) await syncPath(folder)
}

async function copy(from: Readable, path: string): Promise<void> {
  // The file that is there may be a link to a live file.
  await rm(path, { force: true })
  const file = await open(path, 'w')
  try {
    for (let at = 0; at < from.length; at += PART_BYTES)
      await writeChunk(file, await from.read(at, at + PART_BYTES), at)
    await file.sync()
  } finally {
    await file.close()
  }
}
