/** Finds out from a data folder whether its cluster is closed. Ports open before any server has read that folder. */
import { closeSync, existsSync, openSync, readdirSync, readSync } from 'node:fs'
import { join } from 'node:path'
import type { Mark } from '../../protocol/stored-definitions.ts'

const CHUNK_BYTES = 1 << 20
/** The name of a route is plain text in its log, in the state file of a snapshot, and in the journal. */
const PLACES: readonly [folder: string, files: RegExp][] = [
  ['', /^routes\.jsonl$/],
  ['archive', /^snapshot-\d+$/],
  ['private', /^journal-\d+\.wal$/],
]

/** The directories of the servers in a data folder, and that of a restored backup. */
const serverDirectories = (dataDir: string): string[] => entriesLike(dataDir, /^(server-\d+|restored)$/)

/** An empty file, which a server keeps for as long as its state lacks the built-in `guest`. */
export const closedNoteOf = (serverDirectory: string): string => join(serverDirectory, 'private', 'closed')

export const hasClosedNote = (dataDir: string): boolean =>
  serverDirectories(dataDir).some((directory) => existsSync(closedNoteOf(directory)))

/** Whether the folder has one of these marks. What cannot be read has none. */
export function hasStoredMark(dataDir: string, ...marks: Mark[]): boolean {
  const texts = marks.map((mark) => Buffer.from(`"${mark}"`))
  const directories = serverDirectories(dataDir)
  return PLACES.some(([folder, files]) =>
    directories.some((directory) => entriesLike(join(directory, folder), files).some((path) => contains(path, texts))),
  )
}

function entriesLike(folder: string, names: RegExp): string[] {
  try {
    return readdirSync(folder).flatMap((name) => (names.test(name) ? join(folder, name) : []))
  } catch {
    return []
  }
}

function contains(path: string, texts: readonly Buffer[]): boolean {
  const [chunk, overlap] = [Buffer.allocUnsafe(CHUNK_BYTES), Math.max(...texts.map(({ length }) => length))]
  let file: number | undefined
  try {
    file = openSync(path, 'r')
    for (let position = 0; ; position += CHUNK_BYTES - overlap) {
      const read = chunk.subarray(0, readSync(file, chunk, 0, CHUNK_BYTES, position))
      if (texts.some((text) => read.includes(text))) return true
      if (read.length < CHUNK_BYTES) return false
    }
  } catch {
    return false
  } finally {
    if (file !== undefined) closeSync(file)
  }
}
