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
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { manifestName, stateFileName } from '../../compaction/manifest.ts'
import { BLOCK_BYTES, BlockSums, takeBlocks, wrongBlocks } from '../../core/records/sums.ts'
import { replaceFile, retryWhenFull, syncPath } from '../../platform/disk/atomic.ts'
import { showChecked } from '../../platform/disk/checked-json.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { Archive, type SnapshotId, shownName } from '../archive/archive.ts'
import { assemble, fetchListing } from '../archive/assemble.ts'
import { archiveFolder, archivePath } from '../archive/paths.ts'
import type { DamagedFile } from '../files/check.ts'
import { publicPath } from '../files/files.ts'
import { readRange } from '../files/lines.ts'
import type { RepairSource } from '../files/source.ts'
import { checkedFile, FileCheck } from '../files/sums.ts'
import { segmentPath } from '../journal/segments.ts'
import { asideName, makeAside, movablePaths, moveAside } from './aside.ts'
import type { Changes } from './changes.ts'
import { SAVED_FILE, savedPath } from './format.ts'
import type { Loaded } from './load.ts'

/** The number of bytes per request to another server. */
export const CHUNK_BYTES = 512 * 1024
const AGAIN_MS = 500
/** After so many attempts without progress, a server that has the same snapshot would have answered. */
const FAIR_ATTEMPTS = 4

