/**
 * Decides whether a *batch* (one message with calls) that a broker has not answered is probably lost, and must be sent
 * again. A fixed time-out would resend too early under load, and too late after a failure. So the client records for
 * each broker when it last replied and how long replies take at present. A batch counts as lost if the broker is
 * silent, if a later batch has been answered, or if it is very old.
 */
import { Pace } from '../../protocol/pace.ts'

/** What the client knows about one broker. Times are in milliseconds. */
export type ReplyTimes = {
  /** When any reply last arrived. */
  repliedAt: number
  /** When a reply last arrived, not counting replies to long polls and to batches that nobody waited for any more. */
  answeredAt: number
  /** When the newest batch that has been answered was sent. */
  answeredSentAt: number
  /** Estimates how long replies take at present. */
  pace: Pace
}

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
export function recordReply(times: ReplyTimes, sentAt: number, now: number): void {
  times.answeredAt = now
  times.answeredSentAt = Math.max(times.answeredSentAt, sentAt)
  times.pace.answered(now - sentAt, now)
}

export const isSilent = (times: ReplyTimes, now: number): boolean => now - times.repliedAt >= SILENT_MS

/** Whether a batch without a reply is probably lost. If replies take long at present, all limits are longer. */
export function isOverdue({ repliedAt, answeredSentAt, pace }: ReplyTimes, sentAt: number, now: number): boolean {
  const usualMs = pace.ms(now)
  if (now - repliedAt >= SILENT_MS + usualMs) return true
  if (answeredSentAt >= sentAt + Math.max(OVERTAKEN_MS, usualMs)) return true
  return now - sentAt >= Math.max(BATCH_TIMEOUT_MS, 2 * usualMs)
}

/**
 * Whether a batch with a piece of a large value is probably lost. A piece may wait long behind earlier pieces, and
 * copies of it would congest a slow link. So it is not lost because of its age, as long as other answers keep arriving.
 */
export function isPieceOverdue({ answeredAt, answeredSentAt, pace }: ReplyTimes, sentAt: number, now: number): boolean {
  const usualMs = pace.ms(now)
  if (answeredSentAt >= sentAt + Math.max(OVERTAKEN_MS, usualMs)) return true
  return now - Math.max(sentAt, answeredAt) >= PIECE_MS + usualMs
}
