/**
 * The steps by which layout.ts migrates a flat directory, of the formats 1 to 3. There, everything is at the top, also
 * the checkpoint file. The marker takes that file's place, so that such a release sees a newer format and refuses.
 *
 * Whenever a kill or a power cut interrupts the migration, these invariants are true:
 * 1. While the checkpoint is at the top, the flat directory is complete, and it alone counts. Whatever `private/`
 *    contains then is from another time, as after a backup was restored over the directory.
 * 2. The marker replaces that checkpoint only when a copy of it is durable in `private/`.
 * 3. Other files move only when the marker is durable. Each start moves those that are left.
 * 4. The checkpoint in `private/` gets the current format only when all moves are durable. A journal file that is at
 *    the top after that is from another time.
 * 5. Files from another time are set aside, never mixed with the others. Only files without data are deleted.
 */
import { existsSync } from 'node:fs'
import { readdir, readFile, rename, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { replaceFile, syncPath } from '../../../platform/disk/atomic.ts'
import { readChecked } from '../../../platform/disk/checked-json.ts'
import { DamageError, reading } from '../../../platform/disk/damage.ts'
import { privateFolder } from '../../../platform/disk/private-folder.ts'
import type { Logger } from '../../../platform/logger/logger.ts'
import { segmentPath } from '../../journal/segments.ts'
import { asideName, isAside, movablePaths, moveAside } from '../aside.ts'
import { type CheckpointFile, PLAIN_FORMAT, refuseNewer } from '../format.ts'
import { readMarker, refuseUnknownLevel } from '../marker.ts'

const FLAT_SEGMENT = /^journal-(\d+)\.jsonl$/
const FLAT_PRIVATE_FILES: ReadonlySet<string> = new Set(['window', 'cluster.json', 'suspect'])
/** Free journal files, and files that were still being written. */
const FLAT_WITHOUT_DATA =
  /^(?:journal-\d+\.free|(?:journal\.free|(?:server|log|cluster)\.json|window|suspect)\.new|[a-z_]+\.jsonl\.mended)$/

export type LayoutOptions = { directory: string; logger: Logger; onFull(): void }

/**
 * Whether a directory is flat, or new. Changes nothing.
 * @throws {StartError} if a newer version wrote it
 */
export async function isFlat(directory: string, file: CheckpointFile): Promise<boolean> {
  const topFile = await readFormat(directory, file)
  if (topFile !== null) return topFile.format < PLAIN_FORMAT
  // The file that is missing or damaged was a checkpoint or a marker. The other files show which.
  if ((await readdir(directory)).some((name) => FLAT_SEGMENT.test(name))) return true
  return (await privateDataPaths(directory)).length === 0
}

/** A checkpoint of the first format with `private/` marks a finished migration. */
export const isMigrated = async (directory: string, file: CheckpointFile): Promise<boolean> =>
  ((await readFormat(privateFolder(directory), file))?.format ?? 0) >= PLAIN_FORMAT

/** Sets aside what `private/` has from another time, and copies the flat checkpoint there (invariants 1 and 2). */
export async function copyCheckpointToPrivate(options: LayoutOptions, file: CheckpointFile): Promise<void> {
  const { directory, logger } = options
  const privatePath = privateFolder(directory)
  const from = join(directory, file)
  const to = join(privatePath, file)
  const topFile = await readFormat(directory, file)
  // An identical copy in `private/` comes from an interrupted migration, and is not from another time.
  const isCopied = topFile !== null && (await readFormat(privatePath, file))?.text === topFile.text
  const strays = (await privateDataPaths(directory)).filter((path) => path !== to || !isCopied)
  await setStraysAside(options, strays)
  if (!existsSync(from)) return
  logger.info(`${directory} has an older format; its private files move to ${privatePath}`)
  if (topFile !== null) return replaceFile(to, topFile.text)
  // A damaged checkpoint is moved instead of copied: no version can use it, and the disk may be unable to read it.
  await rename(from, to)
  await syncPath(privatePath)
}

/** Moves the remaining private files, or sets them aside if the migration had ended before (invariants 3 and 4). */
export async function moveOtherFiles(options: LayoutOptions, wasMigrated: boolean): Promise<void> {
  const { directory } = options
  const privatePath = privateFolder(directory)
  const strays: string[] = []
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const { name } = entry
    const from = join(directory, name)
    const segment = FLAT_SEGMENT.exec(name)?.[1]
    if (FLAT_WITHOUT_DATA.test(name)) await rm(from)
    else if (isAside(name) && entry.isDirectory()) await moveOldAside(from, join(privatePath, name))
    else if (segment !== undefined || FLAT_PRIVATE_FILES.has(name)) {
      const to = segment === undefined ? join(privatePath, name) : segmentPath(privatePath, Number(segment))
      if (wasMigrated || existsSync(to)) strays.push(from)
      else await rename(from, to)
    }
  }
  await setStraysAside(options, strays)
}

/** Moves a folder of damaged files that an old version has set aside. */
async function moveOldAside(from: string, to: string): Promise<void> {
  for (const name of await readdir(from))
    if (asideName(name) !== name) await rename(join(from, name), join(from, asideName(name)))
  await syncPath(from)
  // A restored backup brings back a folder that has moved already.
  let unusedPath = to
  for (let count = 2; existsSync(unusedPath); count++) unusedPath = `${to}-${count}`
  await rename(from, unusedPath)
}

async function setStraysAside({ directory, logger }: LayoutOptions, paths: readonly string[]): Promise<void> {
  if (paths.length === 0) return
  const aside = await moveAside(directory, paths)
  logger.warn({ aside }, `${directory} contains files of two formats; those that do not count were moved to ${aside}`)
}

const privateDataPaths = async (directory: string): Promise<string[]> =>
  (await movablePaths(privateFolder(directory))).filter((path) => !/^marker$|\.new$/.test(basename(path)))

/**
 * Reads a marker or a checkpoint.
 * @returns null if it is missing or damaged
 * @throws {StartError} if a newer version wrote it
 */
async function readFormat(folder: string, file: CheckpointFile): Promise<{ text: string; format: number } | null> {
  const path = join(folder, file)
  let content: { text: string; format: number }
  try {
    const text = await reading(path, () => readFile(path, 'utf8'))
    content = { text, format: (readChecked(text) as { format: number }).format }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (error instanceof DamageError || code === undefined || code === 'ENOENT') return null
    throw error
  }
  const level = readMarker(content.text)
  if (level === null) refuseNewer(content.format, path)
  else refuseUnknownLevel(folder, level)
  return content
}
