/**
 * Usually the next take ends a lease that has run out. But a step may have crashed its last worker in its last attempt,
 * and its parent, which waits without a worker, would then never wake. This background task ends such leases.
 * services/queues/waits/expiry.ts says which they are.
 */
import { leasingQueues } from '../../../services/queues/activity.ts'
import { expireLeases, leasesToExpire } from '../../../services/queues/waits/expiry.ts'
import { Refused } from '../../own-request.ts'
import type { QueueHost } from '../loader.ts'

/** A take usually comes sooner, and then no event is needed. */
const EVERY_MS = 1000

/** @returns a function to call several times a second while there are leases */
export function createLeaseExpiry({ state, canWrite, ask, onError }: QueueHost, now: () => number): () => void {
  let nextAt = 0
  const expire = async (): Promise<void> => {
    nextAt = Number.POSITIVE_INFINITY
    try {
      for (const queue of [...leasingQueues(state.queues)])
        if (leasesToExpire(state.queues, queue, now()).length > 0) await ask(expireLeases.name, { queue: queue.name })
    } catch (error) {
      if (!(error instanceof Refused)) onError(error as Error)
    }
    nextAt = performance.now() + EVERY_MS
  }
  return () => {
    if (state.queues.waiting.rows > 0 && performance.now() >= nextAt && canWrite()) void expire()
  }
}
