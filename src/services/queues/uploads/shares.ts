/** H8: who may begin an upload while many are open. Only requests ask this, so it needs no level of rules. */
import { LIMITS } from '../../../protocol/limits.ts'
import type { Upload, Uploads } from '../types.ts'

type Owner = Pick<Upload, 'channel'> & Partial<Record<'queue' | 'key', string | undefined>>

/** The workers of a queue do not share with its producers. */
export const senderOf = ({ queue, channel }: Owner): string =>
  queue === undefined ? `channel ${channel}` : `queue ${queue}`

/** Beyond the limit, each sender still gets an equal share of it, and each key an equal share of its sender's. */
export function mayBegin({ open }: Uploads, owner: Owner): boolean {
  const { uploads, uploadsWithShares } = LIMITS.large
  if (open.size < uploads) return true
  if (open.size >= uploadsWithShares) return false
  const own = senderOf(owner)
  const senders = new Set([own])
  const keys = new Set([owner.key])
  const held = { bySender: 0, byKey: 0 }
  for (const upload of open.values()) {
    const sender = senderOf(upload)
    senders.add(sender)
    if (sender !== own) continue
    keys.add(upload.key)
    held.bySender++
    if (upload.key === owner.key) held.byKey++
  }
  const share = uploads / senders.size
  return held.bySender < share || held.byKey < Math.floor(share / keys.size)
}
