/** Where a snapshot's files are: in `archive/` once it counts, and in a staging folder `private/cut-<k>/` before. */
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { ARCHIVE } from '../../compaction/manifest.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'

export const archiveFolder = (directory: string): string => join(directory, ARCHIVE)
export const archivePath = (directory: string, name: string): string => join(directory, ARCHIVE, name)

export const stagingFolder = (directory: string, cut: number): string => join(privateFolder(directory), `cut-${cut}`)

export const LIVE_ENDING = '.live'
/** The next live file of a log. */
export const stagedLivePath = (directory: string, cut: number, log: string): string =>
  join(stagingFolder(directory, cut), log + LIVE_ENDING)

/** While this file exists, private files may hold lines that were erased. */
export const uncleanPath = (directory: string): string => join(privateFolder(directory), 'unclean')

export async function stagingFolders(directory: string): Promise<string[]> {
  const inside = privateFolder(directory)
  const names = await readdir(inside).catch(ifMissing([]))
  return names.filter((name) => /^cut-\d+$/.test(name)).map((name) => join(inside, name))
}

/** Deletes all staging folders, except that of one compaction. */
export async function clearStaging(directory: string, except = 0): Promise<void> {
  for (const folder of await stagingFolders(directory))
    if (folder !== stagingFolder(directory, except)) await rm(folder, { recursive: true, force: true })
}
