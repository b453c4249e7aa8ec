/**
 * Gives a server's directory its layout, with either engine. At the top are the public files, `archive/` and the
 * marker, which are the same on all servers. The rest is in `private/`. Formats 1 to 3 are flat: all is at the top.
 *
 * A version that knows only flat directories takes the marker (marker.ts) for a newer checkpoint, and refuses it.
 *
 * Whenever a kill or a power cut interrupts the work, these rules hold:
 * 1. While the checkpoint is at the top, the flat directory is whole, and it alone counts. Whatever `private/` holds
 *    then is from another time, as after a backup was restored over the directory.
 * 2. The marker replaces that checkpoint only when a copy of it is durable in `private/`.
 * 3. Other files move only when the marker is durable. Each start moves those that are left.
 * 4. The checkpoint in `private/` gets the current format only when all moves are durable. A journal file that is at
 *    the top after that is from another time.
 * 5. Files from another time are set aside, never mixed with the others. Only files without data are deleted.
 */
import { existsSync, readdirSync } from 'node:fs'
import { mkdir, readdir, readFile, rename, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { replaceFile, retryWhenFull, syncPath } from '../../platform/disk/atomic.ts'
import { readChecked } from '../../platform/disk/checked-json.ts'
import { DamageError, reading } from '../../platform/disk/damage.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { segmentPath } from '../journal/segments.ts'
import { asideName, isAside, movablePaths, moveAside } from './aside.ts'
import { type CheckpointFile, FOLLOWER_FILE, PLAIN_FORMAT, refuseNewer, SAVED_FILE } from './format.ts'
import { hasMarker, putMarker, readMarker, refuseUnknownLevel } from './marker.ts'
import { checkMounts } from './mounts.ts'

const FLAT_SEGMENT = /^journal-(\d+)\.jsonl$/
const FLAT_OTHERS: ReadonlySet<string> = new Set(['window', 'cluster.json', 'suspect'])
/** Free journal files, and files that were still being written. */
const FLAT_WITHOUT_DATA =
  /^(?:journal-\d+\.free|(?:journal\.free|(?:server|log|cluster)\.json|window|suspect)\.new|[a-z_]+\.jsonl\.mended)$/

export type LayoutOptions = { directory: string; logger: Logger; onFull(): void }

/** Whether an engine has used a directory, in either layout. A start that was refused leaves only the marker. */
export function hasCheckpoint(directory: string, file: CheckpointFile): boolean {
  if (existsSync(join(privateFolder(directory), file))) return true
  if (hasMarker(directory, file)) return readdirSync(directory).some((name) => name.endsWith('.jsonl'))
  return existsSync(join(directory, file))
}

/**
 * Whether a directory is flat, or new. Changes nothing.
 * @throws {StartError} if a newer version wrote it
 */
export async function isFlat(directory: string, file: CheckpointFile): Promise<boolean> {
  const top = await readStated(directory, file)
  if (top !== null) return top.format < PLAIN_FORMAT
  // The file that is missing or damaged was a checkpoint or a marker. The other files show which.
  if ((await readdir(directory)).some((name) => FLAT_SEGMENT.test(name))) return true
  return (await privateData(directory)).length === 0
}

/**
 * Gives the layout to a directory that this process has locked, whether it is new, flat or partly moved. It waits
 * while the disk is full.
 * @throws {StartError} if a newer version wrote the directory, or a part is mounted apart. Then nothing was changed.
 */
export function arrange(options: LayoutOptions, file: CheckpointFile): Promise<void> {
  const { directory, onFull } = options
  const inside = privateFolder(directory)
  return retryWhenFull(async () => {
    checkMounts(directory)
    const wasFlat = await isFlat(directory, file)
    const isMoved = !wasFlat && ((await readStated(inside, file))?.format ?? 0) >= PLAIN_FORMAT
    await mkdir(inside, { recursive: true })
    await syncPath(directory)
    const other = file === SAVED_FILE ? FOLLOWER_FILE : SAVED_FILE
    if (hasMarker(directory, other) && !hasCheckpoint(directory, other)) await rm(join(directory, other))
    if (wasFlat) await takeCheckpoint(options, file)
    putMarker(directory, file)
    await moveRest(options, isMoved)
    // A process that was killed may have left moves that are not durable.
    for (const folder of [inside, directory]) await syncPath(folder)
  }, onFull)
}

/** Rules 1 and 2. */
async function takeCheckpoint(options: LayoutOptions, file: CheckpointFile): Promise<void> {
  const { directory, logger } = options
  const inside = privateFolder(directory)
  const [from, to] = [join(directory, file), join(inside, file)]
  const top = await readStated(directory, file)
  const isCopied = top !== null && (await readStated(inside, file))?.text === top.text
  const strays = (await privateData(directory)).filter((path) => path !== to || !isCopied)
  await setStraysAside(options, strays)
  if (!existsSync(from)) return
  logger.info(`${directory} has an older format; its private files move to ${inside}`)
  if (top !== null) return replaceFile(to, top.text)
  // No version can use a damaged checkpoint, and the disk may be unable to read it.
  await rename(from, to)
  await syncPath(inside)
}

/** Rules 3 and 4. */
async function moveRest(options: LayoutOptions, isMoved: boolean): Promise<void> {
  const { directory } = options
  const inside = privateFolder(directory)
  const strays: string[] = []
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const { name } = entry
    const from = join(directory, name)
    const segment = FLAT_SEGMENT.exec(name)?.[1]
    if (FLAT_WITHOUT_DATA.test(name)) await rm(from)
    else if (isAside(name) && entry.isDirectory()) await moveOldAside(from, join(inside, name))
    else if (segment !== undefined || FLAT_OTHERS.has(name)) {
      const to = segment === undefined ? join(inside, name) : segmentPath(inside, Number(segment))
      if (isMoved || existsSync(to)) strays.push(from)
      else await rename(from, to)
    }
  }
  await setStraysAside(options, strays)
}

async function moveOldAside(from: string, to: string): Promise<void> {
  for (const name of await readdir(from))
    if (asideName(name) !== name) await rename(join(from, name), join(from, asideName(name)))
  await syncPath(from)
  // A restored backup brings back a folder that has moved already.
  let unused = to
  for (let count = 2; existsSync(unused); count++) unused = `${to}-${count}`
  await rename(from, unused)
}

async function setStraysAside({ directory, logger }: LayoutOptions, paths: readonly string[]): Promise<void> {
  if (paths.length === 0) return
  const aside = await moveAside(directory, paths)
  logger.warn({ aside }, `${directory} holds files of two formats; those that do not count were moved to ${aside}`)
}

const privateData = async (directory: string): Promise<string[]> =>
  (await movablePaths(privateFolder(directory))).filter((path) => !/^marker$|\.new$/.test(basename(path)))

/**
 * Reads a marker or a checkpoint.
 * @returns null if it is missing or damaged
 * @throws {StartError} if a newer version wrote it
 */
async function readStated(folder: string, file: CheckpointFile): Promise<{ text: string; format: number } | null> {
  const path = join(folder, file)
  let stated: { text: string; format: number }
  try {
    const text = await reading(path, () => readFile(path, 'utf8'))
    stated = { text, format: (readChecked(text) as { format: number }).format }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (error instanceof DamageError || code === undefined || code === 'ENOENT') return null
    throw error
  }
  const level = readMarker(stated.text)
  if (level === null) refuseNewer(stated.format, path)
  else refuseUnknownLevel(folder, level)
  return stated
}
