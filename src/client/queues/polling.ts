/** What workers and `result` share: requests that outlast any outage, and long polls that do not spin. */
import { perProcess } from '../../platform/base/per-process.ts'
import { pause } from '../../platform/base/waiting.ts'
import type { Data } from '../../protocol/envelope.ts'
import type { Requests, WaitOptions } from '../calls/requests.ts'
import { createUlids } from '../calls/ulid.ts'
import { CallError } from '../error.ts'

const ids = perProcess(() => ({ next: createUlids() }))
export const nextId = (now: number): string => ids.next(now)
export const BUSY_MS = 100

export const isRetriable = (error: unknown): boolean => error instanceof CallError && error.retriable

/** Like `call` without a deadline. It also waits while the client has too many other calls. */
export async function callUntilAnswered(
  call: Requests['call'],
  service: string,
  data: Data,
  options: WaitOptions & { signal: AbortSignal },
): Promise<Data> {
  const id = nextId(Date.now())
  for (;;) {
    try {
      return await call(service, data, { id, deadlineMs: Number.POSITIVE_INFINITY, ...options })
    } catch (error) {
      if (options.signal.aborted || !isRetriable(error)) throw error
      await pause(BUSY_MS, options.signal)
    }
  }
}

/** An empty answer that comes sooner than this has probably not waited at all. */
const EARLY_MS = 250
const LONGEST_PAUSE_MS = 500

/**
 * A broker that is old, full or stopping answers a long poll at once. One early answer means nothing: another worker
 * may have been faster. The pause grows with each further one.
 * @param early how many answers in a row were empty and early
 */
export const pauseAfter = (early: number): number => (early < 2 ? 0 : Math.min(2 ** early, LONGEST_PAUSE_MS))

export const isEarly = (sentAt: number): boolean => performance.now() - sentAt < EARLY_MS
