/**
 * The messages that a term inherits may have expired. A check of a queue's head reads the servers' files, and that
 * queue delivers nothing meanwhile. Many checks at once would take seconds, and would be in the way of other queues' takes. So
 * the queues take turns, except that one for which a client sends a method is checked at once.
 */
import { isDoneWithin } from '../../../platform/base/done-within.ts'
import type { Queue } from './queue.ts'
import { rejectsOverflow } from './settings.ts'

/** How long the next queue waits for a slow check, ms. */
const SLOW_CHECK_MS = 1000

export async function expireInheritedMessages(queues: readonly Queue[], ended: AbortSignal): Promise<void> {
  const waiting = queues.filter(({ store }) => store.length > 0)
  // Expired messages take the place of new ones in these, so they come first.
  waiting.sort((a, b) => Number(rejectsOverflow(b.settings)) - Number(rejectsOverflow(a.settings)))
  for (const queue of waiting) {
    if (ended.aborted) return
    const counted = queue.count().catch(() => {})
    await isDoneWithin(counted, SLOW_CHECK_MS)
  }
}
