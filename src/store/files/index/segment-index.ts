/**
 * Builds the index of one segment, an unchanging file with older lines of a log. The index is a tree (tree.ts) that
 * says in which ranges of the file each key occurs, where a key is a hash of an indexed value such as a channel's name.
 * The root record of its file is an "outline": the tree's root, the segment's keys if they are few, and the oldest job
 * that it names. By the outline alone, a query can rule out most segments without reading their trees.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import type { Checksummed } from '../../../core/records/sums.ts'
import { bufferForChunks, chunkAfter, type Readable } from '../lines.ts'
import type { WantedKeys } from './keys.ts'
import type { Branch } from './nodes.ts'
import { IndexDamage, Records } from './records.ts'
import type { Tree } from './tree.ts'

const CHUNK_BYTES = 512 * 1024
const PAUSE_MS = 2

export type Outline = {
  /** The checksum of the segment's checksums, which ties the index to the bytes that it was made from. */
  sum: number
  root: Branch
  /** The keys of all fields; null if there are many. */
  keys: number[] | null
  /** No line names an earlier job. */
  oldestJob: number
}

/** Whether a segment may have lines that match one of a query's alternatives. */
export const mayHave = ({ keys, oldestJob }: Outline, { alternatives, job }: WantedKeys): boolean =>
  (job === null || job >= oldestJob) &&
  (keys === null || alternatives.some((alternative) => alternative.every((key) => keys.includes(key))))

/** @throws if the index is missing or damaged, or was made from other bytes */
export async function readOutline(path: string, { bytes, sums }: Checksummed): Promise<Outline> {
  const records = new Records(path)
  const outline = JSON.parse((await records.open().finally(() => records.close())).toString()) as Outline
  if (outline.sum !== crc32(sums) || outline.root.end !== bytes) throw new IndexDamage('it was made from other lines')
  return outline
}

/**
 * @param tree it is empty, or has lines of the segment already, which are then not read
 * @throws if the segment cannot be read, the index cannot be written, or the signal is aborted
 */
export async function writeSegmentIndex(
  tree: Tree,
  file: Readable & { segment: Checksummed },
  signal: AbortSignal,
): Promise<Outline> {
  // An abort deletes the file synchronously, so that no index of erased lines appears after the erasure has ended
  // (invariant K8 in compaction/INVARIANTS.md).
  const discard = (): void => tree.records.discard()
  signal.throwIfAborted()
  signal.addEventListener('abort', discard)
  try {
    const size = Math.min(CHUNK_BYTES, file.length)
    let buffer: Buffer | undefined
    for (let start = tree.end; start < file.length; start = tree.end) {
      if (start > 0) await sleep(PAUSE_MS, undefined, { signal })
      buffer ??= bufferForChunks(size)
      const chunk = await chunkAfter(file, { start, end: file.length }, size, buffer)
      // The tree keeps only a few leaves in memory, so it may take a chunk in several parts.
      while (tree.end < start + chunk.length) {
        tree.add(chunk.subarray(tree.end - start))
        await tree.storeLeaves(file)
      }
    }
    const outline = { sum: crc32(file.segment.sums), root: await tree.finish(file), ...tree.contents }
    await tree.records.commit(Buffer.from(JSON.stringify(outline)))
    return outline
  } catch (error) {
    discard()
    throw error
  } finally {
    signal.removeEventListener('abort', discard)
    tree.records.close()
  }
}
