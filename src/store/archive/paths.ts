/**
 * The paths of a snapshot's files, which are the result of a compaction. Compactions are numbered. The files of
 * compaction k are first written to the staging folder `private/cut-<k>/`, and are moved to `archive/` when the server
 * switches to that snapshot.
 */
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { ifMissing } from '../../platform/disk/missing.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { ARCHIVE } from '../compaction/manifest.ts'

export const archiveFolder = (directory: string): string => join(directory, ARCHIVE)
export const archivePath = (directory: string, name: string): string => join(directory, ARCHIVE, name)

export const stagingFolder = (directory: string, compaction: number): string =>
  join(privateFolder(directory), `cut-${compaction}`)

export const LIVE_ENDING = '.live'
/** The file that will replace `<log>.jsonl` at the switch. */
export const stagedLivePath = (directory: string, compaction: number, log: string): string =>
  join(stagingFolder(directory, compaction), log + LIVE_ENDING)

/** While this file exists, private files such as the journal may contain erased lines, and must be purged of them. */
export const purgeMarkerPath = (directory: string): string => join(privateFolder(directory), 'unclean')

export async function stagingFolders(directory: string): Promise<string[]> {
  const privatePath = privateFolder(directory)
  const names = await readdir(privatePath).catch(ifMissing([]))
  return names.filter((name) => /^cut-\d+$/.test(name)).map((name) => join(privatePath, name))
}

/** Deletes all staging folders, except that of one compaction. */
export async function clearStaging(directory: string, keptCompaction = 0): Promise<void> {
  for (const folder of await stagingFolders(directory))
    if (folder !== stagingFolder(directory, keptCompaction)) await rm(folder, { recursive: true, force: true })
}

/** Like `clearStaging`, but the live files of one compaction stay. */
export async function clearBuilt(directory: string, compaction: number): Promise<void> {
  const folder = stagingFolder(directory, compaction)
  await clearStaging(directory, compaction)
  for (const name of await readdir(folder).catch(ifMissing([])))
    if (!name.endsWith(LIVE_ENDING)) await rm(join(folder, name), { recursive: true, force: true })
}
