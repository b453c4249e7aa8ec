/**
 * A simulated append-only file. Fsynced bytes survive everything except damage. Other bytes survive a kill, because they are in
 * the page cache; a power cut keeps any subset of those writes, each of them whole, torn or lost.
 */
import { crc32 } from 'node:zlib'
import type { Random } from '../random.ts'

export type SimFile = {
  buffer: Buffer
  length: number
  /** Where each write that is not fsynced yet begins, in order. Each ends where the next one begins. */
  unsynced: number[]
  /** A live public file has the lines after this position. */
  from: number
}

export const createFile = (): SimFile => ({ buffer: Buffer.alloc(0), length: 0, unsynced: [], from: 0 })

/** A file that was written and fsynced. */
export const fileOf = (bytes: Uint8Array, from = 0): SimFile => ({
  buffer: Buffer.from(bytes),
  length: bytes.length,
  unsynced: [],
  from,
})

export const contents = (file: SimFile): Buffer => file.buffer.subarray(0, file.length)

export function append(file: SimFile, bytes: Uint8Array): void {
  const length = file.length + bytes.length
  if (length > file.buffer.length) {
    const larger = Buffer.alloc(Math.max(4096, length * 2))
    contents(file).copy(larger)
    file.buffer = larger
  }
  file.buffer.set(bytes, file.length)
  file.unsynced.push(file.length)
  file.length = length
}

/** Makes everything before `end` durable. */
export function sync(file: SimFile, end: number): void {
  const first = file.unsynced.findIndex((start) => start >= end)
  file.unsynced = first === -1 ? [] : file.unsynced.slice(first)
}

/** The number of bytes that survive a power cut. */
export const durable = (file: SimFile): number => file.unsynced[0] ?? file.length

export function truncate(file: SimFile, length: number): void {
  file.buffer.fill(0, length, file.length)
  file.length = Math.min(file.length, length)
  file.unsynced = file.unsynced.filter((start) => start < file.length)
}

/**
 * Loses writes that were not fsynced, by chance: of each write, all, nothing or the first part remains. Lost bytes before
 * remaining ones become zeros. A public file may also end anywhere after its fsynced part. A journal is preallocated and its
 * groups are written one at a time, so nothing follows an incomplete group.
 * @returns the kinds of loss, for counting
 */
export function losePower(
  file: SimFile,
  random: Random,
  of: 'journal' | 'public file',
): ('lost write' | 'torn write')[] {
  const happened: ('lost write' | 'torn write')[] = []
  for (let i = 0; i < file.unsynced.length; i++) {
    const start = file.unsynced[i]!
    const end = file.unsynced[i + 1] ?? file.length
    const kind = random.between(0, 2)
    if (kind === 0 || end === start) continue
    const kept = kind === 1 ? start : random.between(start, end - 1)
    file.buffer.fill(0, kept, of === 'journal' ? file.length : end)
    happened.push(kept === start ? 'lost write' : 'torn write')
  }
  if (of === 'public file' && random.chance(0.5)) truncate(file, random.between(durable(file), file.length))
  file.unsynced = []
  return happened
}

/** Flips a bit or zeroes a sector. @returns whether the content has changed */
export function damage(
  file: SimFile,
  random: Random,
  from: number,
  to: number,
  kind: 'bit flip' | 'zeroed sector',
): boolean {
  if (to <= from) return false
  const at = random.between(from, to - 1)
  if (kind === 'bit flip') {
    file.buffer[at]! ^= 1 << random.between(0, 7)
    return true
  }
  const before = checksum(file, to)
  file.buffer.fill(0, at, Math.min(to, at + 512))
  return checksum(file, to) !== before
}

/** A checksum of a file's first bytes: fast, and sufficient against random damage. */
export const checksum = (file: SimFile, length: number): number => crc32(file.buffer.subarray(0, length))

export const cloneFile = (file: SimFile): SimFile => ({
  buffer: Buffer.from(file.buffer),
  length: file.length,
  unsynced: [...file.unsynced],
  from: file.from,
})

/** The lines of a public file with positions in (from, to]. The search begins at the end of the file. */
export function linesBetween(bytes: Buffer, from: number, to: number): Buffer {
  let end = bytes.length
  let start = end
  while (start > 0) {
    const before = bytes.lastIndexOf(10, start - 2) + 1
    const n = Number.parseInt(bytes.toString('latin1', before + 5, before + 20), 10)
    if (n <= from) break
    start = before
    if (n > to) end = before
  }
  return bytes.subarray(start, end)
}
