/** Puts a file together whose checksums are known, from blocks on this disk and from the other servers. */
import { constants } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { manifestName } from '../../compaction/manifest.ts'
import { NEWLINE } from '../../core/records/lines.ts'
import { BLOCK_BYTES, BlockSums, type Checksummed, takeBlocks, wrongBlocks } from '../../core/records/sums.ts'
import { readAt, readRange } from '../files/lines.ts'
import { type RepairSource, unlessAborted, writeChunk } from '../files/source.ts'
import { type SnapshotId, type StoredManifest, storedManifestOf } from './archive.ts'

/** The most that the service `file` gives at once. */
const CHUNK_BYTES = 512 * 1024
/** While one chunk is checked and written, the next is on its way. */
const LANES = 2
/** After so many wrong answers in a row, nobody seems to have the bytes. The next attempt asks the next servers. */
const WRONG_ANSWERS = 5
/** A manifest has 6 bytes for each 16 KiB of the archive, and about 50 for each channel in each segment. */
const MANIFEST_BYTES = 256 << 20

export type BlockSupply = {
  source: RepairSource
  signal?: AbortSignal | undefined
  /** Called when bytes of another server have arrived. */
  onBytes?(count: number): void
}

export type WantedFile = {
  /** The name under which other servers give it. */
  name: string
  stated: Checksummed
  /** Files that may have some of its blocks at the same offsets. They are only read. */
  nearby: readonly string[]
}

/**
 * Makes the file, durably. The right blocks of an earlier attempt are kept.
 * @param path must have no other name, because it is written in place
 * @returns false if nobody has some of the bytes now, or the signal is aborted
 */
export async function assemble(path: string, wanted: WantedFile, supply: BlockSupply): Promise<boolean> {
  const { bytes } = wanted.stated
  const sums = BlockSums.from(wanted.stated).snapshot()
  const file = await open(path, constants.O_RDWR | constants.O_CREAT)
  let next = 0
  let isStuck = false
  const fill = async (at: number): Promise<boolean> => {
    const end = Math.min(at + CHUNK_BYTES, bytes)
    const chunk = Buffer.alloc(end - at)
    const had = await readRange(file.fd, at, end)
    chunk.set(had)
    let wrong = wrongBlocks(sums, chunk, at)
    if (wrong.length === 0 && had.length === chunk.length) return true
    for (const other of wanted.nearby) {
      const offered = wrong.length === 0 ? null : await readAt(other, at, end)
      if (offered?.length && takeBlocks(sums, chunk, at, offered) > 0) wrong = wrongBlocks(sums, chunk, at)
    }
    for (let answers = 0; wrong.length > 0 && answers < WRONG_ANSWERS; ) {
      const [first, last] = [wrong[0]!, wrong.at(-1)!]
      // A server gives nothing of a range with a damaged block, so the second question is for one block.
      const given =
        (await ask(supply, wanted.name, first, Math.min(last + BLOCK_BYTES, end))) ??
        (first === last ? null : await ask(supply, wanted.name, first, first + BLOCK_BYTES))
      if (given === null) break
      if (takeBlocks(sums, chunk.subarray(first - at), first, given) > 0) {
        answers = 0
        supply.onBytes?.(given.length)
        wrong = wrongBlocks(sums, chunk, at)
      } else {
        answers++
        supply.source.next(wanted.name)
      }
    }
    await writeChunk(file, chunk, at)
    return wrong.length === 0
  }
  const lane = async (): Promise<void> => {
    try {
      while (next < bytes && !isStuck) {
        next += CHUNK_BYTES
        if (supply.signal?.aborted || !(await fill(next - CHUNK_BYTES))) isStuck = true
      }
    } catch (error) {
      isStuck = true
      throw error
    }
  }
  try {
    for (const result of await Promise.allSettled(Array.from({ length: LANES }, lane)))
      if (result.status === 'rejected') throw result.reason
    if (!isStuck) await seal(file, bytes)
    return !isStuck
  } finally {
    await file.close()
  }
}

async function seal(file: FileHandle, bytes: number): Promise<void> {
  await file.truncate(bytes)
  await file.sync()
}

async function ask(
  { source, signal }: BlockSupply,
  name: string,
  from: number,
  to: number,
): Promise<Uint8Array | null> {
  if (signal?.aborted) return null
  const asking = source.give(name, from, to)
  const given = await (signal === undefined ? asking : unlessAborted(asking, signal))
  return given?.length ? given : null
}

/** @returns null if no server gives the manifest of this snapshot now */
export async function fetchListing(base: SnapshotId, supply: BlockSupply): Promise<StoredManifest | null> {
  const name = manifestName(base.cut)
  for (let answers = 0; answers < WRONG_ANSWERS; answers++) {
    const chunks: Uint8Array[] = []
    // A manifest is one line.
    for (let at = 0; at < MANIFEST_BYTES && chunks.at(-1)?.at(-1) !== NEWLINE; at += chunks.at(-1)!.length) {
      const given = await ask(supply, name, at, at + CHUNK_BYTES)
      if (given === null) return null
      chunks.push(given)
    }
    if (chunks.at(-1)?.at(-1) !== NEWLINE) throw new Error(`${name} has more than ${MANIFEST_BYTES} bytes`)
    const listing = storedManifestOf(base, Buffer.concat(chunks))
    if (listing !== null) return listing
    supply.source.next(name)
  }
  return null
}
