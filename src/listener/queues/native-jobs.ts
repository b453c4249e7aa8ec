/**
 * A queue hears of a native producer's job only through a take. Without one, its TTL and its length would not apply to
 * that job. So the listener compares the lengths of such queues with the cluster's from time to time.
 */
import { pause } from '../../platform/base/waiting.ts'
import type { Term } from '../term.ts'
import { ClusterStore } from './cluster-store.ts'
import { listNative } from './native.ts'
import type { Queue } from './queue.ts'

const EVERY_MS = 5000

const isWatched = ({ settings: { arguments: given }, consumers }: Queue): boolean =>
  (given['x-message-ttl'] ?? given['x-max-length']) !== undefined && consumers.credit(1) === 0

/** Runs until the term ends. */
export async function watchForNativeJobs(term: Term, queues: ReadonlyMap<string, Queue>): Promise<void> {
  while (!term.ended.aborted) {
    await pause(EVERY_MS, term.ended)
    const watched = new Map<string, Queue>()
    for (const queue of queues.values())
      if (queue.store instanceof ClusterStore && isWatched(queue)) watched.set(queue.store.native.queue, queue)
    // After an error, the next round tries again.
    const all = watched.size === 0 ? [] : await listNative(term).catch(() => [])
    for (const { queue: name, waiting } of all) {
      const queue = watched.get(name)
      if (queue !== undefined && queue.store.length !== waiting) queue.lookAgain()
    }
  }
}
