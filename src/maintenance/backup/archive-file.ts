/** A file as the destination of an archive. One rename replaces it, when the new one is durable and was read back (E3). */
import { randomBytes } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { copyFile, link, open, readdir, realpath, rename, rm, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import { syncPath } from '../../platform/disk/atomic.ts'
import { isFull } from '../../platform/disk/full.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import type { Stage } from './check.ts'
import { hasLostLines } from './continues.ts'
import type { Backup } from './format.ts'
import type { Destination } from './pack.ts'
import { type Archive, readArchive } from './unpack.ts'

const PART_ENDING = /^\.[0-9a-f]{8}\.part$/

export type ArchiveFile = Destination & {
  /** Where the archive is until it is complete. */
  partPath: string
  /** Removes the archive, unless it was committed. */
  close(): Promise<void>
}

/** The file is opened when its bytes are first asked for. */
export const archiveAt = (path: string): Archive => ({
  name: path,
  bytes: { [Symbol.asyncIterator]: () => createReadStream(path)[Symbol.asyncIterator]() },
})

/** @throws {StartError} unless the file is new, empty, or a whole backup */
export async function openArchiveFile(name: string, stage: Stage, note: (text: string) => void): Promise<ArchiveFile> {
  const old = await readOld(name, stage)
  const path = await realpath(name).catch(ifMissing(name))
  await removeParts(path)
  const partPath = `${path}.${randomBytes(4).toString('hex')}.part`
  const file = await open(partPath, 'wx', 0o600)
  const explain = (error: Error): never => {
    throw isFull(error) ? new StartError(`no backup was made: the disk of ${name} is full`) : error
  }
  return {
    name,
    old,
    partPath,
    write: (bytes) => file.appendFile(bytes).catch(explain),
    async commit(backup) {
      await file.sync().catch(explain)
      await file.close()
      await readArchive(archiveAt(partPath), stage)
      if (old !== null && hasLostLines(old, backup)) {
        const earlier = `${path}.earlier-${old.head.position}-${old.head.digest}`
        await link(path, earlier).catch((error) => (error.code === 'EEXIST' ? undefined : copyFile(path, earlier)))
        await syncPath(earlier)
        note(
          `${earlier} is kept, with any lines that were erased since, because it has lines that the cluster has lost`,
        )
      }
      await rename(partPath, path)
      await syncPath(dirname(path))
    },
    close: () => file.close().finally(() => rm(partPath, { force: true })),
  }
}

async function readOld(path: string, stage: Stage): Promise<Backup | null> {
  const found = await stat(path).catch(ifMissing(null))
  if (found?.isDirectory()) throw new StartError(`${path} is a folder — give the name of a file, or leave out --tar`)
  if (found?.isFile() === false) throw new StartError(`${path} is no ordinary file — give - for the standard output`)
  if (!found?.size) return null
  return readArchive(archiveAt(path), stage).catch((error: Error) => {
    throw error instanceof StartError ? new StartError(`${error.message.split(' — ')[0]} — choose a new file`) : error
  })
}

/** A run that was killed has left its part. One that still writes loses its part here, and so replaces nothing. */
async function removeParts(path: string): Promise<void> {
  const [folder, own] = [dirname(path), basename(path)]
  for (const name of await readdir(folder))
    if (name.startsWith(own) && PART_ENDING.test(name.slice(own.length))) await rm(join(folder, name), { force: true })
}
