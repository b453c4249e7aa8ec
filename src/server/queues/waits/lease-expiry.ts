/** Ends the leases of dead steps for their parents. services/queues/waits/expiry.ts says which. */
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
