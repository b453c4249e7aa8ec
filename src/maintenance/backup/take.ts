/** Makes a backup in a folder, or brings one up to date (E1 to E4). */

import { mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import { syncPath } from '../../platform/disk/atomic.ts'
import { isFull } from '../../platform/disk/full.ts'
import { lockDirectory } from '../../platform/disk/lock.ts'
import { ignoreInGit } from '../../platform/keys/git.ts'
import { showBytes } from '../../protocol/display/files.ts'
import type { Inventory } from '../../server/storage/inventory.ts'
import { assemble, wantedFile } from '../../store/files/assemble.ts'
import { type Attempts, beginAttempts, type CopyOptions, copyFromAny, leaveMark, planBackup } from './attempts.ts'
import { checkBackup } from './check.ts'
import { protectReplaced } from './continues.ts'
import { contentOf, keepOnly, requireOwn, shrinkTo } from './folder.ts'
import { type Backup, type BackupFile, FILES, openBackup, pathIn, readHead, sizeOf, writeHead } from './format.ts'
import type { Source } from './source.ts'

export type TakeOptions = CopyOptions & { folder: string }

type Copy = { backup: Backup; source: Source; marks: readonly string[] }

type Run = Attempts & {
  /** The files of the last attempt, and the length of each file that is complete. */
  wanted: BackupFile[]
  complete: Map<string, number>
}

/**
 * @returns the backup, and how many bytes have come over the network
 * @throws {StartError | NoSource} and errors of the file system. An earlier backup in the folder is then still good.
 */
export async function takeBackup(options: TakeOptions): Promise<{ backup: Backup; fetched: number }> {
  const { folder } = options
  await requireOwn(folder)
  const lock = await lockDirectory(folder)
  try {
    const old = await openOld(folder)
    await mkdir(join(folder, FILES), { recursive: true, mode: 0o700 })
    if (old === null) ignoreInGit(folder, '*')
    const run: Run = { ...beginAttempts(options, folder, old), wanted: [], complete: new Map() }
    const { backup, source } = await copyAndCommit(run)
    await keepOnly(folder, backup.files)
    await leaveMark(run, source, backup)
    return { backup, fetched: run.fetched }
  } finally {
    await lock.release()
  }
}

async function openOld(folder: string): Promise<Backup | null> {
  try {
    return (await readHead(folder)) && (await openBackup(folder))
  } catch (error) {
    throw error instanceof StartError ? new StartError(`${error.message} — choose a new folder`) : error
  }
}

async function copyAndCommit(run: Run): Promise<Copy> {
  const { folder } = run
  try {
    const copy = await copyFromAny(
      run,
      (source, inventory) => copyFrom(run, source, inventory),
      () => keepOnly(folder, [...(run.old?.files ?? []), ...run.wanted]),
    )
    const { backup, marks } = copy
    await syncPath(join(folder, FILES))
    await syncPath(folder)
    // The user may have no right to read the folder above.
    await syncPath(dirname(folder)).catch(() => {})
    await checkBackup(backup, run.stage)
    if (run.old !== null) await protectReplaced(run.old, backup, marks)
    writeHead(folder, backup.head)
    return copy
  } catch (error) {
    if (!isFull(error as Error)) throw error
    // The error may have come just after the new backup.json got its name.
    await shrinkTo(folder, (await openOld(folder))?.files ?? [])
    throw new StartError(`the disk of ${folder} is full; the backup takes ${showBytes(sizeOf(run.wanted))}`)
  }
}

/** @returns null if the source no longer has the files of this inventory */
async function copyFrom(run: Run, source: Source, inventory: Inventory): Promise<Copy | null> {
  const { folder, complete } = run
  const backup = await planBackup(run, source, inventory)
  if (backup === null) return null
  const { files } = backup
  run.wanted = files
  const present = await contentOf(join(folder, FILES))
  for (const name of complete.keys()) if (!present.includes(name)) complete.delete(name)
  const due = files.filter(({ name, stated }) => stated.bytes !== (complete.get(name) ?? 0))
  const onChunk = run.stage('copying', sizeOf(due))
  const onBytes = (count: number): void => {
    run.fetched += count
    run.stalledAt = null
  }
  for (const { name, remote, stated } of due) {
    // A segment is often the beginning of an earlier live file.
    const earlier = present.filter((other) => other !== name && other.startsWith(`${name.split('.')[0]}.after-`))
    const wanted = wantedFile(
      remote,
      stated,
      earlier.map((other) => pathIn(folder, other)),
    )
    if (!(await assemble(pathIn(folder, name), wanted, { source, onBytes, onChunk }))) return null
    complete.set(name, stated.bytes)
    run.stalledAt = null
  }
  return { backup, source, marks: inventory.marks ?? [] }
}
