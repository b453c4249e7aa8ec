/**
 * Compares a public file with its checksums. They are kept up to date as the file grows, and stored in each checkpoint,
 * so the next start detects blocks that have changed on disk. Every later read is compared with them, too, so a running
 * server never gives out damaged bytes.
 */
import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { BLOCK_BYTES, BlockSums, type Checksummed, type Sums, wrongBlocks } from '../../core/records/sums.ts'
import { DamageError, reading } from '../../platform/disk/damage.ts'
import { fileName, fillFrom, type Readable, readRange } from './lines.ts'

/** Where a file's `checksum` last failed. It reads that block again each time, so a file that grows stays damaged. */
const damagedAt = new WeakMap<BlockSums, number>()

/**
 * A file up to the current length of its checksums, whatever is appended later.
 * @param onDamage called when a read finds damage
 */
export function checkedFile(sums: BlockSums, log: string, descriptor: number, onDamage?: () => void): Readable {
  const fixed = sums.snapshot()
  const { length } = fixed
  const read: Readable['read'] = (start, end, room) =>
    readChecked(log, descriptor, fixed, start, end, room).catch((error) => {
      if (error instanceof DamageError) onDamage?.()
      throw error
    })
  const checksum = async (end: number): Promise<number> => {
    if (end === 0 || length === 0) return 0
    const earlier = Math.floor((Math.min(end, length) - 1) / BLOCK_BYTES)
    const damaged = damagedAt.get(sums)
    if (damaged !== undefined) await read(damaged, damaged + 1)
    const tail = await read(earlier * BLOCK_BYTES, end).catch((error) => {
      damagedAt.set(sums, earlier * BLOCK_BYTES)
      throw error
    })
    return crc32(tail, sums.digest(earlier))
  }
  return { log, length, read, checksum }
}

/** A public file's state in a checkpoint. Up to format 2, it was one SHA-256 digest of the whole file. */
export type FileState = Checksummed | HashedState
export type HashedState = { bytes: number; sha256: string }

/** Whether a checkpoint has one checksum for each block of a file. */
export const hasAllSums = ({ bytes, sums }: Checksummed): boolean =>
  Buffer.from(sums, 'base64').length === 4 * Math.ceil(bytes / BLOCK_BYTES)

/** Compares a file, given chunk by chunk, with its state in a checkpoint. */
export class FileCheck {
  readonly sums = new BlockSums()
  readonly #hash = createHash('sha256')

  update(bytes: Uint8Array): void {
    this.sums.update(bytes)
    this.#hash.update(bytes)
  }

  /** Whether the bytes so far are exactly those of the checkpoint. */
  isRight({ sha256 }: HashedState): boolean {
    return this.#hash.digest('hex') === sha256
  }
}

async function readChecked(
  log: string,
  descriptor: number,
  sums: Sums,
  start: number,
  end: number,
  room?: Buffer,
): Promise<Buffer> {
  const { length } = sums
  const stop = Math.min(end, length)
  if (start >= stop) return Buffer.alloc(0)
  const from = start - (start % BLOCK_BYTES)
  const upTo = Math.min(Math.ceil(stop / BLOCK_BYTES) * BLOCK_BYTES, length)
  const bytes = await reading(`${fileName(log)}, bytes ${from} to ${upTo}`, () =>
    room === undefined ? readRange(descriptor, from, upTo) : fillFrom(descriptor, from, room.subarray(0, upTo - from)),
  )
  if (from + bytes.length < upTo)
    throw new DamageError(`${fileName(log)} ends at byte ${from + bytes.length}; ${length} were written`)
  const [wrong] = wrongBlocks(sums, bytes, from)
  if (wrong !== undefined) {
    const place = `bytes ${wrong} to ${Math.min(wrong + BLOCK_BYTES, upTo)}`
    throw new DamageError(`${fileName(log)}, ${place} differ from what was written (CRC-32)`)
  }
  return bytes.subarray(start - from, stop - from)
}
