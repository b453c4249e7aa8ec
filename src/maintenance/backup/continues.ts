/**
 * E3: whether a cluster continues the backup that a folder holds. A cluster keeps its identity if it is started from an
 * old copy of its folders, or if only `ref` has kept its disk. The backup may then be the last copy of what is lost.
 *
 * A tar file is compared only where no compaction has replaced it since.
 */

import { BLOCK_BYTES, BlockSums, wrongBlocks } from '../../core/records/sums.ts'
import { StartError } from '../../platform/base/start-error.ts'
import type { RepairSource } from '../../store/files/source.ts'
import { keepAsEarlier } from './earlier.ts'
import { shrinkTo } from './folder.ts'
import type { Backup, BackupFile } from './format.ts'
import { compareOverlap } from './overlap.ts'

const LOST = 'has lines that the cluster no longer has, although no compaction has removed them'

const refusal = ({ folder, isArchive }: Backup, why: string): StartError =>
  new StartError(`${folder} ${why} — keep it, and choose a new ${isArchive ? 'file' : 'folder'}`)

/**
 * Before the copy: compares the files that no compaction has replaced.
 * @returns false if the source cannot show it now
 * @throws {StartError} if the cluster is another one, or has another past
 */
export async function continues(old: Backup, next: Backup, source: RepairSource): Promise<boolean> {
  const [before, now] = [old.head, next.head]
  if (before.cluster !== now.cluster)
    throw refusal(old, `holds a backup of cluster ${before.cluster}, and this is cluster ${now.cluster}`)
  const lost = refusal(old, LOST)
  if (now.position < before.position || (now.position === before.position && now.digest !== before.digest)) throw lost
  // E4: this server has yet to switch to the backup's snapshot.
  if ((now.base?.cut ?? 0) < (before.base?.cut ?? 0)) return false
  const later = new Map(next.files.map((file) => [file.name, file]))
  for (const file of old.files.filter(({ stated }) => stated.bytes > 0)) {
    const same = later.get(file.name)
    const isKept = same === undefined ? now.base?.cut !== before.base?.cut : await isPrefix(file, same, source)
    if (isKept === null) return false
    if (!isKept) throw lost
  }
  return true
}

/**
 * After the copy, and before it replaces the old backup: judges the files that a compaction has replaced.
 * @param marks those of the new backup's inventory
 * @throws {StartError} if the cluster has another past
 */
export async function protectReplaced(old: Backup, next: Backup, marks: readonly string[]): Promise<void> {
  const { base, digest } = old.head
  if (next.head.base?.cut === base?.cut || next.head.digest === digest) return
  const past = marks.includes(digest) ? null : await compareOverlap(old, next)
  if (past === 'unknown' || (hasLostLines(old, next) && past !== 'other')) await keepAsEarlier(old)
  if (past !== 'other') return
  await shrinkTo(old.folder, old.files)
  throw refusal(old, LOST)
}

/** Whether the old backup may be the only copy of lines that the cluster has given up since. */
export const hasLostLines = ({ head: { position } }: Backup, { head: { losses = [] } }: Backup): boolean =>
  losses.some(({ n, gaps }) => n > position && gaps.some(({ first }) => first <= position))

/** @returns null if the source no longer has the longer file */
async function isPrefix(short: BackupFile, long: BackupFile, source: RepairSource): Promise<boolean | null> {
  const { bytes, sums } = short.stated
  if (bytes >= long.stated.bytes) return bytes === long.stated.bytes && sums === long.stated.sums
  const [before, now] = [BlockSums.from(short.stated), BlockSums.from(long.stated)]
  const blocks = Math.floor(bytes / BLOCK_BYTES)
  if (before.digest(blocks) !== now.digest(blocks)) return false
  // The last block has grown, so only its bytes can tell.
  const at = blocks * BLOCK_BYTES
  const block = await source.give(long.remote, at, Math.min(at + BLOCK_BYTES, now.length))
  if (!block?.length || wrongBlocks(now.snapshot(), block, at).length > 0) return null
  return wrongBlocks(before.snapshot(), block.subarray(0, bytes - at), at).length === 0
}
