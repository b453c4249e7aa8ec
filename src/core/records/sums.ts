/**
 * CRC-32 checksums of a file's blocks: 4 bytes for each 16 KiB. A server stores them for its data files, in each
 * checkpoint and in the manifest of each snapshot. With them it finds damaged blocks, and checks the replacements that
 * another server or a backup offers.
 */
import { crc32 } from 'node:zlib'

export const BLOCK_BYTES = 16 * 1024

/** A file's length, and the checksums of its blocks in order: four bytes each (little-endian), in base64. */
export type Checksummed = { bytes: number; sums: string }

/** The checksums of a file that grows. */
export class BlockSums {
  /** The last of them changes until its block is full. */
  #sums = new Uint32Array(16)
  #length = 0

  /** Takes over the checksums of a checkpoint or a manifest. */
  static from({ bytes, sums }: Checksummed): BlockSums {
    const stated = Buffer.from(sums, 'base64')
    const result = new BlockSums()
    result.#length = bytes
    result.#sums = new Uint32Array(Math.max(16, stated.length / 4))
    for (let block = 0; 4 * block < stated.length; block++) result.#sums[block] = stated.readUInt32LE(4 * block)
    return result
  }

  /** The number of bytes covered. */
  get length(): number {
    return this.#length
  }

  /** Adds the next bytes of the file. */
  update(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const block = Math.floor(this.#length / BLOCK_BYTES)
      const used = this.#length % BLOCK_BYTES
      const part = bytes.subarray(at, at + BLOCK_BYTES - used)
      if (block >= this.#sums.length) this.#grow()
      this.#sums[block] = crc32(part, used === 0 ? 0 : this.#sums[block])
      this.#length += part.length
      at += part.length
    }
  }

  /** These checksums extended by further bytes. They themselves do not change. */
  followedBy(bytes: readonly Uint8Array[]): BlockSums {
    if (bytes.length === 0) return this
    const sums = new BlockSums()
    sums.#sums = this.#sums.slice()
    sums.#length = this.#length
    for (const piece of bytes) sums.update(piece)
    return sums
  }

  /** The form in which a checkpoint or a manifest stores them. */
  encode(): Checksummed {
    const blocks = Math.ceil(this.#length / BLOCK_BYTES)
    const sums = Buffer.alloc(4 * blocks)
    for (let block = 0; block < blocks; block++) sums.writeUInt32LE(this.#sums[block]!, 4 * block)
    return { bytes: this.#length, sums: sums.toString('base64') }
  }

  /** The checksums up to the current length, whatever is appended later. */
  snapshot(): Sums {
    const length = this.#length
    const last = this.#sums[Math.floor(length / BLOCK_BYTES)] ?? 0
    return { length, of: (block) => ((block + 1) * BLOCK_BYTES > length ? last : this.#sums[block]!) }
  }

  /** One checksum over the checksums of the first blocks, which must be full. */
  digest(blocks: number): number {
    return crc32(this.#sums.subarray(0, blocks))
  }

  #grow(): void {
    const larger = new Uint32Array(this.#sums.length * 2)
    larger.set(this.#sums)
    this.#sums = larger
  }
}

/**
 * The checksums of the first `length` bytes of a file, by the number of the block. With `resumed`, the block around
 * that offset is checked only from there on, and its earlier bytes must not be used.
 */
export type Sums = { length: number; of(block: number): number; resumed?: Resumed | undefined }

/** The checksum that a block had when the file ended at `offset`. It proves later bytes although earlier ones are lost. */
export type Resumed = { offset: number; crc: number }

const resume = (rest: Uint8Array, { crc }: Resumed): number => (rest.length === 0 ? crc : crc32(rest, crc))

/** The offsets of the blocks that do not match. @param at the offset of `bytes` in the file, where a block begins */
export function wrongBlocks(sums: Sums, bytes: Uint8Array, at: number): number[] {
  const wrong: number[] = []
  const { resumed } = sums
  for (let from = 0; from < bytes.length; from += BLOCK_BYTES) {
    const block = bytes.subarray(from, from + BLOCK_BYTES)
    const skipped = resumed === undefined ? 0 : resumed.offset - at - from
    const crc = skipped > 0 && skipped < BLOCK_BYTES ? resume(block.subarray(skipped), resumed!) : crc32(block)
    if (crc !== sums.of((at + from) / BLOCK_BYTES)) wrong.push(at + from)
  }
  return wrong
}

/**
 * Replaces the wrong blocks of `bytes` with those of `offered` that match. If the offer ends inside a block, as a
 * backup does, the rest of that block stays.
 * @param at the offset of both in the file, where a block begins
 * @returns the number of blocks replaced
 */
export function repairBlocks(sums: Sums, bytes: Uint8Array, at: number, offered: Uint8Array): number {
  let repaired = 0
  for (const offset of wrongBlocks(sums, bytes, at)) {
    const from = offset - at
    const block = Buffer.from(bytes.subarray(from, from + BLOCK_BYTES))
    block.set(offered.subarray(from, from + block.length))
    if (wrongBlocks(sums, block, offset).length > 0) continue
    bytes.set(block, from)
    repaired++
  }
  return repaired
}
