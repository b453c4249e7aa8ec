/**
 * Checks at the start that a server's directory is on one file system. Compactions and repairs rename files between the
 * directory and its folders `archive/` and `private/`, and a rename cannot cross a mount.
 */
import { existsSync, renameSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { archiveFolder } from '../archive/paths.ts'

const MISSING_FILE = '.no-such-file'

/** @throws {StartError} if one of the directory's folders is a mount of its own */
export function checkMounts(directory: string): void {
  const mounted = [archiveFolder(directory), privateFolder(directory)].find((folder) =>
    isSeparateMount(folder, directory),
  )
  if (mounted === undefined) return
  const requirement = "a server's folder must be one file system"
  throw new StartError(`${mounted} is on a mount of its own, but ${requirement}; put all of ${directory} on one`)
}

function isSeparateMount(folder: string, directory: string): boolean {
  if (!existsSync(folder)) return false
  try {
    // A bind mount may have the same device number. So this renames a file that does not exist: Linux compares the
    // mounts before it looks for the file, and answers EXDEV if they differ.
    renameSync(join(folder, MISSING_FILE), join(directory, MISSING_FILE))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EXDEV') return true
  }
  return statSync(folder).dev !== statSync(directory).dev
}