export type { RepairSource }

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
export async function setAllAside({ directory, logger, changes }: MendOptions, all: string): Promise<void> {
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

/** Whether a server should stop waiting for bytes of its snapshot: all that answer have left that snapshot behind. */
export async function isOutdated(
  source: RepairSource,
  base: SnapshotId | undefined,
  attempts: number,
): Promise<boolean> {
  if (attempts < FAIR_ATTEMPTS) return false
  const cuts = (await source.cuts?.()) ?? []
  const own = base?.cut ?? 0
  return cuts.some((cut) => cut > own) && !cuts.includes(own)
}

/**
 * Repairs the manifest and the state file of a checkpoint's snapshot, as soon as another server can supply them.
 * @param text what is damaged
 * @returns false if the other servers have a newer snapshot. Then only `setAllAside` helps.
 */
export async function repairSnapshot(
  options: MendOptions,
  base: SnapshotId,
  text: string,
  source: RepairSource,
): Promise<boolean> {
  const { directory, logger, changes } = options
  const shown = shownName(text.includes(manifestName(base.cut)) ? manifestName(base.cut) : stateFileName(base.cut))
  changes.found(shown, text)
  logger.error(`${directory} is damaged: ${text}. Repairing it with bytes from the other servers`)
  for (
    let attempts = 1;
    !(await retryWhenFull(() => mendSnapshot(options, base, source), options.onFull));
    attempts++
  ) {
    if (await isOutdated(source, base, attempts)) return false
    changes.stuck(shown)
    await sleep(AGAIN_MS)
  }
  changes.repaired(shown)
  return true
}

async function mendSnapshot(
  { directory, logger }: MendOptions,
  base: SnapshotId,
  source: RepairSource,
): Promise<boolean> {
  const unlessDamaged = (error: Error): null => {
    if (error instanceof DamageError) return null
    throw error
  }
  const replace = async (name: string): Promise<void> => {
    const path = archivePath(directory, name)
    const aside = existsSync(path) ? await moveAside(directory, [path]) : undefined
    await mkdir(archiveFolder(directory), { recursive: true })
    await rename(mendedPath(directory, name), path)
    for (const folder of [archiveFolder(directory), directory]) await syncPath(folder)
    logger.warn({ aside }, `${shownName(name)} was repaired with bytes from ${source.name || 'this server'}`)
  }
  if ((await Archive.open(directory, base).catch(unlessDamaged)) === null) {
    const listing = await fetchListing(base, { source })
    if (listing === null) return false
    await writeFile(mendedPath(directory, manifestName(base.cut)), listing.bytes, { flush: true })
    await replace(manifestName(base.cut))
  }
  const archive = await Archive.open(directory, base)
  if ((await archive.snapshot().catch(unlessDamaged)) !== null) return true
  const name = stateFileName(base.cut)
  const wanted = { name, stated: archive.manifest!.snapshot, nearby: [archivePath(directory, name)] }
  if (!(await assemble(mendedPath(directory, name), wanted, { source }))) return false
  await replace(name)
  return true
}

/**
 * Repairs at least one public file, as soon as another server can supply its bytes. Then the directory must be loaded
 * again.
 * @param base that of the checkpoint
 * @returns false if the other servers have a newer snapshot. Then only `setAllAside` helps.
 */
export async function repairFiles(
  options: MendOptions,
  loaded: Pick<Loaded, 'damages'>,
  source: RepairSource,
  base?: SnapshotId,
): Promise<boolean> {
  const { directory, logger, changes } = options
  const files = loaded.damages.filter((damage) => damage.of === 'file')
  for (const { log, text } of files) {
    changes.found(log, text)
    logger.error(`${directory} is damaged: ${text}. Repairing it with bytes from the other servers`)
  }
  const repairs = files.map((damaged): Repair => ({ damaged, ...begin(damaged) }))
  for (let attempts = 1, furthest = 0; ; attempts++, await sleep(AGAIN_MS)) {
    for (const one of repairs) {
      if (await repair(options, one, source)) {
        changes.repaired(one.damaged.log)
        return true
      }
      changes.stuck(one.damaged.log)
    }
    const done = repairs.reduce((sum, { at }) => sum + at, 0)
    if (done > furthest) [attempts, furthest] = [1, done]
    if (await isOutdated(source, base, attempts)) return false
  }
}

/**
 * Ends a repair that a running server began, without other servers. That succeeds if a person has put back the bytes
 * that were missing then.
 * @returns whether a file was repaired. Then the directory must be loaded again.
 */
export async function resumeRepair(options: MendOptions, loaded: Pick<Loaded, 'damages'>): Promise<boolean> {
  const nobody: RepairSource = { name: '', give: async () => null, next() {} }
  for (const damaged of loaded.damages) {
    if (damaged.of !== 'file' || !existsSync(mendedPath(options.directory, damaged.log))) continue
    if (await repair(options, { damaged, ...begin(damaged) }, nobody)) return true
  }
  return false
}

async function setJournalAside({ directory, logger }: MendOptions, loaded: Loaded, text: string): Promise<void> {
  const { saved, journal } = loaded
  const segments = journal.used.map((number) => segmentPath(privateFolder(directory), number))
  const aside = await moveAside(directory, segments)
  const begun = { ...saved, journal: [{ segment: journal.next, groups: 0, bytes: 0 }] }
  await replaceFile(savedPath(directory), showChecked(begun))
  const { position } = saved.checkpoint
  logger.error(
    { aside, position },
    `${directory} is damaged: ${text}. The journal was moved to ${aside}; everything after position ${position} is copied from the other servers`,
  )
}

/** How far a file is rebuilt, and which bytes of the old file were wrong so far. */
type Progress = { at: number; check: FileCheck; range: { first: number; last: number } }
type Repair = Progress & { damaged: DamagedFile }

const begin = ({ state }: DamagedFile): Progress => ({
  at: 0,
  check: new FileCheck(state),
  range: { first: -1, last: -1 },
})

/**
 * Rebuilds a file, or continues where an earlier call stopped.
 * @returns false if no server can supply the next bytes now
 */
async function repair(options: MendOptions, repair: Repair, source: RepairSource): Promise<boolean> {
  const { directory, logger } = options
  const { damaged } = repair
  const path = publicPath(directory, damaged.log)
  const mended = mendedPath(directory, damaged.log)
  const old = await open(path).catch(ifMissing(null))
  const file = await open(mended, constants.O_RDWR | constants.O_CREAT)
  try {
    const difference = await fill(options, file, old, repair, source)
    if (difference === null) return false
    await file.truncate(damaged.state.bytes)
    if (old !== null) await copyTail(options, old, file, damaged.state.bytes)
    await file.sync()
    const aside = await makeAside(directory)
    if (old !== null) await rename(path, join(aside, asideName(`${damaged.log}.jsonl`)))
    await syncPath(aside)
    await rename(mended, path)
    await syncPath(directory)
    logger.warn(
      { aside },
      `${damaged.log}.jsonl was repaired with bytes from ${source.name || 'this server'}: ${difference}`,
    )
    return true
  } finally {
    await file.close()
    await old?.close()
  }
}

/**
 * Writes the correct bytes to a new file and compares them with the checkpoint.
 * @returns how the old file differed; null if the new file is incomplete or does not match
 */
async function fill(
  options: MendOptions,
  file: FileHandle,
  old: FileHandle | null,
  repair: Repair,
  source: RepairSource,
): Promise<string | null> {
  const { check, range, damaged } = repair
  const { log, state } = damaged
  const sums = 'sha256' in state ? null : BlockSums.from(state)
  const own = old === null || sums === null ? null : checkedFile(sums, log, old.fd)
  /** An unfinished repair of a running server may hold lines that no other file has at their place. */
  const takeLeft = async (at: number): Promise<{ bytes: Uint8Array; isOwn: boolean } | null> => {
    if (sums === null || at % BLOCK_BYTES !== 0) return null
    const bytes = Buffer.alloc(Math.min(BLOCK_BYTES, state.bytes - at))
    bytes.set(await readOld(file, at, bytes.length))
    if (old !== null) takeBlocks(sums.snapshot(), bytes, at, await readOld(old, at, bytes.length))
    return wrongBlocks(sums.snapshot(), bytes, at).length === 0 ? { bytes, isOwn: false } : null
  }
  while (repair.at < state.bytes) {
    const { at } = repair
    const take = async (most: number): Promise<{ bytes: Uint8Array; isOwn: boolean } | null> => {
      const to = Math.min(at + most, state.bytes)
      // Undamaged blocks are taken from the old file. Perhaps no other server has them.
      const good = (await own?.read(at, to).catch(() => null)) ?? null
      if (good !== null) return { bytes: good, isOwn: true }
      const given = await source.give(log, at, to)
      return given === null || given.length === 0 ? null : { bytes: given, isOwn: false }
    }
    // A damaged block keeps back what surrounds it, here and on the other servers, so then the blocks are taken one by one.
    const taken = (await takeLeft(at)) ?? (await take(CHUNK_BYTES)) ?? (await take(BLOCK_BYTES - (at % BLOCK_BYTES)))
    if (taken === null) return null
    const { bytes, isOwn } = taken
    check.update(bytes)
    await writeAll(options, file, bytes, at)
    if (!isOwn && old !== null) compare(bytes, await readOld(old, at, bytes.length), at, range)
    repair.at += bytes.length
    options.changes.advanced(log)
  }
  if (!check.isRight()) {
    options.logger.error(
      `the bytes of ${log}.jsonl from ${source.name} do not match the checkpoint; asking another server`,
    )
    source.next(log)
    Object.assign(repair, begin(damaged))
    return null
  }
  if (old === null) return 'it was missing'
  return range.first === -1 ? 'no byte differed' : `bytes ${range.first} to ${range.last + 1} differed`
}

function compare(good: Uint8Array, old: Uint8Array, at: number, range: Progress['range']): void {
  for (let i = 0; i < good.length; i++) {
    if (good[i] === old[i]) continue
    if (range.first === -1) range.first = at + i
    range.last = at + i
  }
}

/** The old file's bytes, or none where the disk cannot read them. */
const readOld = (old: FileHandle, at: number, length: number): Promise<Uint8Array> =>
  readRange(old.fd, at, at + length).catch(() => Buffer.alloc(0))

/** Copies the old file's bytes after the checkpoint. The next load compares them with the journal. */
async function copyTail(options: MendOptions, old: FileHandle, file: FileHandle, from: number): Promise<void> {
  for (let at = from; ; ) {
    const bytes = await readOld(old, at, CHUNK_BYTES)
    if (bytes.length === 0) return
    await writeAll(options, file, bytes, at)
    at += bytes.length
  }
}

async function writeAll({ onFull }: MendOptions, file: FileHandle, bytes: Uint8Array, at: number): Promise<void> {
  for (let written = 0; written < bytes.length; ) {
    const write = () => file.write(bytes, written, bytes.length - written, at + written)
    written += (await retryWhenFull(write, onFull)).bytesWritten
  }
}
