/** Which folders may be written to, and what is removed from a backup's. */
import { existsSync, realpathSync } from 'node:fs'
import { readdir, rm, stat, truncate } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import { syncPath } from '../../platform/disk/atomic.ts'
import { isLockFile } from '../../platform/disk/lock.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { BUILTIN_CHECKPOINT_FILE, LOG_CHECKPOINT_FILE } from '../../store/directory/format.ts'
import { hasMarker } from '../../store/directory/marker.ts'
import { serversIn } from '../../store/files/server-folders.ts'
import { type BackupFile, FILES, HEAD_FILE, isFileName, pathIn } from './format.ts'

/** What file systems, git and file managers leave in a folder, and Compasso's note of peers. */
const NO_CONTENT = /^(?:lost\+found|\.git(?:keep|ignore)|\.peers|\.DS_Store|\._.+|Thumbs\.db|desktop\.ini)$/
const SHOWN_NAMES = 3

const isContent = (name: string): boolean => !NO_CONTENT.test(name) && !isLockFile(name)

/** The names that keep a folder from being empty. */
export const contentOf = async (folder: string): Promise<string[]> =>
  (await readdir(folder).catch(ifMissing([]))).filter(isContent).sort()

export const showNames = (names: readonly string[]): string =>
  names.slice(0, SHOWN_NAMES).join(', ') + (names.length > SHOWN_NAMES ? ` and ${names.length - SHOWN_NAMES} more` : '')

/** @throws {StartError} unless the folder is new, empty, or has what an earlier run has written */
export async function requireOwn(folder: string): Promise<void> {
  const names = await contentOf(folder)
  if (names.includes(HEAD_FILE)) return
  const inside = (await contentOf(join(folder, FILES))).filter((name) => !isFileName(name))
  const foreign = names.filter((name) => name !== FILES && name !== `${HEAD_FILE}.new`)
  foreign.push(...inside.map((name) => `${FILES}/${name}`))
  if (foreign.length > 0)
    throw new StartError(`${folder} is neither empty nor a backup: it has ${showNames(foreign)} — choose a new folder`)
}

/** The command's DATA_DIR need not be the cluster's, so any folder of servers counts. @throws {StartError} */
export async function requireOutsideData(folder: string, dataDir: string): Promise<void> {
  let existing = folder
  while (!existsSync(existing)) existing = dirname(existing)
  const own = existsSync(dataDir) ? realpathSync(dataDir) : null
  for (let at = realpathSync(existing); at !== dirname(at); at = dirname(at))
    if (at === own || (await hasServers(at)))
      throw new StartError(`a backup in the data directory ${at} would be lost with it — choose a folder outside`)
}

async function hasServers(folder: string): Promise<boolean> {
  const servers = (await serversIn(folder).catch(() => [])).map((name) => join(folder, name))
  return servers.some((server) => hasMarker(server, BUILTIN_CHECKPOINT_FILE) || hasMarker(server, LOG_CHECKPOINT_FILE))
}

/** Deletes all other files that a run has made. */
export async function keepOnly(folder: string, files: readonly BackupFile[]): Promise<void> {
  const kept = new Set(files.map(({ name }) => name))
  for (const name of await contentOf(join(folder, FILES)))
    if (isFileName(name) && !kept.has(name)) await rm(pathIn(folder, name))
  await syncPath(join(folder, FILES))
}

/** Gives back all room that later runs have taken beside a backup's files. */
export async function shrinkTo(folder: string, files: readonly BackupFile[]): Promise<void> {
  await rm(join(folder, `${HEAD_FILE}.new`), { force: true })
  await keepOnly(folder, files)
  for (const { name, stated } of files) {
    const found = await stat(pathIn(folder, name)).catch(ifMissing(null))
    // A file with a second name may belong to a later backup too, as after `cp -al`.
    if (found?.nlink === 1 && found.size > stated.bytes) await truncate(pathIn(folder, name), stated.bytes)
  }
}
