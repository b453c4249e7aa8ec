/**
 * Says where each line of a leaf is, so that a worker's take reads only its own lines. An "extent" is one line, or
 * short consecutive lines that have at most 2 KiB together. So the table takes about 1 % of the file or less.
 *
 * An entry is little-endian: the position of the extent's first line (a double), its end as an offset from the leaf's
 * beginning, and its CRC-32. An extent that is longer than a block has 0 there: the checksums of its blocks verify it
 * at little extra cost, and a second checksum would slow every large write.
 */
import { crc32 } from 'node:zlib'
import { NEWLINE, positionAt } from '../../../core/records/lines.ts'
import { BLOCK_BYTES } from '../../../core/records/sums.ts'
import { viewOf } from '../../../protocol/bytes.ts'

/**
 * The lines in bytes [start, end) of a file. `first` is the position of the first, and `sum` their CRC-32, or null if
 * only their blocks have checksums.
 */
export type Extent = { first: number; start: number; end: number; sum: number | null }

/** A longer extent is one line. */
export const SHARED_BYTES = 2048
const ENTRY_BYTES = 16
const END_OFFSET = 8
const SUM_OFFSET = 12

export class Extents {
  #bytes: Buffer
  #view: DataView
  #usedBytes: number

  /** @param stored the `bytes` of an earlier table */
  constructor(stored?: Buffer) {
    this.#bytes = stored ?? Buffer.alloc(64 * ENTRY_BYTES)
    this.#view = viewOf(this.#bytes)
    this.#usedBytes = stored?.length ?? 0
  }

  get bytes(): Buffer {
    return this.#bytes.subarray(0, this.#usedBytes)
  }

  get bytesInMemory(): number {
    return this.#bytes.length
  }

  /** Takes the whole lines in bytes [from, to), which must be the next ones of the leaf. */
  add(lines: Buffer, from: number, to: number): void {
    const { buffer, byteOffset } = lines
    let entry = this.#usedBytes - ENTRY_BYTES
    let end = this.#endOf(entry)
    let freeBytes = entry < 0 ? 0 : SHARED_BYTES - (end - this.#endOf(entry - ENTRY_BYTES))
    for (let at = from; at < to;) {
      let stop = lines.indexOf(NEWLINE, at) + 1
      if (stop - at > freeBytes) {
        entry = this.#addEntry(positionAt(lines, at))
        freeBytes = SHARED_BYTES
      }
      if (stop < to && stop - at < freeBytes) stop = lines.lastIndexOf(NEWLINE, Math.min(at + freeBytes, to) - 1) + 1
      const view = this.#view
      const length = stop - at
      if (length <= BLOCK_BYTES) {
        const sum = crc32(new Uint8Array(buffer, byteOffset + at, length), view.getUint32(entry + SUM_OFFSET, true))
        view.setUint32(entry + SUM_OFFSET, sum, true)
      }
      end += length
      view.setUint32(entry + END_OFFSET, end, true)
      freeBytes -= length
      at = stop
    }
  }

  /** The last extent that begins at or before position `n`, which must not precede the leaf. */
  find(n: number, leafStart: number): Extent {
    const view = this.#view
    let low = 0
    for (let high = this.#usedBytes / ENTRY_BYTES - 1; low < high;) {
      const middle = (low + high + 1) >>> 1
      if (view.getFloat64(middle * ENTRY_BYTES, true) <= n) low = middle
      else high = middle - 1
    }
    const entry = low * ENTRY_BYTES
    const start = leafStart + (low === 0 ? 0 : view.getUint32(entry - ENTRY_BYTES + END_OFFSET, true))
    const end = leafStart + view.getUint32(entry + END_OFFSET, true)
    const sum = end - start > BLOCK_BYTES ? null : view.getUint32(entry + SUM_OFFSET, true)
    return { first: view.getFloat64(entry, true), start, end, sum }
  }

  #endOf(entry: number): number {
    return entry < 0 ? 0 : this.#view.getUint32(entry + END_OFFSET, true)
  }

  /** @returns its offset in the table */
  #addEntry(first: number): number {
    const entry = this.#usedBytes
    if (entry === this.#bytes.length) {
      this.#bytes = Buffer.concat([this.#bytes], 2 * entry)
      this.#view = viewOf(this.#bytes)
    }
    this.#view.setFloat64(entry, first, true)
    this.#usedBytes += ENTRY_BYTES
    return entry
  }
}
