/**
 * Puts a file together whose checksums are known, from blocks on this disk and from the other servers. Every repair and
 * every fetch does this through `fillChunk`, which writes only blocks that match. So work that is interrupted loses
 * only the blocks of one chunk that it has just fetched, and the next attempt goes on from there.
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
import { readAt, salvage } from './lines.ts'
import { ask, type BlockSupply, CHUNK_BYTES, WRONG_ANSWERS, writeChunk } from './source.ts'

/** While one chunk is checked and written, the next is on its way. */
const LANES = 2

export type WantedFile = {
  /** The name under which other servers give it. */
  name: string
  sums: Sums
  /** Files that may have some of its blocks at the same offsets. They are only read. */
  nearby: readonly string[]
}

export const wantedFile = (name: string, stated: Checksummed, nearby: readonly string[]): WantedFile => ({
  name,
  sums: BlockSums.from(stated).snapshot(),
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
  let next = 0
  let isStuck = false
  const lane = async (): Promise<void> => {
    try {
      while (next < length && !isStuck) {
        const at = next
        next += CHUNK_BYTES
        if (supply.signal?.aborted || !(await fillChunk(file, at, wanted, supply))) isStuck = true
        else supply.onChunk?.(Math.min(CHUNK_BYTES, length - at))
      }
    } catch (error) {
      isStuck = true
      throw error
    }
  }
  try {
    for (const result of await Promise.allSettled(Array.from({ length: LANES }, lane)))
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
 * @returns whether the chunk is right now
 */
export async function fillChunk(
  file: FileHandle,
  at: number,
  wanted: WantedFile,
  supply: BlockSupply,
): Promise<boolean> {
  const { name, sums, nearby } = wanted
  const end = Math.min(at + CHUNK_BYTES, sums.length)
  const chunk = Buffer.alloc(end - at)
  const had = await salvage(file.fd, at, end)
  chunk.set(had)
  const lacking = wrongBlocks(sums, chunk, at)
  if (lacking.length === 0 && had.length === chunk.length) return true

  let wrong = lacking
  const take = (from: number, offered: Uint8Array): boolean => {
    if (offered.length === 0 || repairBlocks(sums, chunk.subarray(from - at), from, offered) === 0) return false
    wrong = wrongBlocks(sums, chunk, at)
    return true
  }
  for (const path of nearby) if (wrong.length > 0) take(at, await readAt(path, at, end, salvage))
  for (let wrongAnswers = 0, hasFailed = false; wrong.length > 0 && wrongAnswers < WRONG_ANSWERS; ) {
    // A server gives nothing of a range with a damaged block, so after a failure the question is for one block.
    const first = wrong[0]!
    const last: number = hasFailed ? first : wrong.at(-1)!
    const given = await ask(supply, name, first, Math.min(last + BLOCK_BYTES, end))
    if (given === null && first === last) break
    hasFailed = given === null || !take(first, given)
    if (given === null) continue
    if (hasFailed) {
      wrongAnswers++
      // A server that is behind may have only the beginning of the block, which says nothing against it.
      if (first + given.length >= Math.min(first + BLOCK_BYTES, end)) supply.onWrongBytes?.()
      supply.source.next(name)
    } else {
      wrongAnswers = 0
      supply.onBytes?.(given.length)
    }
  }

  if (wrong.length === 0) await writeChunk(file, chunk, at)
  else
    for (const found of lacking.filter((offset) => !wrong.includes(offset)))
      await writeChunk(file, chunk.subarray(found - at, found - at + BLOCK_BYTES), found)
  return wrong.length === 0
}
