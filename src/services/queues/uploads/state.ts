/** The open uploads. */
import type { ErrorCode } from '../../../protocol/errors.ts'
import type { Subject } from '../../../protocol/storage.ts'
import type { Upload, Uploads } from '../types.ts'

export type StoredUploads = { open: Upload[]; abandonedAt: number }

export const restoreUploads = ({ open, abandonedAt }: StoredUploads = { open: [], abandonedAt: 0 }): Uploads => ({
  open: new Map(open.map((one) => [one.upload, one])),
  abandonedAt,
})

export const storeUploads = ({ open, abandonedAt }: Uploads): StoredUploads | undefined =>
  open.size === 0 && abandonedAt === 0 ? undefined : { open: [...open.values()], abandonedAt }

export const isComplete = ({ bytes, stored, pieces }: Upload): boolean => stored === bytes && !pieces.includes(0)

/** Events name an upload by its first position, because a later upload may have the same name. */
export function uploadAt({ open }: Uploads, began: unknown): Upload | undefined {
  for (const upload of open.values()) if (upload.began === began) return upload
  return undefined
}

/**
 * H1: applies an event only if all its uploads can be claimed, and claims them only if the event has an effect.
 * @param positions the field `uploads` of the event
 */
export function withClaims(uploads: Uploads, positions: unknown, apply: () => ErrorCode | null): ErrorCode | null {
  if (!Array.isArray(positions)) return 'bad_request'
  const claimed = positions.map((began) => uploadAt(uploads, began))
  if (!claimed.every((upload) => upload !== undefined && !upload.isClaimed)) return 'expired'
  const code = apply()
  if (code === null) for (const upload of claimed) upload!.isClaimed = true
  return code
}

/**
 * H4: no piece outlasts the erasure of its subject, even if it was never committed.
 * The erasure's compaction removes the pieces, and a sender that is still alive begins again.
 */
export function forgetUploads({ open }: Uploads, subject: Subject, byUser: boolean): void {
  for (const upload of open.values())
    if (!upload.isClaimed && mayBeErased(upload, subject, byUser)) open.delete(upload.upload)
}

function mayBeErased({ channel, user, key, job }: Upload, subject: Subject, byUser: boolean): boolean {
  // The state does not know a job's user or ancestors. Only a program's `channel.delete` is sure to reach no job.
  if (job !== undefined && !(byUser && subject.kind === 'channel')) return true
  if (subject.kind === 'user') return user === subject.user
  if (subject.kind === 'key') return channel === subject.channel && key === subject.key
  return subject.kind === 'channel' && channel === subject.channel
}
