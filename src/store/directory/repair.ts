/**
 * Repairs a server's damaged directory at the start, so that it can be loaded again. Damaged files are set aside
 * (aside.ts), where a person can examine them; nothing is deleted. Every step can be interrupted: the next start
 * continues.
 *
 * - The checkpoint file `server.json`, which has the checksums, is damaged: nothing in the directory can be trusted.
 *   Everything is moved aside, and the server starts empty.
 * - The write-ahead journal is damaged: it is moved aside. The log files stay up to the last checkpoint. The server has
 *   then forgotten its membership, and counts for no quorum until it has copied the rest.
 * - A log file is damaged: it is rebuilt from its own undamaged blocks and other servers' bytes, and must then match
 *   the checkpoint. The journal stays, so what this server acknowledged still counts.
 * - The manifest or state file of the snapshot (the result of the last compaction) is damaged: it is fetched by name.
 *   The snapshot's other files are repaired while the server runs.
 * - The other servers have a newer snapshot, and no longer have the damaged bytes: everything is moved aside.
 *
 * A repair builds a copy in `private/<name>.mended`, and renames the copy into place. `changes` tracks each file's
 * damage for the server's status. Compactions are numbered, and a snapshot's `cut` is that number.
 */
import { constants, existsSync } from 'node:fs'
import { type FileHandle, mkdir, open, rename, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { retryWhenFull, syncPath } from '../../platform/disk/atomic.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { Archive, displayName, type SnapshotId } from '../archive/archive.ts'
import { fetchManifest } from '../archive/fetch.ts'
import { archiveFolder, archivePath } from '../archive/paths.ts'
import { manifestName, stateFileName } from '../compaction/manifest.ts'
import { assemble, fillChunk, type WantedFile, wantedFile } from '../files/assemble.ts'
import type { DamagedFile } from '../files/check.ts'
import { publicPath } from '../files/files.ts'
import { readRangeLeniently, readRangeOfPath } from '../files/lines.ts'
import { type BlockSupply, CHUNK_BYTES, type RepairSource, requestBytes, writeChunk } from '../files/source.ts'
import { DigestCheck, type HashedState } from '../files/sums.ts'
import { segmentPath } from '../journal/segments.ts'
import { movablePaths, moveAside } from './aside.ts'
import type { DamageTracker } from './damage-tracker.ts'
import { BUILTIN_CHECKPOINT_FILE, writeCheckpointFile } from './format.ts'
import type { Damage, DamagedSnapshot, Loaded } from './load.ts'

const RETRY_MS = 500
/** After this many attempts without progress, the server asks whether the others have moved on to a newer snapshot. */
const ATTEMPTS_BEFORE_OUTDATED = 4

export type RepairOptions = { directory: string; logger: Logger; changes: DamageTracker; onFull(): void }

/** The temporary file in which a damaged file is rebuilt. */
export const repairCopyPath = (directory: string, log: string): string =>
  join(privateFolder(directory), `${log}.mended`)

/**
 * Moves damaged files aside that cannot be repaired. If it returns true, the directory must be loaded again; false
 * means that there was no such damage.
 */
export async function setAside(options: RepairOptions, loaded: Loaded): Promise<boolean> {
  const textOfDamage = (of: string): string | undefined => loaded.damages.find((damage) => damage.of === of)?.text
  const totalDamage = textOfDamage('all')
  const journalDamage = textOfDamage('journal')
  if (totalDamage !== undefined) await setAllAside(options, totalDamage)
  else if (journalDamage !== undefined) await setJournalAside(options, loaded, journalDamage)
  return totalDamage !== undefined || journalDamage !== undefined
}

/** Leaves an empty directory. @param totalDamage describes what is damaged */
async function setAllAside({ directory, logger, changes }: RepairOptions, totalDamage: string): Promise<void> {
  for (const { log } of changes.list()) changes.repaired(log)
  // The `server.json` at the top is only the marker that keeps old versions away. The checkpoint is in `private/`.
  const keptPaths = [privateFolder(directory), join(directory, BUILTIN_CHECKPOINT_FILE)]
  const paths = [...(await movablePaths(directory)), ...(await movablePaths(privateFolder(directory)))]
  const movedPaths = paths.filter((path) => !keptPaths.includes(path))
  const aside = await moveAside(directory, movedPaths)
  logger.error(
    { aside },
    `${directory} is damaged: ${totalDamage}. Its content was moved to ${aside}; everything is copied from the other servers`,
  )
}

async function setJournalAside({ directory, logger }: RepairOptions, loaded: Loaded, text: string): Promise<void> {
  const { stored: saved, journal } = loaded
  const segments = journal.used.map((number) => segmentPath(privateFolder(directory), number))
  const aside = await moveAside(directory, segments)
  const withEmptyJournal = { ...saved, journal: [{ segment: journal.next, groups: 0, bytes: 0 }] }
  await writeCheckpointFile(directory, withEmptyJournal)
  const { position } = saved.checkpoint
  logger.error(
    { aside, position },
    `${directory} is damaged: ${text}. The journal was moved to ${aside}; everything after position ${position} is copied from the other servers`,
  )
}

/**
 * Whether a server should stop waiting for bytes of its snapshot: another server has a newer snapshot, and none reports
 * having the same snapshot as this server.
 */
export async function isOutdated(
  source: RepairSource,
  snapshot: SnapshotId | undefined,
  attempts: number,
): Promise<boolean> {
  if (attempts < ATTEMPTS_BEFORE_OUTDATED) return false
  const compactions = (await source.lastCompactions?.()) ?? []
  const ownCompaction = snapshot?.cut ?? 0
  return compactions.some((compaction) => compaction > ownCompaction) && !compactions.includes(ownCompaction)
}

/** The repair of the snapshot or of one public file. */
type Repair = {
  /** The file's name for the `DamageTracker`. */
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
 * @param snapshot the snapshot that the checkpoint names, if any
 * @returns false if the other servers have a newer snapshot. Then everything was set aside.
 */
export async function repairDamage(
  options: RepairOptions,
  damages: readonly Damage[],
  snapshot: SnapshotId | undefined,
  source: RepairSource,
): Promise<boolean> {
  const { directory, logger, changes } = options
  const snapshotDamage = damages.find((damage) => damage.of === 'snapshot')
  const repairs = snapshotDamage
    ? [snapshotRepair(options, snapshot!, snapshotDamage)]
    : damages.filter((damage) => damage.of === 'file').map((file) => fileRepair(options, file))
  for (const { name, text } of repairs) {
    changes.found(name, text)
    logger.error(`${directory} is damaged: ${text}. Repairing it with bytes from the other servers`)
  }
  for (let attempts = 1, bestProgress = 0; ; attempts++, await sleep(RETRY_MS)) {
    for (const { name, attempt } of repairs) {
      if (await attempt(source)) {
        changes.repaired(name)
        return true
      }
      changes.stuck(name)
    }
    const totalProgress = repairs.reduce((sum, { progress }) => sum + progress, 0)
    // Only attempts without progress count towards giving up.
    if (totalProgress > bestProgress) {
      attempts = 1
      bestProgress = totalProgress
    }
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
export async function resumeRepair(options: RepairOptions, damages: readonly Damage[]): Promise<boolean> {
  const noSource: RepairSource = { name: '', give: async () => null, next() {} }
  for (const damage of damages) {
    if (damage.of !== 'file' || !existsSync(repairCopyPath(options.directory, damage.log))) continue
    if (await fileRepair(options, damage).attempt(noSource)) return true
  }
  return false
}

/** Fetches the manifest and the state file, as far as they are damaged. */
function snapshotRepair(options: RepairOptions, snapshot: SnapshotId, { isManifest, text }: DamagedSnapshot): Repair {
  const { directory, logger, onFull } = options
  const manifest = manifestName(snapshot.cut)
  const stateFile = stateFileName(snapshot.cut)
  const fetchDamaged = async (source: RepairSource): Promise<boolean> => {
    const replace = async (name: string): Promise<void> => {
      await mkdir(archiveFolder(directory), { recursive: true })
      const aside = await putInPlace(directory, name, archivePath(directory, name))
      logger.warn({ aside }, `${displayName(name)} was repaired with bytes from ${source.name || 'this server'}`)
    }
    if ((await Archive.open(directory, snapshot).catch(nullIfDamaged)) === null) {
      const stored = await fetchManifest(snapshot, { source })
      if (stored === null) return false
      await writeFile(repairCopyPath(directory, manifest), stored.bytes, { flush: true })
      await replace(manifest)
    }
    const archive = await Archive.open(directory, snapshot)
    if ((await archive.readStateFile().catch(nullIfDamaged)) !== null) return true
    const wanted = wantedFile(stateFile, archive.manifest!.snapshot, [archivePath(directory, stateFile)])
    if (!(await assemble(repairCopyPath(directory, stateFile), wanted, { source }))) return false
    await replace(stateFile)
    return true
  }
  const name = displayName(isManifest ? manifest : stateFile)
  return { name, text, progress: 0, attempt: (source) => retryWhenFull(() => fetchDamaged(source), onFull) }
}

function nullIfDamaged(error: Error): null {
  if (error instanceof DamageError) return null
  throw error
}

/** Rebuilds a log file. What an unfinished repair has left is kept: it may contain lines that no other file has. */
function fileRepair({ directory, logger, changes, onFull }: RepairOptions, { log, state, text }: DamagedFile): Repair {
  const path = publicPath(directory, log)
  const repairCopy = repairCopyPath(directory, log)
  const onBytes = (): void => {
    repair.progress++
    changes.advanced(log)
  }
  // An old checkpoint has one SHA-256 for the whole file. A newer one has a checksum for each block of 16 KiB.
  const fill = 'sha256' in state ? fillByDigest(log, state) : fillByBlocks(wantedFile(log, state, [path]), onBytes)
  const attempt = async (source: RepairSource): Promise<boolean> => {
    let hasWarned = false
    const supply: BlockSupply = {
      source,
      onBytes,
      onWrongBytes() {
        // A wrong SHA-256 does not tell which bytes are wrong, so the download starts over.
        if ('sha256' in state) repair.progress = 0
        if (!hasWarned)
          logger.error(
            `the bytes of ${log}.jsonl from ${source.name} do not match the checkpoint; asking another server`,
          )
        hasWarned = true
      },
    }
    const file = await open(repairCopy, constants.O_RDWR | constants.O_CREAT)
    try {
      if (!(await retryWhenFull(() => fill(file, supply), onFull))) return false
      await file.truncate(state.bytes)
      await retryWhenFull(() => copyTail(path, file, state.bytes), onFull)
      await file.sync()
    } finally {
      await file.close()
    }
    const difference = await describeDifference(path, repairCopy, state.bytes)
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
  let offset = 0
  return async (file, supply) => {
    for (; offset < wanted.sums.length; offset += CHUNK_BYTES) {
      if (!(await fillChunk(file, offset, wanted, supply))) return false
      onChunk()
    }
    return true
  }
}

/** One digest does not tell which blocks are right, so all bytes are fetched, and then compared with it. */
function fillByDigest(log: string, state: HashedState): Fill {
  let check = new DigestCheck()
  return async (file, supply) => {
    for (let offset = check.sums.length; offset < state.bytes; offset = check.sums.length) {
      const received = await requestBytes(supply, log, offset, Math.min(offset + CHUNK_BYTES, state.bytes))
      if (received === null) return false
      await writeChunk(file, received, offset)
      check.update(received)
      supply.onBytes?.(received.length)
    }
    if (check.matches(state)) return true
    supply.onWrongBytes?.()
    supply.source.next(log)
    check = new DigestCheck()
    return false
  }
}

/** Copies the old file's bytes after the checkpoint. The next load compares them with the journal. */
async function copyTail(damagedPath: string, file: FileHandle, from: number): Promise<void> {
  for (let offset = from; ; offset += CHUNK_BYTES) {
    const bytes = await readRangeOfPath(damagedPath, offset, offset + CHUNK_BYTES)
    await writeChunk(file, bytes, offset)
    if (bytes.length < CHUNK_BYTES) return
  }
}

async function describeDifference(damagedPath: string, repairCopy: string, length: number): Promise<string> {
  if (!existsSync(damagedPath)) return 'it was missing'
  let first = -1
  let last = -1
  for (let offset = 0; offset < length; offset += CHUNK_BYTES) {
    const end = Math.min(offset + CHUNK_BYTES, length)
    const damagedBytes = await readRangeOfPath(damagedPath, offset, end, readRangeLeniently)
    const repairedBytes = await readRangeOfPath(repairCopy, offset, end)
    if (damagedBytes.equals(repairedBytes)) continue
    if (first === -1) first = offset + repairedBytes.findIndex((byte, index) => byte !== damagedBytes[index])
    last = offset + repairedBytes.findLastIndex((byte, index) => byte !== damagedBytes[index])
  }
  return first === -1 ? 'no byte differed' : `bytes ${first} to ${last + 1} differed`
}

/**
 * Renames a repaired copy, which must be durable, into place. The damaged file is durably set aside before.
 * @returns the folder in which the damaged file is kept, unless it was missing
 */
async function putInPlace(directory: string, name: string, path: string): Promise<string | undefined> {
  const aside = existsSync(path) ? await moveAside(directory, [path]) : undefined
  await rename(repairCopyPath(directory, name), path)
  for (const folder of new Set([dirname(path), directory])) await syncPath(folder)
  return aside
}
