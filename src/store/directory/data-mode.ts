/**
 * Applies the setting DATA_MODE, the Unix permissions of a server's data files, which decide who may read the data. A
 * process applies it at its start to the files that exist, and sets its umask for those that it will create.
 */
import { chmodSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { Config } from '../../platform/config/config.ts'
import type { Logger } from '../../platform/logger/logger.ts'

const PERMISSION_BITS = 0o777
const READ_BITS = 0o444
/** Such as set-group-ID, with which a folder passes its group on to new files. */
const SPECIAL_BITS = 0o7000

/** Whoever may read the files may enter the folders. */
const folderModeOf = (dataMode: number): number => dataMode | ((dataMode & READ_BITS) >> 2)

/** The umask with which new files get DATA_MODE. */
export const maskOf = (dataMode: number): number => PERMISSION_BITS & ~folderModeOf(dataMode)

/**
 * Gives DATA_MODE to a directory, to everything in it, and to all files that this process makes from now on. It leaves
 * the keys alone, and follows no link inside the directory. A failure is only a warning, because some file systems have
 * no modes.
 */
export function applyDataMode(directory: string, { dataMode, keysDir }: Config, logger: Logger): void {
  const folderMode = folderModeOf(dataMode)
  process.umask(maskOf(dataMode))
  const failures: string[] = []
  const visit = (path: string): void => {
    if (path === keysDir) return
    try {
      const stats = statSync(path)
      const mode = stats.isDirectory() ? folderMode : dataMode
      if ((stats.mode & PERMISSION_BITS) !== mode) chmodSync(path, (stats.mode & SPECIAL_BITS) | mode)
      if (!stats.isDirectory()) return
      for (const entry of readdirSync(path, { withFileTypes: true }))
        if (entry.isFile() || (entry.isDirectory() && entry.name !== 'lost+found')) visit(join(path, entry.name))
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      if (code !== 'ENOENT') failures.push(message)
    }
  }
  visit(directory)
  if (failures.length > 0)
    logger.warn(
      { files: failures.length, first: failures[0] },
      'DATA_MODE could not be set; others may be able to read the data',
    )
}
