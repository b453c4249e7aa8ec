/**
 * Decides who may begin an *upload*, a large value that is stored in pieces, while many are open. The number of open
 * uploads is limited, but those of one channel, queue or job key must not lock out the others (invariant H8 in
 * README.md). A server decides this when it gets the request, and no stored event depends on it, so a change needs no
 * new feature level.
 */
import { LIMITS } from '../../../protocol/limits.ts'
import type { Upload, Uploads } from '../types.ts'

type Owner = Pick<Upload, 'channel'> & Partial<Record<'queue' | 'key', string | undefined>>

/** The party whose share an upload uses. A queue's workers have a share apart from its channel's producers. */
export const senderOf = ({ queue, channel }: Owner): string =>
  queue === undefined ? `channel ${channel}` : `queue ${queue}`

/**
 * Below the limit of 1,000 open uploads, anybody may begin one. Above it, a sender may if it has less than an equal
 * share of that limit (250 among four senders), or if its key has less than an equal share of the sender's share.
 */
export function mayBegin({ open }: Uploads, owner: Owner): boolean {
  const { uploads, uploadsWithShares } = LIMITS.large
  if (open.size < uploads) return true
  if (open.size >= uploadsWithShares) return false
  const ownSender = senderOf(owner)
  const senders = new Set([ownSender])
  const keys = new Set([owner.key])
  const openCount = { bySender: 0, byKey: 0 }
  for (const upload of open.values()) {
    const sender = senderOf(upload)
    senders.add(sender)
    if (sender !== ownSender) continue
    keys.add(upload.key)
    openCount.bySender++
    if (upload.key === owner.key) openCount.byKey++
  }
  const share = uploads / senders.size
  return openCount.bySender < share || openCount.byKey < Math.floor(share / keys.size)
}
