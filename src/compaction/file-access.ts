/** The files as a build sees them, and their lines. The caller brings the reading and writing. */
import { crc32 } from 'node:zlib'
import { readHead } from '../core/records/head.ts'
import { parseLine, type Span, textOf } from '../core/records/lines.ts'
import type { Data } from '../protocol/envelope.ts'
import type { Checksummed } from './manifest.ts'

export type FileAccess = {
  /** The logs that have a live file. */
  logs: readonly string[]
  /**
   * Reads `<log>.jsonl` or `archive/<name>`. The bytes must stay valid.
   * @returns fewer bytes only at the end of the file
   * @throws if they are damaged
   */
  read(path: string, from: number, to: number): Uint8Array
  /** Appends to a file of the staging folder. */
  write(name: string, bytes: Uint8Array): void
  /** Makes a file of the staging folder from the first bytes of another one, if possible without copying them. */
  share(path: string, name: string, bytes: number): void
}

/** No line is longer. */
export const CHUNK_BYTES = 1 << 20
export const NEWLINE = 10

export const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

/** The bytes [from, to) of a file, in chunks of whole lines. */
export function* chunksOf(access: FileAccess, path: string, from: number, to: number): Generator<Buffer> {
  for (let at = from; at < to; ) {
    const bytes = asBuffer(access.read(path, at, Math.min(to, at + CHUNK_BYTES)))
    const length = bytes.lastIndexOf(NEWLINE) + 1
    if (length === 0 && to === Number.POSITIVE_INFINITY && bytes.length < CHUNK_BYTES) return
    if (length === 0) throw new Error(`${path} has no whole line at byte ${at}`)
    yield bytes.subarray(0, length)
    at += length
  }
}

/** The lines of a live file from an offset on, up to a position. */
export function* chunksUpTo(access: FileAccess, log: string, from: number, position: number): Generator<Buffer> {
  for (const chunk of chunksOf(access, `${log}.jsonl`, from, Number.POSITIVE_INFINITY)) {
    const end = endOf(chunk, position)
    if (end > 0) yield chunk.subarray(0, end)
    if (end < chunk.length) return
  }
}

/** The offset of a chunk's first line after a position. */
export function endOf(chunk: Buffer, position: number): number {
  if (lastPosition(chunk) <= position) return chunk.length
  let at = 0
  while (positionAt(chunk, at) <= position) at = chunk.indexOf(NEWLINE, at) + 1
  return at
}

export const lastPosition = (chunk: Buffer): number => positionAt(chunk, chunk.lastIndexOf(NEWLINE, -2) + 1)

export function positionAt(bytes: Uint8Array, start: number): number {
  let n = 0
  for (let at = start + '{"n":'.length; bytes[at]! >= 0x30 && bytes[at]! <= 0x39; at++) n = n * 10 + bytes[at]! - 0x30
  return n
}

/** `log` is the file that the event was meant for, which differs from its own only in `skipped.jsonl`. */
export type Line = Span & { n: number; time: number; log: string; fields: Data }

/** Their lines end in a text or payload that may be long, and is not looked at. */
const WITH_TEXTS: readonly string[] = ['publications', 'messages']

export function* linesIn(file: string, blob: Buffer): Generator<Line> {
  const hasTexts = WITH_TEXTS.includes(file)
  for (let start = 0, end = 0; start < blob.length; start = end) {
    end = blob.indexOf(NEWLINE, start) + 1
    const n = positionAt(blob, start)
    const head = hasTexts ? readHead(n, 0, blob, start, end) : null
    if (head !== null && (head.fields.channel ?? head.fields.dst) !== undefined) {
      yield { blob, start, end, n, time: head.time, log: file, fields: head.fields }
      continue
    }
    const line = parseLine(textOf(blob, start, end), file)
    if (line === null) throw new Error(`${file}.jsonl has an unreadable line at position ${n}`)
    yield { blob, start, end, n, time: line.time, log: line.log, fields: line.body }
  }
}

/** As in a checkpoint, each block has a CRC-32. */
export const BLOCK_BYTES = 16 * 1024

/** The checksums of a file that grows. */
export class Summer {
  #bytes: number
  readonly #sums: number[] = []

  constructor({ bytes, sums }: Checksummed = { bytes: 0, sums: '' }) {
    const stated = Buffer.from(sums, 'base64')
    for (let at = 0; at < stated.length; at += 4) this.#sums.push(stated.readUInt32LE(at))
    this.#bytes = bytes
  }

  add(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; ) {
      const used = this.#bytes % BLOCK_BYTES
      const part = bytes.subarray(at, at + BLOCK_BYTES - used)
      this.#sums.push(crc32(part, used === 0 ? 0 : this.#sums.pop()))
      this.#bytes += part.length
      at += part.length
    }
  }

  get stated(): Checksummed {
    const sums = Buffer.alloc(4 * this.#sums.length)
    for (const [block, sum] of this.#sums.entries()) sums.writeUInt32LE(sum, 4 * block)
    return { bytes: this.#bytes, sums: sums.toString('base64') }
  }
}

/** The checksums of a file's first bytes. */
export function statedUpTo(access: FileAccess, path: string, whole: Checksummed, bytes: number): Checksummed {
  const blocks = Math.floor(bytes / BLOCK_BYTES)
  const sums = Buffer.from(whole.sums, 'base64').toString('base64', 0, 4 * blocks)
  const summer = new Summer({ bytes: blocks * BLOCK_BYTES, sums })
  summer.add(access.read(path, blocks * BLOCK_BYTES, bytes))
  return summer.stated
}
