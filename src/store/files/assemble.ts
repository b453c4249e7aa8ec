/**
 * Assembles a file whose checksums are known, from good blocks on this disk and from the other servers of the cluster.
 * A block is 16 KiB with its own CRC-32, and a chunk is the 512 KiB that one request can fetch. Repairs of damaged
 * files and downloads of snapshots do this through `fillChunk`, which writes only blocks that match their checksums. So
 * interrupted work loses only the chunks that it was fetching, and the next attempt goes on from there.
 */
import { constants } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import {
  BLOCK_BYTES,
  BlockSums,
  type Checksummed,
  repairBlocks,
  type Sums,
  wrongBlocks,
} from '../../core/records/sums.ts'
import { readRangeLeniently, readRangeOfPath } from './lines.ts'
import { type BlockSupply, CHUNK_BYTES, MAX_WRONG_ANSWERS, requestBytes, writeChunk } from './source.ts'

/** While one chunk is checked and written, the next is on its way. */
const PARALLEL_CHUNKS = 2

export type WantedFile = {
  /** The name by which the file is requested from other servers. */
  name: string
  sums: Sums
  /** Files that may have some of its blocks at the same offsets. They are only read. */
  nearby: readonly string[]
}

export const wantedFile = (name: string, checksums: Checksummed, nearby: readonly string[]): WantedFile => ({
  name,
  sums: BlockSums.from(checksums).snapshot(),
  nearby,
})

/**
 * Makes the file, durably. The right blocks of an earlier attempt are kept.
 * @param path must have no other name, because it is written in place
 * @returns false if nobody has some of the bytes now, or the signal is aborted
 */
export async function assemble(path: string, wanted: WantedFile, supply: BlockSupply): Promise<boolean> {
  const { length } = wanted.sums
  const file = await open(path, constants.O_RDWR | constants.O_CREAT)
  let nextOffset = 0
  let isStuck = false
  const fillChunks = async (): Promise<void> => {
    try {
      while (nextOffset < length && !isStuck) {
        const offset = nextOffset
        nextOffset += CHUNK_BYTES
        if (supply.signal?.aborted || !(await fillChunk(file, offset, wanted, supply))) isStuck = true
        else supply.onChunk?.(Math.min(CHUNK_BYTES, length - offset))
      }
    } catch (error) {
      isStuck = true
      throw error
    }
  }
  try {
    for (const result of await Promise.allSettled(Array.from({ length: PARALLEL_CHUNKS }, fillChunks)))
      if (result.status === 'rejected') throw result.reason
    if (isStuck) return false
    await file.truncate(length)
    await file.sync()
    return true
  } finally {
    await file.close()
  }
}

/**
 * Corrects the chunk at an offset of a file. Blocks on this disk come first, because perhaps no other server has them.
 * @returns whether the chunk is correct afterwards
 */
export async function fillChunk(
  file: FileHandle,
  offset: number,
  wanted: WantedFile,
  supply: BlockSupply,
): Promise<boolean> {
  const { name, sums, nearby } = wanted
  const end = Math.min(offset + CHUNK_BYTES, sums.length)
  const chunk = Buffer.alloc(end - offset)
  const existing = await readRangeLeniently(file.fd, offset, end)
  chunk.set(existing)
  const initiallyWrong = wrongBlocks(sums, chunk, offset)
  if (initiallyWrong.length === 0 && existing.length === chunk.length) return true

  let wrongOffsets = initiallyWrong
  // Takes those of the offered blocks that match their checksums, and returns whether any wrong block was corrected.
  const acceptBlocks = (from: number, offered: Uint8Array): boolean => {
    if (offered.length === 0 || repairBlocks(sums, chunk.subarray(from - offset), from, offered) === 0) return false
    wrongOffsets = wrongBlocks(sums, chunk, offset)
    return true
  }
  for (const path of nearby)
    if (wrongOffsets.length > 0) acceptBlocks(offset, await readRangeOfPath(path, offset, end, readRangeLeniently))
  for (let wrongAnswers = 0, hasFailed = false; wrongOffsets.length > 0 && wrongAnswers < MAX_WRONG_ANSWERS;) {
    // A server sends nothing of a range with a damaged block, so after a failure only one block is requested.
    const first = wrongOffsets[0]!
    const last: number = hasFailed ? first : wrongOffsets.at(-1)!
    const received = await requestBytes(supply, name, first, Math.min(last + BLOCK_BYTES, end))
    // Nobody has even this single block now, so the attempt ends.
    if (received === null && first === last) break
    hasFailed = received === null || !acceptBlocks(first, received)
    if (received === null) continue
    if (hasFailed) {
      wrongAnswers++
      // A server that is behind may have only the beginning of the block, which is no sign of damage.
      if (first + received.length >= Math.min(first + BLOCK_BYTES, end)) supply.onWrongBytes?.()
      supply.source.next(name)
    } else {
      wrongAnswers = 0
      supply.onBytes?.(received.length)
    }
  }

  // If the chunk is still incomplete, the corrected blocks are written anyway, for the next attempt.
  if (wrongOffsets.length === 0) await writeChunk(file, chunk, offset)
  else
    for (const correctedOffset of initiallyWrong.filter((blockOffset) => !wrongOffsets.includes(blockOffset)))
      await writeChunk(
        file,
        chunk.subarray(correctedOffset - offset, correctedOffset - offset + BLOCK_BYTES),
        correctedOffset,
      )
  return wrongOffsets.length === 0
}
