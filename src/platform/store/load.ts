/** Reads a server's directory at the start. Everything is checked before any of it is used or changed. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Recovery, recover } from '../../core/restart/recovery.ts'
import { rememberLines } from '../../core/restart/remember.ts'
import { createWindow, WINDOW_POSITIONS, type Window } from '../../core/writes/window.ts'
import type { Application } from '../../protocol/service.ts'
import { StartError } from '../base/start-error.ts'
import { DamageError, reading } from '../disk/damage.ts'
import { type CheckedFile, checkFiles, closeFiles, type DamagedFile } from '../files/check.ts'
import { NEWLINE, offsetAfter, type Readable, readRange } from '../files/lines.ts'
import { type JournalFound, type Places, PRIVATE_PLACES, readJournal } from '../journal/load.ts'
import { findSegments } from '../journal/segments.ts'
import { firstSaved, readSaved, SAVED_FILE, type Saved } from './format.ts'
import { type Folded, loadState } from './snapshots.ts'
import { loadWindow } from './window.ts'

const CHUNK_BYTES = 4 << 20

/** Damage, with file and place. It affects the whole directory, the journal, or one public file. */
export type Damage = { of: 'all'; text: string } | { of: 'journal'; text: string } | ({ of: 'file' } & DamagedFile)

export type Recovered = { recovery: Recovery; folded: Folded }

export type Loaded = {
  saved: Saved
  journal: JournalFound
  /** The public files that match the last checkpoint. */
  files: Map<string, CheckedFile>
  damages: Damage[]
  /** What the server starts with; null if there is damage. */
  recovery: Recovery | null
  /** How the state at the checkpoint was found; null if there is damage. */
  folded: Folded | null
}

/**
 * Reads and checks a directory. Changes nothing in it.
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
  places = PRIVATE_PLACES,
): Promise<Loaded> {
  const saved = await loadSaved(directory, rank, places)
  if ('text' in saved) return nothing(rank, saved.text)
  const journal = await readJournal(directory, saved.journal, places)
  const { whole, damaged } = await checkFiles(directory, saved.files, atOnce)
  const damages: Damage[] = damaged.map((damage) => ({ of: 'file', ...damage }))
  if (journal.damage !== null) damages.unshift({ of: 'journal', text: journal.damage })
  const loaded: Loaded = { saved, journal, files: whole, damages, recovery: null, folded: null }
  try {
    if (damages.length === 0) Object.assign(loaded, await recoverFrom(directory, loaded, app))
  } catch (error) {
    if (!(error instanceof DamageError)) throw error
    damages.push({ of: 'all', text: error.message })
  }
  return loaded
}

function nothing(rank: number, text: string): Loaded {
  const journal = { records: [], claims: [], used: [], free: [], next: 1, damage: null }
  const damages: Damage[] = [{ of: 'all', text }]
  return { saved: firstSaved(rank), journal, files: new Map(), damages, recovery: null, folded: null }
}

/** Reads `server.json`; returns a description if it is damaged. For an empty directory, returns the first `Saved`. */
async function loadSaved(directory: string, rank: number, places: Places): Promise<Saved | { text: string }> {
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

async function isEmpty(directory: string, { folder, ending }: Places): Promise<boolean> {
  const { used } = await findSegments(join(directory, folder), ending)
  const { whole } = await checkFiles(directory, {}, 0)
  await closeFiles(whole)
  return used.length + whole.size === 0
}

async function recoverFrom(directory: string, { saved, journal, files }: Loaded, app: Application): Promise<Recovered> {
  const { checkpoint } = saved
  const kept = saved.window === undefined ? null : await loadWindow(directory, saved.window, WINDOW_POSITIONS)
  const window = kept ?? createWindow(WINDOW_POSITIONS)
  const tails = new Map<string, Uint8Array>()
  for (const [log, { handle, bytes, sums }] of files) {
    if (kept === null) await remember(sums.readable(log, handle.fd), window, checkpoint.position)
    const { size } = await handle.stat()
    const tail = (): Promise<Buffer> => readRange(handle.fd, bytes, size)
    tails.set(log, await reading(`${log}.jsonl, bytes ${bytes} to ${size}`, tail))
  }
  const readable = [...files].map(([log, { handle, sums }]) => sums.readable(log, handle.fd))
  const folded = await loadState(directory, app, readable, checkpoint.position)
  const found = { checkpoint, state: folded.state, window, tails, journal: journal.records }
  const recovery = believing('the journal', () => recover(app, found))
  for (const [log, { sums }] of files) sums.update(tails.get(log)!.subarray(0, recovery.keep.get(log) ?? 0))
  return { recovery, folded }
}

/** Adds the ids of a file's last lines to the window. */
export async function remember(file: Readable, window: Window, position: number): Promise<void> {
  let at = await offsetAfter(file, position - window.capacity)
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
