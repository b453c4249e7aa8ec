/**
 * Stores the id window in the file `private/window` at a clean stop, and loads it at the next start. The id window has
 * the request ids of the last million events, by which a server recognises a repeated request. Reading it from this
 * file takes a twentieth of the time needed to rebuild it from the log files. The checkpoint records the file's
 * checksum, and if the file is missing or does not match, the window is rebuilt.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { encodeWindow, formatOfWindow, readWindow, type Window } from '../../core/writes/window.ts'
import { replaceFile } from '../../platform/disk/atomic.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'

const windowPath = (directory: string): string => join(privateFolder(directory), 'window')
const checksumOf = (bytes: Uint8Array): number => crc32(bytes, formatOfWindow(bytes))

/** Writes a window. @returns its checksum, with which it can be loaded */
export async function storeWindow(directory: string, window: Window): Promise<number> {
  const bytes = Buffer.concat(encodeWindow(window))
  await replaceFile(windowPath(directory), bytes)
  return checksumOf(bytes)
}

/** Loads the window with this checksum; null if there is none. */
export async function loadWindow(directory: string, checksum: number, capacity: number): Promise<Window | null> {
  const bytes = await readFile(windowPath(directory)).catch(() => null)
  return bytes === null || checksumOf(bytes) !== checksum ? null : readWindow(capacity, bytes)
}
