/**
 * A queue hears of what native clients do only through its own requests, and one without consumers makes few. Its TTL
 * and its length would not apply to a native producer's job, and it would outlive its deletion by an operator. So the
 * listener compares its queues with the cluster's from time to time.
 */
import { pause } from '../../../platform/base/waiting.ts'
import type { Term } from '../term.ts'
import { ClusterStore } from './cluster-store.ts'
import { listNative, type NativeView } from './native.ts'
import type { Queue } from './queue.ts'
import { hasTtlOrLength } from './settings.ts'

/** The pause between two rounds grows with the number of native queues. */
const PAUSE_MS = { least: 1000, forEach: 5 }
/** A check of a head reads the servers' files, so a round begins only so many. */
const MOST_HEADS = 50

/** Runs until the term ends. */
export async function watchForNativeChanges(term: Term, listQueues: () => readonly Queue[]): Promise<void> {
  let earlier = new Map<string, NativeView>()
  while (!term.ended.aborted) {
    await pause(Math.max(PAUSE_MS.least, earlier.size * PAUSE_MS.forEach), term.ended)
    const watched = new Map<ClusterStore, Queue>()
    for (const queue of listQueues()) if (queue.store instanceof ClusterStore) watched.set(queue.store, queue)
    // After an error, the next round tries again.
    const all = watched.size === 0 ? null : await listNative(term).catch(() => null)
    if (all === null) continue
    const views = new Map(all.map((view) => [view.queue, view]))
    let heads = 0
    for (const [store, queue] of watched) {
      const [view, before] = [views.get(store.native.queue), earlier.get(store.native.queue)]
      // The count decides what becomes of a queue that is gone or new, and of the jobs that it finds.
      if (view === undefined || needsCount(queue, store, view, before)) queue.countSoon()
      const head = view?.head ?? 0
      const mayExpire = head === before?.head || 'x-message-ttl' in queue.settings.arguments
      if (head !== 0 && head !== store.lastHead && mayExpire && heads++ < MOST_HEADS) queue.expiry.noteChange()
    }
    earlier = views
  }
}

function needsCount({ settings }: Queue, store: ClusterStore, view: NativeView, before?: NativeView): boolean {
  const { native, length } = store
  // A lease that is unknown only once may be that of a take whose reply is on its way.
  if (!native.is(view) || (native.hasUnknownLease(view) && view.lease === before?.lease)) return true
  if (before !== undefined && store.mayHaveUnknownJobs(before) && store.mayHaveUnknownJobs(view)) return true
  return hasTtlOrLength(settings) && (length !== view.ready || length > (settings.arguments['x-max-length'] ?? length))
}
