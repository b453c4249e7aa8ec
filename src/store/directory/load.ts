/** Reads a server's directory at the start. Everything is checked before any of it is used or changed. */
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { moveWindow, type SnapshotState } from '../../compaction/state-file.ts'
import { NEWLINE } from '../../core/records/lines.ts'
import { type Recovery, recover } from '../../core/restart/recovery.ts'
import { rememberLines } from '../../core/restart/remember.ts'
import { createWindow, WINDOW_POSITIONS, type Window } from '../../core/writes/window.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { DamageError, reading } from '../../platform/disk/damage.ts'
import type { Application } from '../../protocol/service.ts'
import { Archive } from '../archive/archive.ts'
import { archiveFolder } from '../archive/paths.ts'
import { placeLiveFiles } from '../archive/switch.ts'
import { type CheckedFile, checkFiles, closeFiles, type DamagedFile } from '../files/check.ts'
import { offsetAfter, type Readable, readRange } from '../files/lines.ts'
import { checkedFile } from '../files/sums.ts'
import { type JournalFound, type JournalLayout, PRIVATE_LAYOUT, readJournal } from '../journal/load.ts'
import { findSegments } from '../journal/segments.ts'
import { firstSaved, readSaved, SAVED_FILE, type Saved } from './format.ts'
import { readSnapshotState } from './snapshot-store.ts'
import { type Folded, loadState } from './state-cache.ts'
import { loadWindow } from './window.ts'

const CHUNK_BYTES = 4 << 20

/** Damage, with file and place. It affects the whole directory, the journal, the snapshot, or one live file. */
export type Damage =
  | { of: 'all' | 'journal'; text: string }
  | { of: 'base'; text: string }
  | ({ of: 'file' } & DamagedFile)

export type Recovered = { recovery: Recovery; folded: Folded }

export type Loaded = {
  saved: Saved
  journal: JournalFound
  /** Without a snapshot if its manifest is damaged. The segments are checked while the server runs. */
  archive: Archive
  /** The public files that match the last checkpoint. */
  files: Map<string, CheckedFile>
  damages: Damage[]
  /** What the server starts with; null if there is damage. */
  recovery: Recovery | null
  /** How the state at the checkpoint was found; null if there is damage. */
  folded: Folded | null
}

/**
 * Reads and checks a directory. Changes nothing in it. If a switch was interrupted, `finishSwitch` must come first.
 * @param atOnce how many bytes at the end of each public file to check now. If that is not everything, there may be
 * more damage than the result reports.
 * @param places where the checkpoint and the journal are
 * @throws {StartError} if a newer version wrote the directory
 * @throws any error from reading, such as EACCES
 */
export async function loadDirectory(
  directory: string,
  rank: number,
  app: Application,
  atOnce = Number.POSITIVE_INFINITY,
  places = PRIVATE_LAYOUT,
): Promise<Loaded> {
  const saved = await loadSaved(directory, rank, places)
  if ('text' in saved) return nothing(directory, rank, saved.text)
  const journal = await readJournal(directory, saved.journal, places)
  const { whole, damaged } = await checkFiles(directory, saved.files, atOnce)
  const damages: Damage[] = damaged.map((damage) => ({ of: 'file', ...damage }))
  if (journal.damage !== null) damages.unshift({ of: 'journal', text: journal.damage })
  const archive = new Archive(directory)
  const loaded: Loaded = { saved, journal, archive, files: whole, damages, recovery: null, folded: null }
  let of: 'base' | 'all' = 'base'
  try {
    loaded.archive = await Archive.open(directory, saved.base)
    const base = await readSnapshotState(app, loaded.archive)
    of = 'all'
    if (damages.length === 0) Object.assign(loaded, await recoverFrom(directory, loaded, app, base))
  } catch (error) {
    if (error instanceof DamageError) damages.push({ of, text: error.message })
    else throw await closeFiles(whole).then(() => error)
  }
  return loaded
}

/** Gives the live files their names if a switch to a new snapshot was interrupted after its commit. */
export async function finishSwitch(directory: string, rank: number): Promise<void> {
  const saved = await loadSaved(directory, rank, PRIVATE_LAYOUT)
  if (!('text' in saved)) await placeLiveFiles(directory, saved.base)
}

