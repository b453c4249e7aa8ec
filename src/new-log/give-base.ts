/** Gives the donor's archive to a directory that has not applied the last cut (M7). It can be repeated. */
import { copyFile, mkdir, rm, truncate, writeFile } from 'node:fs/promises'
import { manifestName } from '../core/archive/manifest.ts'
import { Archive, type BaseId } from '../platform/archive/archive.ts'
import { isWhole } from '../platform/archive/live-copy.ts'
import { archiveFolder, archivePath, clearStaging, uncleanPath } from '../platform/archive/places.ts'
import { StartError } from '../platform/base/start-error.ts'
import { syncPath } from '../platform/disk/atomic.ts'
import { DamageError } from '../platform/disk/damage.ts'
import { privateFolder } from '../platform/disk/private-folder.ts'
import { publicPath } from '../platform/files/files.ts'
import { indexPath } from '../platform/files/index/file-index.ts'
import { snapshotPath } from '../platform/store/snapshot-file.ts'

const changed = (directory: string, what: string): StartError =>
  new StartError(`in ${directory}, ${what}. Put the file back, and run the command again`)

/** @throws {StartError} if the manifest was changed since the plan was made */
export const openArchive = (directory: string, base: BaseId | undefined): Promise<Archive> =>
  Archive.open(directory, base).catch((error: Error) => {
    throw error instanceof DamageError ? changed(directory, error.message) : error
  })

/**
 * The server deletes the files of its old base when it starts.
 * @param moved the logs whose live files go, because the donor's begin elsewhere
 * @throws {StartError} if a file of the donor was changed since the plan was made
 */
export async function giveBase(directory: string, donor: Archive, moved: readonly string[]): Promise<void> {
  const { cut, erasedAt } = donor.manifest!
  await clearStaging(directory)
  const outdated = moved.flatMap((log) => [publicPath(directory, log), indexPath(directory, log)])
  for (const path of [...outdated, snapshotPath(directory)]) await rm(path, { force: true })
  if (erasedAt > 0) await writeFile(uncleanPath(directory), '')
  await mkdir(archiveFolder(directory), { recursive: true })
  for (const name of [...donor.stated.keys(), manifestName(cut)]) {
    const [path, stated] = [archivePath(directory, name), donor.stated.get(name)]
    // A piece may be a link to a live file, and longer than the manifest says.
    await rm(path, { force: true })
    await copyFile(archivePath(donor.directory, name), path).catch((error: NodeJS.ErrnoException) => {
      throw error.code === 'ENOENT' ? changed(donor.directory, `archive/${name} is missing`) : error
    })
    if (stated !== undefined) {
      if (!(await isWhole(path, stated))) throw changed(donor.directory, `archive/${name} was changed`)
      await truncate(path, stated.bytes)
    }
    await syncPath(path)
  }
  for (const folder of [archiveFolder(directory), privateFolder(directory)]) await syncPath(folder)
}
