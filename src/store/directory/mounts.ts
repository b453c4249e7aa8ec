/** Checks that a server's directory is one file system, because compactions and repairs rename files within it. */
import { existsSync, renameSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { archiveFolder } from '../archive/paths.ts'

const ABSENT = '.no-such-file'

/** @throws {StartError} if one of its folders is mounted apart */
export function checkMounts(directory: string): void {
  const apart = [archiveFolder(directory), privateFolder(directory)].find((folder) => isApart(folder, directory))
  if (apart === undefined) return
  const rule = "a server's folder must be one file system"
  throw new StartError(`${apart} is on a mount of its own, but ${rule}; put all of ${directory} on one`)
}

function isApart(folder: string, directory: string): boolean {
  if (!existsSync(folder)) return false
  try {
    // A bind mount may have the same device. Linux compares the mounts before it looks for the file.
    renameSync(join(folder, ABSENT), join(directory, ABSENT))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EXDEV') return true
  }
  return statSync(folder).dev !== statSync(directory).dev
}
