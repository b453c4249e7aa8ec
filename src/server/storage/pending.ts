/** Lets a tool ask again and again for an answer that takes long. Work for which nobody asks any more is given up. */
import { isDoneWithin } from '../../platform/base/done-within.ts'
import type { Data } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'

/** How long a request waits before its reply is `pending`. */
const WAIT_MS = 800
const ABANDONED_MS = 15_000
const MAX_WORKS = 16

export type Work = (signal: AbortSignal) => Promise<Data | Refusal>

/** @returns a function that begins the work, unless work with that key is under way. The work must never reject. */
export function createPending(): (key: string, work: Work) => Promise<Data | Refusal> {
  const works = new Map<string, { answer: Promise<Data | Refusal>; timer: NodeJS.Timeout }>()
  const begin = (key: string, work: Work) => {
    const abandoned = new AbortController()
    const timer = setTimeout(() => {
      works.delete(key)
      abandoned.abort()
    }, ABANDONED_MS).unref()
    return works.set(key, { answer: work(abandoned.signal), timer }).get(key)!
  }
  return async (key, work) => {
    if (!works.has(key) && works.size >= MAX_WORKS)
      return refuse('unavailable', 'too many requests about storage are in progress; try again', 'overloaded')
    const running = works.get(key) ?? begin(key, work)
    running.timer.refresh()
    if (!(await isDoneWithin(running.answer, WAIT_MS))) return { pending: true }
    clearTimeout(running.timer)
    if (works.get(key) === running) works.delete(key)
    return running.answer
  }
}
