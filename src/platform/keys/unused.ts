/**
 * A note beside the cluster's key says that the key was made here, and that no cluster has used it yet. It names the
 * key's file as the file system knows it, so it does not hold for a copy, such as a restored one.
 */
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'

const noteOf = (keyFile: string): string => `${keyFile}.unused`

function identityOf(file: string): string {
  const { ino, birthtimeMs, mtimeMs } = statSync(file)
  return `${ino} ${birthtimeMs} ${mtimeMs}\n`
}

export const markUnused = (keyFile: string): void => writeFileSync(noteOf(keyFile), identityOf(keyFile))

export function isUnused(keyFile: string): boolean {
  try {
    return readFileSync(noteOf(keyFile), 'utf8') === identityOf(keyFile)
  } catch {
    return false
  }
}

export function markUsed(keyFile: string): void {
  try {
    rmSync(noteOf(keyFile), { force: true })
  } catch {
    // Under Compose, the keys belong to root. There the servers share one folder, and so they see any backup.
  }
}
