/** Sets files aside in a folder `private/damaged-<time>`, where a person can examine them. */
import { mkdir, readdir, rename } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { syncPath } from '../../platform/disk/atomic.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'

export const isAside = (name: string): boolean => name.startsWith('damaged-')

/** The name of a file that is set aside. Only public files end in `.jsonl`. */
export const asideName = (name: string): string => (name.endsWith('.jsonl') ? `${name}.damaged` : name)

/** Makes such a folder in a server's directory. */
export async function makeAside(directory: string): Promise<string> {
  const aside = join(privateFolder(directory), `damaged-${new Date().toISOString().replaceAll(/[:.]/g, '-')}`)
  await mkdir(aside, { recursive: true })
  await syncPath(privateFolder(directory))
  return aside
}

/** Moves files of a server's directory into a new folder, durably. @returns that folder */
export async function moveAside(directory: string, paths: readonly string[]): Promise<string> {
  const aside = await makeAside(directory)
  for (const path of paths) await rename(path, join(aside, asideName(basename(path))))
  for (const folder of new Set([aside, ...paths.map(dirname)])) await syncPath(folder)
  return aside
}

/** The paths of a folder's files, without locks and without what is set aside already. A missing folder has none. */
export async function movablePaths(folder: string): Promise<string[]> {
  const names = await readdir(folder).catch(ifMissing([]))
  return names.filter((name) => !isAside(name) && !/^\.?lock-/.test(name)).map((name) => join(folder, name))
}
