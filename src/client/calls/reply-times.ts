/** Records when a broker replied, to decide whether a batch without a reply must be sent again. */
import { Pace } from '../../protocol/pace.ts'

/**
 * Times in ms. Unlike `repliedAt`, `answeredAt` ignores long polls and needless copies. `answeredSentAt` is the time of
 * sending of the newest batch that was answered.
 */
export type ReplyTimes = { repliedAt: number; answeredAt: number; answeredSentAt: number; pace: Pace }

/** A broker is silent if it has not replied for this long. */
export const SILENT_MS = 500
/** A batch is probably lost if another one, sent at least this much later, has been answered. */
const OVERTAKEN_MS = 100
/** After this time, a batch counts as lost in any case. */
const BATCH_TIMEOUT_MS = 4000
/** The time that one piece of a large value may take on a slow link. */
const PIECE_MS = 2000

export const createReplyTimes = (): ReplyTimes => ({ repliedAt: 0, answeredAt: 0, answeredSentAt: 0, pace: new Pace() })

/** Records a reply. @param sentAt when its batch was sent */
export function recordReply(heard: ReplyTimes, sentAt: number, now: number): void {
  heard.answeredAt = now
  heard.answeredSentAt = Math.max(heard.answeredSentAt, sentAt)
  heard.pace.answered(now - sentAt, now)
}

export const isSilent = (heard: ReplyTimes, now: number): boolean => now - heard.repliedAt >= SILENT_MS

/** Whether a batch without a reply is probably lost. If replies take long at present, all limits are longer. */
export function isOverdue({ repliedAt, answeredSentAt, pace }: ReplyTimes, sentAt: number, now: number): boolean {
  const usual = pace.ms(now)
  if (now - repliedAt >= SILENT_MS + usual) return true
  if (answeredSentAt >= sentAt + Math.max(OVERTAKEN_MS, usual)) return true
  return now - sentAt >= Math.max(BATCH_TIMEOUT_MS, 2 * usual)
}

/** A piece may wait long behind earlier ones, and its copies would fill a slow link. So its age does not count. */
export function isPieceOverdue({ answeredAt, answeredSentAt, pace }: ReplyTimes, sentAt: number, now: number): boolean {
  const usual = pace.ms(now)
  if (answeredSentAt >= sentAt + Math.max(OVERTAKEN_MS, usual)) return true
  return now - Math.max(sentAt, answeredAt) >= PIECE_MS + usual
}
