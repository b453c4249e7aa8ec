/**
 * A queue hears of what native clients do only through its own requests, and one without consumers makes few. Its TTL
 * and its length would not apply to a native producer's job, and it would outlive its deletion by an operator. So the
 * listener compares its queues with the cluster's from time to time.
 */
import { pause } from '../../platform/base/waiting.ts'
import type { Term } from '../term.ts'
import { ClusterStore } from './cluster-store.ts'
import { listNative } from './native.ts'
import type { Queue } from './queue.ts'

const EVERY_MS = 5000

const dropsMessages = ({ settings: { arguments: given } }: Queue): boolean =>
  (given['x-message-ttl'] ?? given['x-max-length']) !== undefined

/** Runs until the term ends. */
export async function watchForNativeChanges(term: Term, queues: ReadonlyMap<string, Queue>): Promise<void> {
  while (!term.ended.aborted) {
    await pause(EVERY_MS, term.ended)
    const watched = new Map<string, Queue>()
    for (const queue of queues.values())
      if (queue.store instanceof ClusterStore && queue.consumers.credit(1) === 0)
        watched.set(queue.store.native.queue, queue)
    // After an error, the next round tries again.
    const all = watched.size === 0 ? null : await listNative(term).catch(() => null)
    if (all === null) continue
    const lengths = new Map(all.map(({ queue, waiting }) => [queue, waiting]))
    for (const [name, queue] of watched) {
      const length = lengths.get(name)
      if (length === undefined || (dropsMessages(queue) && queue.store.length !== length)) queue.lookAgain()
    }
  }
}
