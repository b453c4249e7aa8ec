/**
 * Reads a server's directory at the start, and checks everything before any of it is used or changed. The checkpoint
 * file `server.json` says what must be there: the log files with their checksums, the snapshot of the last compaction,
 * and the write-ahead journal. If all is intact, the result has what the server starts with: the services' state, the
 * journal's later events, and the id window, which is the ids of recent requests by which duplicates are detected.
 * Otherwise it lists the damage, which repair.ts deals with.
 *
 * The checkpoint names the snapshot as `base`. To "fold" is to apply later events to the snapshot's state.
 */
import { existsSync } from 'node:fs'
import { open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { NEWLINE } from '../../core/records/lines.ts'
import { BlockSums } from '../../core/records/sums.ts'
import { type Recovery, recover } from '../../core/restart/recovery.ts'
import { rememberLines } from '../../core/restart/remember.ts'
import { createWindow, WINDOW_POSITIONS, type Window } from '../../core/writes/window.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { DamageError, reading } from '../../platform/disk/damage.ts'
import type { Application } from '../../protocol/service.ts'
import { Archive, type SnapshotId } from '../archive/archive.ts'
import { archiveFolder } from '../archive/paths.ts'
import { placeLiveFiles } from '../archive/switch.ts'
import { moveWindow, type SnapshotState } from '../compaction/state-file.ts'
import { type BytesToCheck, type CheckedFile, checkFiles, closeFiles, type DamagedFile } from '../files/check.ts'
import { publicPath } from '../files/files.ts'
import { offsetAfter, type Readable, readRange } from '../files/lines.ts'
import { checkedFile } from '../files/sums.ts'
import { type JournalFound, type JournalLayout, PRIVATE_LAYOUT, readJournal } from '../journal/load.ts'
import { findSegments } from '../journal/segments.ts'
import { findTornEnd, type TornEnd } from '../journal/torn-end.ts'
import { newEventsOf } from './discards.ts'
import {
  ANY_RANK,
  BUILTIN_CHECKPOINT_FILE,
  initialCheckpoint,
  parseCheckpoint,
  type StoredCheckpoint,
} from './format.ts'
import { readSnapshotState } from './snapshot-store.ts'
import { type LoadedState, loadState } from './state-cache.ts'
import { loadWindow } from './window.ts'

const CHUNK_BYTES = 4 << 20

/** Damage, with file and place. It affects the whole directory, the journal, the snapshot, or one log file. */
export type Damage = { of: 'all' | 'journal'; text: string } | DamagedSnapshot | ({ of: 'file' } & DamagedFile)

/** The manifest or the state file is damaged. If the manifest is, the state file has not been checked. */
export type DamagedSnapshot = { of: 'snapshot'; isManifest: boolean; text: string }

/** Looks up a file `<log>.jsonl` by its log, or a file of `archive/` by its name. */
export type FileLookup = (name: string) => Readable | null

export type Recovered = { recovery: Recovery; folded: LoadedState }

/** The log files and the snapshot, after they have been compared with a checkpoint. */
export type CheckedDirectory = {
  /** The public files that match. The caller closes them. */
  files: Map<string, CheckedFile>
  /** Without a snapshot if its manifest is damaged. The segments are checked while the server runs. */
  archive: Archive
  /** The content of the snapshot's state file; null if there is none, or it is damaged. */
  stateFile: SnapshotState | null
  damages: Damage[]
}

export type Loaded = Omit<CheckedDirectory, 'stateFile'> & {
  stored: StoredCheckpoint
  journal: JournalFound
  /** What the server starts with; null if there is damage. */
  recovery: Recovery | null
  /** How the state at the checkpoint was found; null if there is damage. */
  folded: LoadedState | null
  /** Set if the journal ends in a group that cannot be read, and nothing else is damaged. */
  tornEnd?: TornEnd | null
}

/**
 * Reads and checks a directory, and changes nothing in it. `finishSwitch` must be called first.
 * @param bytesToCheck how many bytes at the end of each log file to check now. If that is not everything, there may be
 * more damage than the result reports.
 * @param layout where the checkpoint and the journal are
 * @throws {StartError} if a newer version wrote the directory
 * @throws any error from reading, such as EACCES
 */
export async function loadDirectory(
  directory: string,
  rank: number,
  app: Application,
  bytesToCheck: BytesToCheck = Number.POSITIVE_INFINITY,
  layout = PRIVATE_LAYOUT,
): Promise<Loaded> {
  const saved = await loadCheckpoint(directory, rank, layout)
  if ('text' in saved) return allDamaged(directory, rank, saved.text)
  const journal = await readJournal(directory, saved.journal, layout)
  const { stateFile, ...checked } = await checkDirectory(directory, app, saved, bytesToCheck)
  const loaded: Loaded = { ...checked, stored: saved, journal, recovery: null, folded: null }
  const { files, damages } = loaded
  if (journal.damage !== null) damages.unshift({ of: 'journal', text: journal.damage })
  try {
    if (damages.length === 0) Object.assign(loaded, await recoverFrom(directory, loaded, app, stateFile))
  } catch (error) {
    // Every checksum matched, and still the content cannot be used, so no single file can be blamed and repaired.
    damages.push({ of: 'all', text: await messageOfDamage(error, files) })
  }
  if (loaded.recovery && journal.end) loaded.tornEnd = findTornEnd(journal.end, newEventsOf(loaded.recovery.restored))
  if (!hasLostLastGroup(loaded)) return loaded
  damages.push({ of: 'journal', text: `${journal.end!.place}: the last write is damaged` })
  return { ...loaded, recovery: null, folded: null }
}

/**
 * Whether the journal's unreadable end was once complete. A line gets into a public file only after the journal has
 * its event (R2). With other servers, the end may count as torn, because they have what was confirmed.
 */
function hasLostLastGroup({ tornEnd, recovery }: Loaded): boolean {
  if (!tornEnd || recovery?.restored.known?.quorum !== 1) return false
  return tornEnd.isFlipped || recovery.hasLaterLines
}

/** Checks the log files and the snapshot. A server that follows etcd or RabbitMQ has no journal, and needs no more. */
export async function checkDirectory(
  directory: string,
  app: Application,
  recorded: { files: StoredCheckpoint['files']; base?: SnapshotId | undefined },
  bytesToCheck: BytesToCheck,
): Promise<CheckedDirectory> {
  const { intact: files, damaged } = await checkFiles(directory, recorded.files, bytesToCheck)
  const damages = damaged.map((damage): Damage => ({ of: 'file', ...damage }))
  const checked: CheckedDirectory = { files, archive: new Archive(directory), stateFile: null, damages }
  try {
    checked.archive = await Archive.open(directory, recorded.base)
    checked.stateFile = await readSnapshotState(app, checked.archive)
  } catch (error) {
    damages.push({
      of: 'snapshot',
      isManifest: checked.archive.snapshotId === null,
      text: await messageOfDamage(error, files),
    })
  }
  return checked
}

/** @throws any error but damage, after it has closed the files */
async function messageOfDamage(error: unknown, files: CheckedDirectory['files']): Promise<string> {
  if (error instanceof DamageError) return error.message
  await closeFiles(files)
  throw error
}

/**
 * What other servers can read during a repair. An undamaged block in a damaged file may be exactly what one of them
 * needs, so the damaged files are opened, too, and added to `files`.
 */
export async function openFilesForPeers({
  files,
  archive,
  damages,
}: Omit<CheckedDirectory, 'stateFile'>): Promise<FileLookup> {
  for (const damage of damages) {
    // With only a whole-file hash from an old checkpoint, good blocks cannot be told from damaged ones.
    if (damage.of !== 'file' || 'sha256' in damage.state) continue
    const { log, state } = damage
    const handle = await open(publicPath(archive.directory, log)).catch(() => null)
    if (handle !== null)
      files.set(log, { handle, bytes: state.bytes, sums: BlockSums.from(state), uncheckedBytes: state.bytes })
  }
  return (name) => {
    const file = files.get(name)
    return file === undefined ? archive.readable(name) : checkedFile(file.sums, name, file.handle.fd)
  }
}

/** Renames the new log files into place if a crash has interrupted the switch to a new snapshot after its commit. */
export async function finishSwitch(directory: string, rank: number): Promise<void> {
  const saved = await loadCheckpoint(directory, rank, PRIVATE_LAYOUT)
  if (!('text' in saved)) await placeLiveFiles(directory, saved.base)
}

function allDamaged(directory: string, rank: number, text: string): Loaded {
  const journal = { records: [], expectedSegments: [], used: [], free: [], next: 1, damage: null }
  const damages: Damage[] = [{ of: 'all', text }]
  const archive = new Archive(directory)
  return { stored: initialCheckpoint(rank), journal, archive, files: new Map(), damages, recovery: null, folded: null }
}

/** Reads `server.json`; returns a description if it is damaged. An empty directory gets the initial checkpoint. */
async function loadCheckpoint(
  directory: string,
  rank: number,
  layout: JournalLayout,
): Promise<StoredCheckpoint | { text: string }> {
  const name = join(layout.folder, BUILTIN_CHECKPOINT_FILE)
  const path = join(directory, name)
  try {
    const saved = parseCheckpoint(await reading(name, () => readFile(path, 'utf8')), path)
    // A folder that was restored from a backup belongs to whichever server takes it.
    if (saved.rank === ANY_RANK) return { ...saved, rank }
    return saved.rank === rank ? saved : { text: `${name} belongs to rank ${saved.rank}, not ${rank}` }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    // `server.json` is written before any data, so only a directory without data may lack it.
    if (code === 'ENOENT')
      return (await isEmpty(directory, layout)) ? initialCheckpoint(rank) : { text: `${name} is missing` }
    // A newer format, or a system error such as EACCES, is not damage, and must not start a repair.
    if (error instanceof StartError || code !== undefined) throw error
    return { text: error instanceof DamageError ? message : `${name} is damaged: ${message}` }
  }
}

async function isEmpty(directory: string, { folder, ending }: JournalLayout): Promise<boolean> {
  const { used } = await findSegments(join(directory, folder), ending)
  const { intact } = await checkFiles(directory, {}, 0)
  await closeFiles(intact)
  return used.length + intact.size === 0 && !existsSync(archiveFolder(directory))
}

async function recoverFrom(
  directory: string,
  { stored: saved, journal, files }: Loaded,
  app: Application,
  stateFile: SnapshotState | null,
): Promise<Recovered> {
  const { checkpoint } = saved
  // A clean stop stores the id window. Without that file, the window is rebuilt from the log files.
  const storedWindow = saved.window === undefined ? null : await loadWindow(directory, saved.window, WINDOW_POSITIONS)
  const readable = [...files].map(([log, { handle, sums }]) => checkedFile(sums, log, handle.fd))
  const window = storedWindow ?? (await windowAt(readable, checkpoint.position, stateFile))
  // The tail of a file is what follows the checkpoint. The recovery keeps as much of it as matches the journal.
  const tails = new Map<string, Uint8Array>()
  for (const [log, { handle, bytes }] of files) {
    const { size } = await handle.stat()
    const tail = (): Promise<Buffer> => readRange(handle.fd, bytes, size)
    tails.set(log, await reading(`${log}.jsonl, bytes ${bytes} to ${size}`, tail))
  }
  const folded = await loadState(directory, app, readable, checkpoint, stateFile)
  const found = { checkpoint, state: folded.state, window, tails, journal: journal.records }
  const recovery = failingAsDamage('the journal', () => recover(app, found))
  for (const [log, { sums }] of files) sums.update(tails.get(log)!.subarray(0, recovery.keep.get(log) ?? 0))
  return { recovery, folded }
}

/** The id window at a position: the snapshot's window, which is updated in place, with the ids of the later lines. */
export async function windowAt(
  files: readonly Readable[],
  position: number,
  stateFile: SnapshotState | null,
): Promise<Window> {
  const window = stateFile?.window ?? createWindow(WINDOW_POSITIONS)
  if (stateFile !== null) moveWindow(window, stateFile.checkpoint.position, position)
  for (const file of files) await addRequestIds(file, window, position, stateFile?.checkpoint.position)
  return window
}

/** Adds the ids of a file's last lines to the window. */
async function addRequestIds(file: Readable, window: Window, position: number, after = 0): Promise<void> {
  let offset = await offsetAfter(file, Math.max(after, position - window.capacity))
  while (offset < file.length) {
    const chunk = await file.read(offset, offset + CHUNK_BYTES)
    const lines = chunk.subarray(0, chunk.lastIndexOf(NEWLINE) + 1)
    if (lines.length === 0) throw new DamageError(`${file.log}.jsonl has a line without an end at byte ${offset}`)
    failingAsDamage(`${file.log}.jsonl`, () => rememberLines(window, file.log, lines, position))
    offset += lines.length
  }
}

/** Reports any error as damage. The checksums match, so unreadable content was already wrong when it was written. */
function failingAsDamage<T>(subject: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw new DamageError(`${subject} cannot be read: ${(error as Error).message}`)
  }
}
