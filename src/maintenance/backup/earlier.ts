/**
 * E3: keeps a backup of which nobody can tell whether the cluster continues it. It becomes a folder inside the new one.
 */
import { copyFile, link, mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { syncPath } from '../../platform/disk/atomic.ts'
import { contentOf } from './folder.ts'
import { type Backup, FILES, pathIn, writeHead } from './format.ts'

export const isEarlier = (name: string): boolean => /^earlier-\d+-[0-9a-f]{16}$/.test(name)

/** The names of such folders. */
export const earlierIn = async (folder: string): Promise<string[]> => (await contentOf(folder)).filter(isEarlier)

/** Only the operator deletes these. A cap would have to drop what may be the only copy, or stop the backups. */
export async function keepAsEarlier({ folder, head, files }: Backup): Promise<void> {
  const target = join(folder, `earlier-${head.position}-${head.digest}`)
  await mkdir(join(target, FILES), { recursive: true, mode: 0o700 })
  const present = new Set(await contentOf(join(folder, FILES)))
  for (const { name } of files.filter((file) => present.has(file.name))) {
    const from = pathIn(folder, name)
    const to = pathIn(target, name)
    // An interrupted run may have left it.
    await rm(to, { force: true })
    await link(from, to).catch(() => copyFile(from, to))
    await syncPath(to)
  }
  await syncPath(join(target, FILES))
  writeHead(target, head)
  await syncPath(folder)
}
