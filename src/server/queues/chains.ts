/**
 * Answers an `enqueue` of many jobs when the last of them is ordered. That is nearly always in the step of its first
 * event.
 */
import type { Unfinished } from '../../core/types.ts'
import { answer, type ReplyTo } from '../clients/replies.ts'

/** After this time, the client gets the refusal, and asks again. */
const CHAIN_REPLY_TIMEOUT_MS = 2000

export type ChainReplies = {
  add(replyTo: ReplyTo, outcome: Unfinished): void
  /** Call this after each step of the core. */
  look(): void
}

export function createChainReplies(): ChainReplies {
  const waiting = new Map<ReplyTo, { outcome: Unfinished; timer: NodeJS.Timeout }>()
  const end = (replyTo: ReplyTo, final: Parameters<typeof answer>[1]): void => {
    clearTimeout(waiting.get(replyTo)?.timer)
    waiting.delete(replyTo)
    answer(replyTo, final)
  }
  return {
    add(replyTo, outcome) {
      const data = outcome.later()
      if (data !== null) return answer(replyTo, { data })
      replyTo.batch.handBack = null
      waiting.set(replyTo, {
        outcome,
        timer: setTimeout(end, CHAIN_REPLY_TIMEOUT_MS, replyTo, { refusal: outcome.refusal }).unref(),
      })
    },
    look() {
      for (const [replyTo, { outcome }] of waiting) {
        const data = outcome.later()
        if (data !== null) end(replyTo, { data })
      }
    },
  }
}