function nothing(directory: string, rank: number, text: string): Loaded {
  const journal = { records: [], claims: [], used: [], free: [], next: 1, damage: null }
  const damages: Damage[] = [{ of: 'all', text }]
  const archive = new Archive(directory)
  return { saved: firstSaved(rank), journal, archive, files: new Map(), damages, recovery: null, folded: null }
}

/** Reads `server.json`; returns a description if it is damaged. For an empty directory, returns the first `Saved`. */
async function loadSaved(directory: string, rank: number, places: JournalLayout): Promise<Saved | { text: string }> {
  const name = join(places.folder, SAVED_FILE)
  const path = join(directory, name)
  try {
    const saved = readSaved(await reading(name, () => readFile(path, 'utf8')), path)
    return saved.rank === rank ? saved : { text: `${name} belongs to rank ${saved.rank}, not ${rank}` }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    // `server.json` is written before any data, so only a directory without data may lack it.
    if (code === 'ENOENT') return (await isEmpty(directory, places)) ? firstSaved(rank) : { text: `${name} is missing` }
    if (error instanceof StartError || code !== undefined) throw error
    return { text: error instanceof DamageError ? message : `${name} is damaged: ${message}` }
  }
}

async function isEmpty(directory: string, { folder, ending }: JournalLayout): Promise<boolean> {
  const { used } = await findSegments(join(directory, folder), ending)
  const { whole } = await checkFiles(directory, {}, 0)
  await closeFiles(whole)
  return used.length + whole.size === 0 && !existsSync(archiveFolder(directory))
}

async function recoverFrom(
  directory: string,
  { saved, journal, files }: Loaded,
  app: Application,
  base: SnapshotState | null,
): Promise<Recovered> {
  const { checkpoint } = saved
  const kept = saved.window === undefined ? null : await loadWindow(directory, saved.window, WINDOW_POSITIONS)
  const readable = [...files].map(([log, { handle, sums }]) => checkedFile(sums, log, handle.fd))
  const window = kept ?? (await windowAt(readable, checkpoint.position, base))
  const tails = new Map<string, Uint8Array>()
  for (const [log, { handle, bytes }] of files) {
    const { size } = await handle.stat()
    const tail = (): Promise<Buffer> => readRange(handle.fd, bytes, size)
    tails.set(log, await reading(`${log}.jsonl, bytes ${bytes} to ${size}`, tail))
  }
  const folded = await loadState(directory, app, readable, checkpoint, base)
  const found = { checkpoint, state: folded.state, window, tails, journal: journal.records }
  const recovery = believing('the journal', () => recover(app, found))
  for (const [log, { sums }] of files) sums.update(tails.get(log)!.subarray(0, recovery.keep.get(log) ?? 0))
  return { recovery, folded }
}

/** The id window at a position: that of the snapshot, which is changed, with the ids of the live files' later lines. */
export async function windowAt(
  files: readonly Readable[],
  position: number,
  base: SnapshotState | null,
): Promise<Window> {
  const window = base?.window ?? createWindow(WINDOW_POSITIONS)
  if (base !== null) moveWindow(window, base.checkpoint.position, position)
  for (const file of files) await remember(file, window, position, base?.checkpoint.position)
  return window
}

/** Adds the ids of a file's last lines to the window. */
export async function remember(file: Readable, window: Window, position: number, after = 0): Promise<void> {
  let at = await offsetAfter(file, Math.max(after, position - window.capacity))
  while (at < file.length) {
    const chunk = await file.read(at, at + CHUNK_BYTES)
    const whole = chunk.subarray(0, chunk.lastIndexOf(NEWLINE) + 1)
    if (whole.length === 0) throw new DamageError(`${file.log}.jsonl has a line without an end at byte ${at}`)
    believing(`${file.log}.jsonl`, () => rememberLines(window, file.log, whole, position))
    at += whole.length
  }
}

/** The checksums match, so content that cannot be read was already wrong when it was written. */
function believing<T>(what: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw new DamageError(`${what} cannot be read: ${(error as Error).message}`)
  }
}
