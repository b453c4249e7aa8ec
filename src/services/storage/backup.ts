/**
 * The internal service by which a finished backup leaves a mark in the replicated state. A mark has the digest of the
 * events that the backup contains, and the backup's time. Its event is ordered after the last event of the backup. So a
 * cluster that has the mark is known to have had every write of that backup (invariant E3 in
 * src/maintenance/backup/README.md). The next backup into the same folder can use that as proof that the cluster
 * continues the old backup.
 */
import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { CUTS_LOG, type StorageState } from '../../protocol/storage.ts'
import { orderedService } from '../define.ts'

const MAX_MARKS = 100

/**
 * `replaces` is the digest of the previous backup in the same folder. Its mark is dropped, so that a frequent backup
 * does not push out the mark of a rare backup.
 */
const markEvent = z.object({ digest: z.string(), replaces: z.string().optional(), now: z.int().min(0) })

export const markBackup = orderedService({
  name: '(backup)',
  summary: 'Notes that a backup is complete.',
  schema: z.custom<Data>(),
  log: CUTS_LOG,
  prepare: (request, _: StorageState) => ({ body: { op: 'backup', ...request } }),
})

export function applyBackup(body: Data, { storage }: StorageState): ErrorCode | null {
  const { data } = markEvent.safeParse(body)
  if (data === undefined) return 'bad_request'
  const others = (storage.backups ?? []).filter(({ digest }) => digest !== data.replaces && digest !== data.digest)
  storage.backups = [...others, { digest: data.digest, time: data.now }].slice(-MAX_MARKS)
  return null
}
