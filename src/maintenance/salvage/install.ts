/** Puts a new folder in place of the damaged one (N8). */
import { renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { syncPathSync } from '../../platform/disk/atomic.ts'
import { serverFolders } from '../../platform/disk/marks.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { noteCluster } from '../../platform/process/cluster-note.ts'
import { stateFile } from '../../ref/state-file.ts'
import { isAside } from '../../store/directory/aside.ts'
import { BUILTIN_CHECKPOINT_FILE, restoredPath, salvagedPath } from '../../store/directory/format.ts'
import { PUBLIC_FILE_NAME } from '../../store/files/check.ts'
import { namesIn } from './survey.ts'

/** The new folder is made here. If that is interrupted, an erasure deletes it like all that is set aside (N5). */
export const stagingOf = (directory: string): string => join(privateFolder(directory), 'damaged-unfinished')

/** Whether the new folder replaces this entry of the old one. */
const isReplaced = (name: string): boolean =>
  PUBLIC_FILE_NAME.test(name) ||
  /^(journal-|\.?lock-)/.test(name) ||
  ['archive', 'private', 'registry.json', 'cluster.json', 'window', BUILTIN_CHECKPOINT_FILE].includes(name)

/** The moment that decides. */
export function commit(dataDir: string, directory: string): void {
  renameSync(stagingOf(directory), salvagedPath(dataDir))
  syncPathSync(dataDir)
}

/** Deletes the old folder, and leaves the new one for the first server that starts. It may be repeated. */
export function completeInstallation(dataDir: string): void {
  const salvaged = salvagedPath(dataDir)
  for (const old of [...serverFolders(dataDir), restoredPath(dataDir)]) {
    const move = (from: string, name: string, to: string): void => renameSync(join(from, name), join(to, name))
    // What earlier repairs have set aside stays, and so does whatever a person has put there.
    for (const name of namesIn(privateFolder(old)).filter(isAside))
      move(privateFolder(old), name, privateFolder(salvaged))
    for (const name of namesIn(old)) if (!isReplaced(name)) move(old, name, salvaged)
    for (const folder of [privateFolder(salvaged), salvaged]) syncPathSync(folder)
    rmSync(old, { recursive: true, force: true })
  }
  // ref and the brokers must not expect the former identity (E6).
  rmSync(stateFile(join(dataDir, 'ref')), { force: true })
  noteCluster(dataDir, undefined)
  for (const folder of [join(dataDir, 'ref'), dataDir]) syncPathSync(folder)
  renameSync(salvaged, restoredPath(dataDir))
  syncPathSync(dataDir)
}
