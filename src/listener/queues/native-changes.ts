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
import { hasTtlOrLength } from './settings.ts'

const EVERY_MS = 5000

/** Whether it drops messages, and has no take under way that would tell it of new ones. */
const needsLength = ({ settings, consumers }: Queue): boolean => hasTtlOrLength(settings) && consumers.credit(1) === 0

/** Runs until the term ends. */
export async function watchForNativeChanges(term: Term, queues: ReadonlyMap<string, Queue>): Promise<void> {
  while (!term.ended.aborted) {
    await pause(EVERY_MS, term.ended)
    const watched = new Map<ClusterStore, Queue>()
    for (const queue of queues.values()) if (queue.store instanceof ClusterStore) watched.set(queue.store, queue)
    // After an error, the next round tries again.
    const all = watched.size === 0 ? null : await listNative(term).catch(() => null)
    if (all === null) continue
    const views = new Map(all.map((view) => [view.queue, view]))
    for (const [store, queue] of watched) {
      const view = views.get(store.native.queue)
      // The count decides what becomes of a queue that is gone or new, and of the jobs that it finds.
      if (view === undefined || !store.knows(view) || (needsLength(queue) && store.length !== view.waiting))
        queue.count().catch(() => {})
    }
  }
}
