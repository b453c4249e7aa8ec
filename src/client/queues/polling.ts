/**
 * Helpers for the requests of workers and of `client.result`, which must outlast any outage of the cluster.
 * `callUntilAnswered` repeats a request without a deadline. `isEarly` and `pauseAfter` slow down a loop of long polls
 * (requests that wait in the broker until there is something to report) if those polls keep returning at once.
 */
import { perProcess } from '../../platform/base/per-process.ts'
import { pause } from '../../platform/base/waiting.ts'
import type { Data } from '../../protocol/envelope.ts'
import type { Requests, WaitOptions } from '../calls/requests.ts'
import { createUlids } from '../calls/ulid.ts'
import { CallError } from '../error.ts'

const ids = perProcess(() => ({ next: createUlids() }))
export const nextId = (now: number): string => ids.next(now)
/** The pause before a request that could not be served is made again. */
export const RETRY_PAUSE_MS = 100

export const isRetriable = (error: unknown): boolean => error instanceof CallError && error.retriable

/**
 * Repeats a call under one id until it succeeds, is refused for good, or the signal is aborted. Unlike a plain call
 * without a deadline, it also waits while the client has too many unanswered calls.
 */
export async function callUntilAnswered(
  call: Requests['call'],
  service: string,
  data: Data,
  options: WaitOptions & { signal: AbortSignal },
): Promise<Data> {
  const id = options.id ?? nextId(Date.now())
  for (;;) {
    try {
      return await call(service, data, { deadlineMs: Number.POSITIVE_INFINITY, ...options, id })
    } catch (error) {
      if (options.signal.aborted || !isRetriable(error)) throw error
      await pause(RETRY_PAUSE_MS, options.signal)
    }
  }
}

/** An empty answer that comes sooner than this has probably not waited at all. */
const EARLY_MS = 250
const MAX_PAUSE_MS = 500

/**
 * Returns the pause before the next long poll, in milliseconds. A broker that is overloaded or stopping answers
 * such a poll at once. One early answer causes no pause, because another worker may just have been faster. The pause
 * doubles with each further one.
 * @param earlyAnswers how many consecutive answers were empty and early
 */
export const pauseAfter = (earlyAnswers: number): number =>
  earlyAnswers < 2 ? 0 : Math.min(2 ** earlyAnswers, MAX_PAUSE_MS)

export const isEarly = (sentAt: number): boolean => performance.now() - sentAt < EARLY_MS
