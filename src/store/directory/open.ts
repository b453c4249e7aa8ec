/**
 * Opens a server's data directory at the start, and returns the `Store` through which the server then writes. It
 * migrates an old layout, completes an interrupted switch to a new snapshot, and checks the files against their
 * checksums. Damage is repaired with bytes from the other servers, and the directory is loaded again until it is
 * intact. Then the log files are brought into line with the write-ahead journal, and a new journal segment begins.
 *
 * The checkpoint file `server.json` records up to which position the log files are durable, and their checksums. The
 * journal has the later events.
 */
import { existsSync } from 'node:fs'
import { rm, stat, truncate } from 'node:fs/promises'
import type { Restored } from '../../core/replica.ts'
import { salvageCommand } from '../../platform/base/installation.ts'
import { StartError, unusable } from '../../platform/base/start-error.ts'
import { retryWhenFull, syncPath } from '../../platform/disk/atomic.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { levelOf } from '../../protocol/levels.ts'
import type { ViewId } from '../../protocol/replica.ts'
import { isGated } from '../../upgrade/gate.ts'
import { type BytesToCheck, closeFiles, describeDamage } from '../files/check.ts'
import { PublicFiles, publicPath } from '../files/files.ts'
import { Journal } from '../journal/journal.ts'
import { FLAT_LAYOUT } from '../journal/load.ts'
import { segmentPath } from '../journal/segments.ts'
import { bytesToCheckUnlessListed, CHECKED_AT_ONCE } from './checked.ts'
import { keepDiscarded } from './discards.ts'
import { BUILTIN_CHECKPOINT_FILE, type StoredCheckpoint, suspectPath, writeCheckpointFile } from './format.ts'
import { arrangeLayout } from './layout.ts'
import {
  type Damage,
  type FileLookup,
  finishSwitch,
  type Loaded,
  loadDirectory,
  openFilesForPeers,
  type Recovered,
} from './load.ts'
import { copyMarks } from './mark-copies.ts'
import { copyOpenErasures } from './open-erasures.ts'
import { repairDamage, resumeRepair, setAside } from './repair.ts'
import { SnapshotStore } from './snapshot-store.ts'
import { startStateCache } from './state-cache.ts'
import { type StartupState, Store, type StoreOptions } from './store.ts'
import { isFlat } from './upgrade/flat-layout.ts'

/**
 * Opens a directory that this process has locked. Damage is repaired with the help of the other servers, however long
 * that takes.
 * @throws {StartError} if a newer version wrote the directory, if it cannot be used, or if it is damaged and there are
 * no other servers. Then nothing in it was changed.
 */
export async function openStore(options: StoreOptions): Promise<{ store: Store; restored: Restored }> {
  try {
    await refuseDamagedFlatLayout(options)
    await arrangeLayout(options, BUILTIN_CHECKPOINT_FILE)
    await finishSwitch(options.directory, options.rank)
    return await openForWriting(options, await loadAndRepair(options))
  } catch (error) {
    const { syscall, path = options.directory } = error as NodeJS.ErrnoException
    throw syscall === undefined || error instanceof StartError ? error : unusable(path, error)
  }
}

/** If it is unknown after this time whether there are other servers, this one starts as if it were alone. */
const PEER_TIMEOUT_MS = 1000

/** A damaged directory in the old, flat layout is refused before anything in it moves, if nobody can repair it. */
async function refuseDamagedFlatLayout({ directory, rank, app, others }: StoreOptions): Promise<void> {
  if (!(await isFlat(directory, BUILTIN_CHECKPOINT_FILE)) || (await others.areThere())) return
  const { files, damages } = await loadDirectory(directory, rank, app, Number.POSITIVE_INFINITY, FLAT_LAYOUT)
  await closeFiles(files)
  if (damages.length > 0) throw await damageError(directory, damages)
}

/**
 * How many bytes at the end of each log file are checked before the server starts. If an old version has marked the
 * directory as suspect, all are. A server that is alone cannot be repaired later, so it completely checks each file
 * that it has not found intact before.
 */
async function bytesToCheckFirst(options: StoreOptions): Promise<BytesToCheck> {
  const { directory, others, checkedAtOnce = CHECKED_AT_ONCE } = options
  if (existsSync(suspectPath(directory))) return Number.POSITIVE_INFINITY
  return (await others.areThere(PEER_TIMEOUT_MS)) ? checkedAtOnce : bytesToCheckUnlessListed(options)
}

