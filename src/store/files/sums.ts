/**
 * CRC-32 checksums of a public file's blocks: 4 bytes for each 16 KiB. They are kept up to date as the file grows, and
 * stored in each checkpoint, so the next start detects blocks that have changed on disk. Every later read is compared
 * with them, too, so a running server never gives out damaged bytes.
 */
import { createHash, type Hash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { DamageError, reading } from '../../platform/disk/damage.ts'
import { fileName, fillFrom, type Readable, readRange } from './lines.ts'

export const BLOCK_BYTES = 16 * 1024

export class BlockSums {
  #sums = new Uint32Array(16)
  /** The checksum of the last block while it is not full. */
  #last = 0
  #length = 0
  /** Where `checksum` last failed. It reads that block again each time, so the damage is not forgotten as the file grows. */
  #damagedAt: number | null = null

  /** Takes over the checksums of a checkpoint. */
  static stated({ bytes, sums }: { bytes: number; sums: string }): BlockSums {
    const stated = Buffer.from(sums, 'base64')
    const taken = new BlockSums()
    taken.#length = bytes
    taken.#sums = new Uint32Array(Math.max(16, stated.length / 4))
    for (let block = 0; 4 * block < stated.length; block++) taken.#sums[block] = stated.readUInt32LE(4 * block)
    const whole = Math.floor(bytes / BLOCK_BYTES)
    if (bytes % BLOCK_BYTES > 0) taken.#last = taken.#sums[whole]!
    return taken
  }

  /** The number of bytes covered. */
  get length(): number {
    return this.#length
  }

  /** Adds the next bytes of the file. */
  update(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; ) {
      const part = bytes.subarray(at, at + BLOCK_BYTES - (this.#length % BLOCK_BYTES))
      this.#last = crc32(part, this.#last)
      this.#length += part.length
      at += part.length
      if (this.#length % BLOCK_BYTES === 0) this.#push()
    }
  }

  /** A copy of these checksums extended by further bytes. */
  followedBy(bytes: readonly Uint8Array[]): BlockSums {
    if (bytes.length === 0) return this
    const sums = new BlockSums()
    sums.#sums = this.#sums.slice()
    sums.#last = this.#last
    sums.#length = this.#length
    for (const one of bytes) sums.update(one)
    return sums
  }

  /** The text for a checkpoint: all checksums in order, four bytes each (little-endian), in base64. */
  show(): string {
    const whole = Math.floor(this.#length / BLOCK_BYTES)
    const isPartial = this.#length % BLOCK_BYTES > 0
    const bytes = Buffer.alloc(4 * (whole + (isPartial ? 1 : 0)))
    for (let block = 0; block < whole; block++) bytes.writeUInt32LE(this.#sums[block]!, 4 * block)
    if (isPartial) bytes.writeUInt32LE(this.#last, 4 * whole)
    return bytes.toString('base64')
  }

  /** The checksums up to the current length, whatever is appended later. */
  snapshot(): Sums {
    const length = this.#length
    const last = this.#last
    return { length, of: (block) => ((block + 1) * BLOCK_BYTES > length ? last : this.#sums[block]!) }
  }

  /**
   * The file up to its current length, whatever is appended later.
   * @param onDamage called when a read finds damage
   */
  readable(log: string, descriptor: number, onDamage?: () => void): Readable {
    const { length, of } = this.snapshot()
    const read: Readable['read'] = (start, end, room) =>
      readChecked(log, descriptor, length, of, start, end, room).catch((error) => {
        if (error instanceof DamageError) onDamage?.()
        throw error
      })
    const checksum = async (end: number): Promise<number> => {
      if (end === 0 || length === 0) return 0
      const earlier = Math.floor((Math.min(end, length) - 1) / BLOCK_BYTES)
      if (this.#damagedAt !== null) await read(this.#damagedAt, this.#damagedAt + 1)
      const tail = await read(earlier * BLOCK_BYTES, end).catch((error) => {
        this.#damagedAt = earlier * BLOCK_BYTES
        throw error
      })
      return crc32(tail, crc32(this.#sums.subarray(0, earlier)))
    }
    return { log, length, read, checksum }
  }

  #push(): void {
    const block = this.#length / BLOCK_BYTES - 1
    if (block >= this.#sums.length) {
      const more = new Uint32Array(this.#sums.length * 2)
      more.set(this.#sums)
      this.#sums = more
    }
    this.#sums[block] = this.#last
    this.#last = 0
  }
}

/** The checksums of the first `length` bytes of a file, by the number of the block. */
export type Sums = { length: number; of(block: number): number }

/** The offsets of the blocks that do not match. @param at the offset of `bytes` in the file, where a block begins */
export function wrongBlocks(sums: Sums, bytes: Uint8Array, at: number): number[] {
  const wrong: number[] = []
  for (let from = 0; from < bytes.length; from += BLOCK_BYTES)
    if (crc32(bytes.subarray(from, from + BLOCK_BYTES)) !== sums.of((at + from) / BLOCK_BYTES)) wrong.push(at + from)
  return wrong
}

/**
 * Replaces the wrong blocks of `bytes` with those of `offered` that match. If the offer ends inside a block, as a
 * backup does, the rest of that block stays.
 * @param at the offset of both in the file, where a block begins
 * @returns the number of blocks replaced
 */
export function takeBlocks(sums: Sums, bytes: Uint8Array, at: number, offered: Uint8Array): number {
  let taken = 0
  for (const offset of wrongBlocks(sums, bytes, at)) {
    const from = offset - at
    const block = Buffer.from(bytes.subarray(from, from + BLOCK_BYTES))
    block.set(offered.subarray(from, from + block.length))
    if (wrongBlocks(sums, block, offset).length > 0) continue
    bytes.set(block, from)
    taken++
  }
  return taken
}

/** A public file's state in a checkpoint. Up to format 2, it was one SHA-256 digest of the whole file. */
export type FileState = { bytes: number; sums: string } | { bytes: number; sha256: string }

/** Whether a checkpoint has one checksum for each block of a file. */
export const hasAllSums = ({ bytes, sums }: { bytes: number; sums: string }): boolean =>
  Buffer.from(sums, 'base64').length === 4 * Math.ceil(bytes / BLOCK_BYTES)

/** Compares a file, given piece by piece, with its state in a checkpoint. */
export class FileCheck {
  readonly sums = new BlockSums()
  readonly #state: FileState
  readonly #hash: Hash | null

  constructor(state: FileState) {
    this.#state = state
    this.#hash = 'sha256' in state ? createHash('sha256') : null
  }

  update(bytes: Uint8Array): void {
    this.sums.update(bytes)
    this.#hash?.update(bytes)
  }

  /** Whether the bytes so far are exactly those of the checkpoint. */
  isRight(): boolean {
    const state = this.#state
    if ('sha256' in state) return this.#hash!.digest('hex') === state.sha256
    return this.sums.show() === state.sums
  }
}

async function readChecked(
  log: string,
  descriptor: number,
  length: number,
  sumOf: (block: number) => number,
  start: number,
  end: number,
  room?: Buffer,
): Promise<Buffer> {
  const stop = Math.min(end, length)
  if (start >= stop) return Buffer.alloc(0)
  const first = Math.floor(start / BLOCK_BYTES)
  const from = first * BLOCK_BYTES
  const upTo = Math.min(Math.ceil(stop / BLOCK_BYTES) * BLOCK_BYTES, length)
  const bytes = await reading(`${fileName(log)}, bytes ${from} to ${upTo}`, () =>
    room === undefined ? readRange(descriptor, from, upTo) : fillFrom(descriptor, from, room.subarray(0, upTo - from)),
  )
  if (from + bytes.length < upTo)
    throw new DamageError(`${fileName(log)} ends at byte ${from + bytes.length}; ${length} were written`)
  for (let at = 0, block = first; at < bytes.length; at += BLOCK_BYTES, block++) {
    const part = bytes.subarray(at, at + BLOCK_BYTES)
    if (crc32(part) === sumOf(block)) continue
    throw new DamageError(
      `${fileName(log)}, bytes ${from + at} to ${from + at + part.length} differ from what was written (CRC-32)`,
    )
  }
  return bytes.subarray(start - from, stop - from)
}
