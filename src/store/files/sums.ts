/**
 * Reads a log file and verifies every read against the file's checksums, one CRC-32 for each block of 16 KiB. The
 * checksums are kept up to date as the file grows, and stored in each checkpoint, so the next start detects blocks that
 * have changed on disk. Since every later read is compared with them too, a running server never gives out damaged
 * bytes.
 */
import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { BLOCK_BYTES, BlockSums, type Checksummed, type Sums, wrongBlocks } from '../../core/records/sums.ts'
import { DamageError, readErrorOf } from '../../platform/disk/damage.ts'
import { readFromPageCache } from '../../platform/disk/page-cache.ts'
import { fileName, fillThen, NO_BYTES, type OnRead, type Readable, type ReadThen, readsBy } from './lines.ts'

/**
 * The offset at which a file's `checksum` last failed. Later calls read that block again, so that the damage is still
 * reported after the file has grown.
 */
const damagedAt = new WeakMap<BlockSums, number>()

/**
 * A file up to the current length of its checksums, whatever is appended later.
 * @param around wraps every read
 */
export function checkedFile(
  sums: BlockSums,
  log: string,
  descriptor: number,
  around = (readThen: ReadThen): ReadThen => readThen,
): Readable {
  const { length } = sums
  const { read, readThen } = readsBy(around(checkedReads(log, descriptor, sums.snapshot())))
  // One checksum of bytes [0, end), made from the known checksums of the earlier blocks and the last block's bytes.
  const checksum = async (end: number): Promise<number> => {
    if (end === 0 || length === 0) return 0
    const earlierBlocks = Math.floor((Math.min(end, length) - 1) / BLOCK_BYTES)
    const damagedOffset = damagedAt.get(sums)
    if (damagedOffset !== undefined) await read(damagedOffset, damagedOffset + 1)
    const tail = await read(earlierBlocks * BLOCK_BYTES, end).catch((error) => {
      damagedAt.set(sums, earlierBlocks * BLOCK_BYTES)
      throw error
    })
    return crc32(tail, sums.digest(earlierBlocks))
  }
  return { log, length, read, readThen, checksum }
}

/** A public file's state in a checkpoint. Up to format 2, it was one SHA-256 digest of the whole file. */
export type FileState = Checksummed | HashedState
export type HashedState = { bytes: number; sha256: string }

/** Whether a checkpoint has one checksum for each block of a file. */
export const hasAllSums = ({ bytes, sums }: Checksummed): boolean =>
  Buffer.from(sums, 'base64').length === 4 * Math.ceil(bytes / BLOCK_BYTES)

/** Compares a file, given chunk by chunk, with the SHA-256 of an old checkpoint, and computes its blocks' checksums. */
export class DigestCheck {
  readonly sums = new BlockSums()
  readonly #hash = createHash('sha256')

  update(bytes: Uint8Array): void {
    this.sums.update(bytes)
    this.#hash.update(bytes)
  }

  /** Whether the bytes so far are exactly those of the checkpoint. */
  matches({ sha256 }: HashedState): boolean {
    return this.#hash.digest('hex') === sha256
  }
}

/** The reads of an open file. They fail with a `DamageError` if the bytes differ from those that were written. */
export function checkedReads(log: string, descriptor: number, sums: Sums): ReadThen {
  const { length } = sums
  const damageIn = (bytes: Buffer, from: number, upTo: number): DamageError | null => {
    if (from + bytes.length < upTo)
      return new DamageError(`${fileName(log)} ends at byte ${from + bytes.length}; ${length} were written`)
    const wrongOffset = wrongBlocks(sums, bytes, from)[0]
    if (wrongOffset === undefined) return null
    const place = `bytes ${wrongOffset} to ${Math.min(wrongOffset + BLOCK_BYTES, upTo)}`
    return new DamageError(`${fileName(log)}, ${place} differ from what was written (CRC-32)`)
  }
  const readBlocks = (start: number, end: number, buffer: Buffer | undefined, then: OnRead): void => {
    const stop = Math.min(end, length)
    if (start >= stop) return then(null, NO_BYTES)
    // Only whole blocks can be verified, so the range is widened to their boundaries.
    const from = start - (start % BLOCK_BYTES)
    const upTo = Math.min(Math.ceil(stop / BLOCK_BYTES) * BLOCK_BYTES, length)
    const blocks = buffer?.subarray(0, upTo - from) ?? Buffer.allocUnsafeSlow(upTo - from)
    fillThen(descriptor, from, blocks, (error, bytes) => {
      const failure =
        error === null ? damageIn(bytes, from, upTo) : readErrorOf(`${fileName(log)}, bytes ${from} to ${upTo}`, error)
      if (failure !== null) then(failure, NO_BYTES)
      else then(null, stop - start === bytes.length ? bytes : bytes.subarray(start - from, stop - from))
    })
  }
  return (start, end, target, then) => {
    if (target === undefined || target instanceof Uint8Array) return readBlocks(start, end, target, then)
    const { into } = target
    const onRead: OnRead = (_, bytes) => {
      if (bytes === into && target.isIntact()) then(null, into)
      else readBlocks(start, end, undefined, then)
    }
    const cachedBytes = readFromPageCache(descriptor, start, into)
    if (cachedBytes === into.length) onRead(null, into)
    else fillThen(descriptor, start, into, onRead, cachedBytes)
  }
}