async function loadAndRepair(options: StoreOptions): Promise<Loaded & Recovered> {
  const { directory, rank, app, others } = options
  for (let bytesToCheck = await bytesToCheckFirst(options); ; bytesToCheck = Number.POSITIVE_INFINITY) {
    const loaded = await loadDirectory(directory, rank, app, bytesToCheck)
    const { damages, recovery, folded } = loaded
    // `recovery` (the replayed journal) and `folded` (the services' state) exist only if no damage was found.
    if (recovery !== null && folded !== null) return { ...loaded, recovery, folded }
    // After any damage, the files are checked completely, so that the repair knows all of it.
    if (bytesToCheck !== Number.POSITIVE_INFINITY) {
      await closeFiles(loaded.files)
      continue
    }
    try {
      // The remedies, in order: finish an interrupted repair from local files, set aside what cannot be repaired, or
      // fetch the damaged bytes. During the fetch, `lend` lets the other servers read this server's good blocks.
      if (await resumeRepair(options, damages)) continue
      if (!(await others.areThere())) throw await damageError(directory, damages)
      if (await setAside(options, loaded)) continue
      await others.lend(startupStateOf(loaded, await openFilesForPeers(loaded)), async (source) => {
        await repairDamage(options, damages, loaded.stored.base, source)
      })
    } finally {
      await closeFiles(loaded.files)
    }
  }
}

async function damageError(directory: string, damages: readonly Damage[]): Promise<StartError> {
  const texts: string[] = []
  for (const damage of damages) texts.push(damage.of === 'file' ? await describeDamage(directory, damage) : damage.text)
  const reason = 'no other server can supply the lost data, so nothing was changed'
  const advice = `To keep all that is undamaged, and to see first what would be lost, run: ${salvageCommand()}`
  return new StartError(`${directory} is damaged: ${texts.join('; ')}: ${reason}. ${advice}`)
}

/**
 * What a server under repair tells the others: its position, and the views in its journal.
 * `known` is the newest view that it has heard of, and `recorded` is the number of the last view that it has installed.
 * A `fresh` server has never installed a view, and counts for no quorum.
 */
function startupStateOf({ stored: saved, journal }: Loaded, readable: FileLookup): StartupState {
  const { cluster, position, digest } = saved.checkpoint
  let known: ViewId | null = null
  let recorded = 0
  let quorum = 0
  for (const record of journal.records) {
    if (record.type !== 'known' && record.type !== 'installed') continue
    const view = record.type === 'known' ? record.view : record.installed.view
    if (view.number >= (known?.number ?? 0)) known = { number: view.number, nonce: view.nonce }
    quorum = Math.max(quorum, view.quorum)
    if (record.type === 'installed') recorded = Math.max(recorded, view.number)
  }
  return { cluster, position, digest, known, recorded, quorum, fresh: recorded === 0, readable }
}

async function openForWriting(
  options: StoreOptions,
  loaded: Loaded & Recovered,
): Promise<{ store: Store; restored: Restored }> {
  const { stored: saved, archive, recovery } = loaded
  await closeFiles(loaded.files)
  await keepDiscarded(options, loaded)
  // `server.json` is written first, so a directory that has content but lacks this file is known to be damaged.
  if (loaded.journal.used.length === 0) await storeCheckpoint(options, saved)
  const files = new PublicFiles(options, archive)
  for (const [log, { sums, uncheckedBytes }] of loaded.files) {
    await truncateTail(options, log, sums.length)
    files.open(log, sums, uncheckedBytes)
  }
  // The last process may have been killed before it fsynced these files. From now on, their content must be durable.
  const privatePath = privateFolder(options.directory)
  for (const number of loaded.journal.used) await syncPath(segmentPath(privatePath, number))
  // The journal keeps its options, and the records would keep whole segments in memory.
  const { used, free, next } = loaded.journal
  const journal = new Journal({ ...options, directory: privatePath, found: { used, free, next } })
  const { number, bytes } = journal.segment
  const opened = { ...saved, journal: [...loaded.journal.expectedSegments, { segment: number, groups: 0, bytes }] }
  await storeCheckpoint(options, opened)
  // These lines are in the journal, but were missing from the log files.
  for (const [log, lines] of recovery.append) files.append(log, lines)
  await rm(suspectPath(options.directory), { force: true })
  const { restored } = recovery
  const stateCache = await startStateCache(options, files, loaded.folded)
  const snapshots = await SnapshotStore.start(options, archive, files, stateCache)
  const { window, state } = restored
  const copyForSalvage = (): void => {
    // Until the data has risen, the release that wrote it may get it back, and would never remove the copy.
    if (isGated(options.app.rules, levelOf(state))) return
    copyOpenErasures(options.directory, options.app.compactable?.storage(state), archive.snapshotId?.cut)
    copyMarks(options.directory, state)
  }
  const store = new Store(options, { files, journal, saved: opened, window, stateCache, snapshots, copyForSalvage })
  return { store, restored }
}

const storeCheckpoint = ({ directory, onFull }: StoreOptions, saved: StoredCheckpoint): Promise<void> =>
  retryWhenFull(() => writeCheckpointFile(directory, saved), onFull)

/** Truncates the end of a file that does not match the journal. */
async function truncateTail({ directory, logger }: StoreOptions, log: string, length: number): Promise<void> {
  const path = publicPath(directory, log)
  const { size } = await stat(path)
  if (size === length) return
  logger.warn(
    { bytes: size - length },
    `${log}.jsonl is truncated at byte ${length}: the bytes after it do not match the journal`,
  )
  await truncate(path, length)
}
