/**
 * The open uploads in the replicated state, and their form in a snapshot. An *upload* is a large payload or result that
 * its sender stores in pieces; the state has only its owner, its size and the positions of the pieces. It stays open
 * until a write commits it, its sender or a server abandons it, or its data is erased. A committing write first
 * *claims* the upload, so that no other write can use it.
 */
import type { ErrorCode } from '../../../protocol/errors.ts'
import type { Subject } from '../../../protocol/storage.ts'
import type { Upload, Uploads } from '../types.ts'

export type StoredUploads = { open: Upload[]; abandonedAt: number }

export const restoreUploads = ({ open, abandonedAt }: StoredUploads = { open: [], abandonedAt: 0 }): Uploads => ({
  open: new Map(open.map((upload) => [upload.upload, upload])),
  abandonedAt,
})

export const storeUploads = ({ open, abandonedAt }: Uploads): StoredUploads | undefined =>
  open.size === 0 && abandonedAt === 0 ? undefined : { open: [...open.values()], abandonedAt }

export const isComplete = ({ bytes, stored, pieces }: Upload): boolean => stored === bytes && !pieces.includes(0)

/**
 * Finds an upload by the position of the event that began it. Events do not use its name, which a later upload may
 * reuse.
 */
export function uploadAt({ open }: Uploads, began: unknown): Upload | undefined {
  for (const upload of open.values()) if (upload.began === began) return upload
  return undefined
}

/**
 * Applies an event only if all its uploads can be claimed, and claims them only if the event has an effect (invariant
 * H1 in README.md).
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
 * Ends the unclaimed uploads that an erasure may concern, because even uncommitted pieces must not outlast it (H4). An
 * *erasure* removes the data of a user, key or channel (its `subject`). Its compaction removes the pieces, and a sender
 * that is still alive begins again.
 */
export function forgetUploads({ open }: Uploads, subject: Subject, byUser: boolean): void {
  for (const upload of open.values())
    if (!upload.isClaimed && mayBeErased(upload, subject, byUser)) open.delete(upload.upload)
}

function mayBeErased({ channel, user, key, job }: Upload, subject: Subject, byUser: boolean): boolean {
  // The state does not know a running job's user or ancestors, so any erasure may concern that job's upload. The
  // exception is a program's `channel.delete` (`byUser`), which reaches no other channel's jobs.
  if (job !== undefined && !(byUser && subject.kind === 'channel')) return true
  if (subject.kind === 'user') return user === subject.user
  if (subject.kind === 'key') return channel === subject.channel && key === subject.key
  return subject.kind === 'channel' && channel === subject.channel
}
