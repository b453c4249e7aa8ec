/**
 * The mark of a finished backup. Its event comes after the backup's position, so a cluster that has the mark has had
 * every write of that backup (E3 of src/backup).
 */
import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { CUTS_LOG, type StorageState } from '../../protocol/storage.ts'
import { orderedService } from '../define.ts'

const KEPT_MARKS = 100

/**
 * `replaces` is the digest of the backup that its folder had, so a frequent backup pushes out no mark of a rare one.
 */
const marked = z.object({ digest: z.string(), replaces: z.string().optional(), now: z.int().min(0) })

export const markBackup = orderedService({
  name: '(backup)',
  summary: 'Notes that a backup is complete.',
  since: LEVELS.backupMarks,
  schema: z.custom<Data>(),
  log: CUTS_LOG,
  prepare: (request, _: StorageState) => ({ body: { op: 'backup', ...request } }),
})

export function applyBackup(body: Data, { storage, level }: StorageState): ErrorCode | null {
  const { data } = marked.safeParse(body)
  if (data === undefined || level < LEVELS.backupMarks) return 'bad_request'
  const others = (storage.backups ?? []).filter(({ digest }) => digest !== data.replaces && digest !== data.digest)
  storage.backups = [...others, { digest: data.digest, time: data.now }].slice(-KEPT_MARKS)
  return null
}
