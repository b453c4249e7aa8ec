/** The files as a build sees them, and their lines. The caller brings the reading and writing. */

import { readHead } from '../../core/records/head.ts'
import { lastPosition, NEWLINE, offsetIn, parseLine, positionAt, type Span, textOf } from '../../core/records/lines.ts'
import { BLOCK_BYTES, BlockSums, type Checksummed } from '../../core/records/sums.ts'
import type { Data } from '../../protocol/envelope.ts'
import type { LogCatalog } from '../../protocol/logs.ts'
import type { Erasure } from '../../protocol/storage.ts'

export type FileAccess = {
  /** The logs that have a live file. */
  logs: readonly string[]
  /**
   * Reads `<log>.jsonl` or `archive/<name>`. The bytes must stay valid.
   * @param isBorrowed whether they are needed only until the next read that borrows
   * @returns fewer bytes only at the end of the file
   * @throws if they are damaged
   */
  read(path: string, from: number, to: number, isBorrowed?: boolean): Uint8Array
  /** Appends to a file of the staging folder. */
  write(name: string, bytes: Uint8Array): void
  /** Renames the file that was written last. */
  rename(name: string, to: string): void
  /** Makes a file of the staging folder from the first bytes of another one, if possible without copying them. */
  share(path: string, name: string, bytes: number): void
}

/** No line is longer. */
export const CHUNK_BYTES = 1 << 20

const PROBE_BYTES = 128 * 1024
/** Enough for `{"n":9007199254740991,`. */
const HEAD_BYTES = 24

/** For the parameter `isBorrowed`. */
export const BORROWED = true

export const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

/** The bytes [from, to) of a file, in chunks of whole lines. For `isBorrowed`, see `FileAccess.read`. */
export function* chunksOf(
  access: FileAccess,
  path: string,
  from: number,
  to: number,
  isBorrowed = false,
): Generator<Buffer> {
  for (let at = from; at < to;) {
    const bytes = asBuffer(access.read(path, at, Math.min(to, at + CHUNK_BYTES), isBorrowed))
    const length = bytes.lastIndexOf(NEWLINE) + 1
    if (length === 0 && to === Number.POSITIVE_INFINITY && bytes.length < CHUNK_BYTES) return
    if (length === 0) throw new Error(`${path} has no whole line at byte ${at}`)
    yield bytes.subarray(0, length)
    at += length
  }
}

/** The lines of a live file from an offset on, up to a position. */
export function* chunksUpTo(
  access: FileAccess,
  log: string,
  from: number,
  position: number,
  isBorrowed = false,
): Generator<Buffer> {
  for (const chunk of chunksOf(access, `${log}.jsonl`, from, Number.POSITIVE_INFINITY, isBorrowed)) {
    const end = endOf(chunk, position)
    if (end > 0) yield chunk.subarray(0, end)
    if (end < chunk.length) return
  }
}

/** The offset of a line in the first bytes of a file, before which all lines have positions below `n`. */
export function offsetBefore(access: FileAccess, path: string, bytes: number, n: number): number {
  let low = 0
  for (let high = bytes; high - low > PROBE_BYTES;) {
    const middle = Math.floor((low + high) / 2)
    const probe = asBuffer(access.read(path, middle, Math.min(bytes, middle + PROBE_BYTES), BORROWED))
    const start = probe.indexOf(NEWLINE) + 1
    // Within a very long line, the search errs towards the beginning.
    const hasHead = start > 0 && start + HEAD_BYTES <= probe.length
    if (hasHead && positionAt(probe, start) <= n) low = middle + start
    else high = middle
  }
  return low
}

/** The offset of a chunk's first line after a position. */
export const endOf = (chunk: Buffer, position: number): number =>
  lastPosition(chunk) <= position ? chunk.length : offsetIn(chunk, position)

export type Line = Span & {
  n: number
  time: number
  /** The file that the event was meant for, which differs from its own only in `skipped.jsonl`. */
  log: string
  fields: Data
  /** K33: set if the file has the line with more jobs, which this erasure removes. */
  trimmed?: { whole: Line; by: Erasure }
}

export function* linesIn(catalog: LogCatalog, file: string, blob: Buffer): Generator<Line> {
  const { messages, channel, mentions, authors } = catalog.of(file)
  // A message or piece ends in a text or payload that may be long, and is not looked at. The last name must precede it.
  const telling = (messages !== undefined || file === catalog.pieces.log) && (channel ?? mentions?.at(-1) ?? authors[0])
  for (let start = 0, end = 0; start < blob.length; start = end) {
    end = blob.indexOf(NEWLINE, start) + 1
    const n = positionAt(blob, start)
    const head = telling && readHead(n, 0, blob, start, end)
    if (head && head.fields[telling] !== undefined) {
      yield { blob, start, end, n, time: head.time, log: file, fields: head.fields }
      continue
    }
    const line = parseLine(textOf(blob, start, end), file)
    if (line === null) throw new Error(`${file}.jsonl has an unreadable line at position ${n}`)
    yield { blob, start, end, n, time: line.time, log: line.log, fields: line.body }
  }
}

/** The checksums of a file's first bytes. */
export function checksumsUpTo(access: FileAccess, path: string, whole: Checksummed, bytes: number): Checksummed {
  const blocks = Math.floor(bytes / BLOCK_BYTES)
  const sums = Buffer.from(whole.sums, 'base64').toString('base64', 0, 4 * blocks)
  const first = BlockSums.from({ bytes: blocks * BLOCK_BYTES, sums })
  first.update(access.read(path, blocks * BLOCK_BYTES, bytes))
  return first.encode()
}
