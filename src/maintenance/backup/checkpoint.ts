/** The checkpoint of a restored directory, for either engine (E6 to E8). */
import { randomBytes } from 'node:crypto'
import { readRecord } from '../../core/log-engine/record.ts'
import type { LogAddress } from '../../platform/config/log-url.ts'
import { replaceFile } from '../../platform/disk/atomic.ts'
import { sha256Of } from '../../platform/disk/checked-json.ts'
import type { Cluster, Rank } from '../../protocol/replica.ts'
import { foundOn, isFoundedOn, restoredIdentity } from '../../protocol/restored.ts'
import { atLevel } from '../../protocol/writes.ts'
import { showSaved } from '../../server/log-engine/directory.ts'
import {
  ANY_RANK,
  BUILTIN_CHECKPOINT_FILE,
  FORMAT,
  initialCheckpoint,
  LOG_CHECKPOINT_FILE,
  logCheckpointPath,
  writeCheckpointFile,
} from '../../store/directory/format.ts'
import { putMarker } from '../../store/directory/marker.ts'
import { checkpointAt } from '../new-log/apply.ts'
import { openNewLog } from '../new-log/begin.ts'
import type { Head } from './format.ts'

const ID_DIGITS = 10
const NONCE_BYTES = 6

/** The log that the cluster will follow, and the write services of its servers. */
export type TargetLog = { address: LogAddress; writes: readonly string[] }

/** What a checkpoint needs of a backup's head. */
type Content = Pick<Head, 'cluster' | 'position' | 'digest' | 'clock' | 'views' | 'level' | 'base' | 'files'>

const identityOf = (head: Content): Cluster =>
  restoredIdentity(head.cluster, sha256Of(`${head.cluster} ${head.digest}`).slice(0, ID_DIGITS), head)

/** A restore of the same backup on another host may have begun the log already. */
function openLog(head: Content, address: LogAddress) {
  const { position, digest, clock, views: joins } = head
  const restored = identityOf(head)
  const start = { cluster: foundOn(restored, randomBytes(NONCE_BYTES).toString('hex')), position, digest, clock, joins }
  return openNewLog(address, { start, donor: 1 as Rank }, (cluster) => isFoundedOn(cluster, restored))
}

/** @throws as `openNewLog` */
export async function requireEmptyLog(head: Head, { address }: TargetLog): Promise<void> {
  const log = await openLog(head, address)
  log.close()
}

/** With a log, this appends its first entry. @throws as `openNewLog` */
export async function writeCheckpoint(directory: string, head: Content, target: TargetLog | null): Promise<void> {
  const { position, digest, clock, views: joins, level, base, files } = head
  putMarker(directory, target === null ? BUILTIN_CHECKPOINT_FILE : LOG_CHECKPOINT_FILE, level)
  if (target === null) {
    const checkpoint = { cluster: identityOf(head), position, ordered: {}, digest, clock }
    return writeCheckpointFile(directory, {
      ...initialCheckpoint(ANY_RANK),
      checkpoint,
      ...(base && { format: FORMAT, base }),
      files,
    })
  }
  const log = await openLog(head, target.address)
  const first = await log.begin().finally(log.close)
  const start = { cluster: readRecord(first.bytes)!.cluster, position, digest, clock, joins }
  const checkpoint = checkpointAt({ start }, first, atLevel(target.writes, level))
  await replaceFile(logCheckpointPath(directory), showSaved({ checkpoint, ...(base && { base }), files }))
}
