/**
 * The file `window`, which a clean stop writes with its checkpoint. Reading the id window from it takes a twentieth of
 * the time needed to rebuild it from a million lines. If the file is missing or damaged, the window is rebuilt.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { encodeWindow, readWindow, WINDOW_FORMAT, type Window } from '../../core/writes/window.ts'
import { replaceFile } from '../../platform/disk/atomic.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'

const windowPath = (directory: string): string => join(privateFolder(directory), 'window')
const sumOf = (bytes: Uint8Array): number => crc32(bytes, WINDOW_FORMAT)

/** Writes a window. @returns its checksum, with which it can be loaded */
export async function keepWindow(directory: string, window: Window): Promise<number> {
  const bytes = Buffer.concat(encodeWindow(window))
  await replaceFile(windowPath(directory), bytes)
  return sumOf(bytes)
}

/** Loads the window with this checksum; null if there is none. */
export async function loadWindow(directory: string, sum: number, capacity: number): Promise<Window | null> {
  const bytes = await readFile(windowPath(directory)).catch(() => null)
  return bytes === null || sumOf(bytes) !== sum ? null : readWindow(capacity, bytes)
}
