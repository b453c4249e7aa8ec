/**
 * Repairs a damaged directory, so that it can be loaded again. Damaged files are set aside (aside.ts), where a person
 * can examine them; nothing is deleted. Every step can be interrupted: the next start continues.
 *
 * - `server.json` is damaged: nothing in the directory can be trusted. Everything is moved aside, and the server starts
 *   empty.
 * - The journal is damaged: it is moved aside. The public files stay up to the last checkpoint. Without a record of a
 *   view, this server counts for no quorum until it has copied the rest.
 * - A public file is damaged: it is rebuilt from its own undamaged blocks and other servers' bytes, and must then match
 *   the checkpoint. The journal stays, so what this server acknowledged still counts.
 * - The snapshot's manifest or state file is damaged: it is fetched by name. Segments are repaired while the server
 *   runs.
 * - Damaged bytes cannot be had, because the other servers have a newer snapshot: as for `server.json`.
 */
import { constants, existsSync } from 'node:fs'
import { type FileHandle, mkdir, open, rename, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { manifestName, stateFileName } from '../../compaction/manifest.ts'
import { retryWhenFull, syncPath } from '../../platform/disk/atomic.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { Archive, type SnapshotId, shownName } from '../archive/archive.ts'
import { fetchManifest } from '../archive/fetch.ts'
import { archiveFolder, archivePath } from '../archive/paths.ts'
import { assemble, fillChunk, type WantedFile, wantedFile } from '../files/assemble.ts'
import type { DamagedFile } from '../files/check.ts'
import { publicPath } from '../files/files.ts'
import { readAt, salvage } from '../files/lines.ts'
import { ask, type BlockSupply, CHUNK_BYTES, type RepairSource, writeChunk } from '../files/source.ts'
import { FileCheck, type HashedState } from '../files/sums.ts'
import { segmentPath } from '../journal/segments.ts'
import { movablePaths, moveAside } from './aside.ts'
import type { Changes } from './changes.ts'
import { SAVED_FILE, writeSaved } from './format.ts'
import type { Damage, DamagedSnapshot, Loaded } from './load.ts'

const AGAIN_MS = 500
/** After so many attempts without progress, a server that has the same snapshot would have answered. */
const FAIR_ATTEMPTS = 4

export type MendOptions = { directory: string; logger: Logger; changes: Changes; onFull(): void }

/** Where a public file is rebuilt. */
export const mendedPath = (directory: string, log: string): string => join(privateFolder(directory), `${log}.mended`)

/**
 * Moves damaged files aside that cannot be repaired. If it returns true, the directory must be loaded again; false
 * means that there was no such damage.
 */
export async function setAside(options: MendOptions, loaded: Loaded): Promise<boolean> {
  const damaged = (of: string): string | undefined => loaded.damages.find((damage) => damage.of === of)?.text
  const all = damaged('all')
  const journal = damaged('journal')
  if (all !== undefined) await setAllAside(options, all)
  else if (journal !== undefined) await setJournalAside(options, loaded, journal)
  return all !== undefined || journal !== undefined
}

/** Leaves an empty directory. @param all what is damaged */
async function setAllAside({ directory, logger, changes }: MendOptions, all: string): Promise<void> {
  for (const { log } of changes.list()) changes.repaired(log)
  const stays = [privateFolder(directory), join(directory, SAVED_FILE)]
  const paths = [...(await movablePaths(directory)), ...(await movablePaths(privateFolder(directory)))]
  const goes = paths.filter((path) => !stays.includes(path))
  const aside = await moveAside(directory, goes)
  logger.error(
    { aside },
    `${directory} is damaged: ${all}. Its content was moved to ${aside}; everything is copied from the other servers`,
  )
}

async function setJournalAside({ directory, logger }: MendOptions, loaded: Loaded, text: string): Promise<void> {
  const { saved, journal } = loaded
  const segments = journal.used.map((number) => segmentPath(privateFolder(directory), number))
  const aside = await moveAside(directory, segments)
  const begun = { ...saved, journal: [{ segment: journal.next, groups: 0, bytes: 0 }] }
  await writeSaved(directory, begun)
  const { position } = saved.checkpoint
  logger.error(
    { aside, position },
    `${directory} is damaged: ${text}. The journal was moved to ${aside}; everything after position ${position} is copied from the other servers`,
  )
}

/** Whether a server should stop waiting for bytes of its snapshot: all that answer have left that snapshot behind. */
export async function isOutdated(
  source: RepairSource,
  snapshot: SnapshotId | undefined,
  attempts: number,
): Promise<boolean> {
  if (attempts < FAIR_ATTEMPTS) return false
  const cuts = (await source.cuts?.()) ?? []
  const own = snapshot?.cut ?? 0
  return cuts.some((cut) => cut > own) && !cuts.includes(own)
}

/** The repair of the snapshot or of one public file. */
type Repair = {
  /** The name in `Changes`. */
  name: string
  /** What is damaged. */
  text: string
  /** It grows when bytes arrive. */
  readonly progress: number
  /** @returns false if no server can supply the next bytes now. Then the next attempt goes on from there. */
  attempt(source: RepairSource): Promise<boolean>
}

/**
 * Repairs the snapshot if it is damaged, and otherwise at least one public file, as soon as another server can supply
 * the bytes. Then the directory must be loaded again.
 * @param snapshot that of the checkpoint
 * @returns false if the other servers have a newer snapshot. Then everything was set aside.
 */
export async function repairDamage(
  options: MendOptions,
  damages: readonly Damage[],
  snapshot: SnapshotId | undefined,
  source: RepairSource,
): Promise<boolean> {
  const { directory, logger, changes } = options
  const ofSnapshot = damages.find((damage) => damage.of === 'snapshot')
  const repairs = ofSnapshot
    ? [snapshotRepair(options, snapshot!, ofSnapshot)]
    : damages.filter((damage) => damage.of === 'file').map((file) => fileRepair(options, file))
  for (const { name, text } of repairs) {
    changes.found(name, text)
    logger.error(`${directory} is damaged: ${text}. Repairing it with bytes from the other servers`)
  }
  for (let attempts = 1, furthest = 0; ; attempts++, await sleep(AGAIN_MS)) {
    for (const { name, attempt } of repairs) {
      if (await attempt(source)) {
        changes.repaired(name)
        return true
      }
      changes.stuck(name)
    }
    const done = repairs.reduce((sum, { progress }) => sum + progress, 0)
    if (done > furthest) [attempts, furthest] = [1, done]
    if (await isOutdated(source, snapshot, attempts)) break
  }
  await setAllAside(options, `${repairs[0]!.text}, and the other servers have removed those bytes`)
  return false
}

/**
 * Ends a repair that a running server began, without other servers. That succeeds if a person has put back the bytes
 * that were missing then.
 * @returns whether a file was repaired. Then the directory must be loaded again.
 */
export async function resumeRepair(options: MendOptions, damages: readonly Damage[]): Promise<boolean> {
  const nobody: RepairSource = { name: '', give: async () => null, next() {} }
  for (const damage of damages) {
    if (damage.of !== 'file' || !existsSync(mendedPath(options.directory, damage.log))) continue
    if (await fileRepair(options, damage).attempt(nobody)) return true
  }
  return false
}

/** Fetches the manifest and the state file, as far as they are damaged. */
function snapshotRepair(options: MendOptions, snapshot: SnapshotId, { isManifest, text }: DamagedSnapshot): Repair {
  const { directory, logger, onFull } = options
  const [manifest, stateFile] = [manifestName(snapshot.cut), stateFileName(snapshot.cut)]
  const mend = async (source: RepairSource): Promise<boolean> => {
    const replace = async (name: string): Promise<void> => {
      await mkdir(archiveFolder(directory), { recursive: true })
      const aside = await putInPlace(directory, name, archivePath(directory, name))
      logger.warn({ aside }, `${shownName(name)} was repaired with bytes from ${source.name || 'this server'}`)
    }
    if ((await Archive.open(directory, snapshot).catch(nullIfDamaged)) === null) {
      const stored = await fetchManifest(snapshot, { source })
      if (stored === null) return false
      await writeFile(mendedPath(directory, manifest), stored.bytes, { flush: true })
      await replace(manifest)
    }
    const archive = await Archive.open(directory, snapshot)
    if ((await archive.snapshot().catch(nullIfDamaged)) !== null) return true
    const wanted = wantedFile(stateFile, archive.manifest!.snapshot, [archivePath(directory, stateFile)])
    if (!(await assemble(mendedPath(directory, stateFile), wanted, { source }))) return false
    await replace(stateFile)
    return true
  }
  const name = shownName(isManifest ? manifest : stateFile)
  return { name, text, progress: 0, attempt: (source) => retryWhenFull(() => mend(source), onFull) }
}

function nullIfDamaged(error: Error): null {
  if (error instanceof DamageError) return null
  throw error
}

/** Rebuilds a public file. What an unfinished repair has left is kept: it may hold lines that no other file has. */
function fileRepair({ directory, logger, changes, onFull }: MendOptions, { log, state, text }: DamagedFile): Repair {
  const [path, mended] = [publicPath(directory, log), mendedPath(directory, log)]
  const onBytes = (): void => {
    repair.progress++
    changes.advanced(log)
  }
  const fill = 'sha256' in state ? fillByDigest(log, state) : fillByBlocks(wantedFile(log, state, [path]), onBytes)
  const attempt = async (source: RepairSource): Promise<boolean> => {
    let hasWarned = false
    const supply: BlockSupply = {
      source,
      onBytes,
      onWrongBytes() {
        // With only a digest, the file begins again, and what has come so far is worth nothing.
        if ('sha256' in state) repair.progress = 0
        if (!hasWarned)
          logger.error(
            `the bytes of ${log}.jsonl from ${source.name} do not match the checkpoint; asking another server`,
          )
        hasWarned = true
      },
    }
    const file = await open(mended, constants.O_RDWR | constants.O_CREAT)
    try {
      if (!(await retryWhenFull(() => fill(file, supply), onFull))) return false
      await file.truncate(state.bytes)
      await retryWhenFull(() => copyTail(path, file, state.bytes), onFull)
      await file.sync()
    } finally {
      await file.close()
    }
    const difference = await describeDifference(path, mended, state.bytes)
    const aside = await putInPlace(directory, log, path)
    logger.warn({ aside }, `${log}.jsonl was repaired with bytes from ${source.name || 'this server'}: ${difference}`)
    return true
  }
  const repair = { name: log, text, progress: 0, attempt }
  return repair
}

/** Writes the right bytes to a file, and goes on where its last call has stopped. @returns whether it has them all */
type Fill = (file: FileHandle, supply: BlockSupply) => Promise<boolean>

function fillByBlocks(wanted: WantedFile, onChunk: () => void): Fill {
  let at = 0
  return async (file, supply) => {
    for (; at < wanted.sums.length; at += CHUNK_BYTES) {
      if (!(await fillChunk(file, at, wanted, supply))) return false
      onChunk()
    }
    return true
  }
}

/** One digest does not tell which blocks are right, so all bytes are fetched, and then compared with it. */
function fillByDigest(log: string, state: HashedState): Fill {
  let check = new FileCheck()
  return async (file, supply) => {
    for (let at = check.sums.length; at < state.bytes; at = check.sums.length) {
      const given = await ask(supply, log, at, Math.min(at + CHUNK_BYTES, state.bytes))
      if (given === null) return false
      await writeChunk(file, given, at)
      check.update(given)
      supply.onBytes?.(given.length)
    }
    if (check.isRight(state)) return true
    supply.onWrongBytes?.()
    supply.source.next(log)
    check = new FileCheck()
    return false
  }
}

/** Copies the old file's bytes after the checkpoint. The next load compares them with the journal. */
async function copyTail(old: string, file: FileHandle, from: number): Promise<void> {
  for (let at = from; ; at += CHUNK_BYTES) {
    const bytes = await readAt(old, at, at + CHUNK_BYTES)
    await writeChunk(file, bytes, at)
    if (bytes.length < CHUNK_BYTES) return
  }
}

async function describeDifference(old: string, mended: string, length: number): Promise<string> {
  if (!existsSync(old)) return 'it was missing'
  let [first, last] = [-1, -1]
  for (let at = 0; at < length; at += CHUNK_BYTES) {
    const end = Math.min(at + CHUNK_BYTES, length)
    const [was, is] = [await readAt(old, at, end, salvage), await readAt(mended, at, end)]
    if (was.equals(is)) continue
    if (first === -1) first = at + is.findIndex((byte, index) => byte !== was[index])
    last = at + is.findLastIndex((byte, index) => byte !== was[index])
  }
  return first === -1 ? 'no byte differed' : `bytes ${first} to ${last + 1} differed`
}

/**
 * Gives a mended file its place. It must be durable, and the damaged file is durably set aside before.
 * @returns the folder in which the damaged file is kept, unless it was missing
 */
async function putInPlace(directory: string, name: string, path: string): Promise<string | undefined> {
  const aside = existsSync(path) ? await moveAside(directory, [path]) : undefined
  await rename(mendedPath(directory, name), path)
  for (const folder of new Set([dirname(path), directory])) await syncPath(folder)
  return aside
}
