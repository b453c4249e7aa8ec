/**
 * A queue hears of what native clients do only through its own requests, and one without consumers makes few. Its TTL
 * and its length would not apply to a native producer's job, and it would outlive its deletion by an operator. So the
 * listener compares its queues with the cluster's from time to time.
 *
 * The bindings of a queue that an operator has deleted survive only if it is created again on the same channel before
 * that comparison, and has neither `x-expires` nor auto-delete. Until the comparison, its messages get a nack.
 */
import { untilSecond } from '../../../platform/base/every-second.ts'
import { pause } from '../../../platform/base/waiting.ts'
import type { Overview } from '../../../services/queues/listeners/overview.ts'
import type { Term } from '../term.ts'
import { ClusterStore } from './cluster-store.ts'
import type { NativeView } from './native.ts'
import type { Queue } from './queue.ts'
import { hasTtlOrLength } from './settings.ts'

/** The pause between two rounds grows with the number of native queues. */
const PAUSE_MS = { least: 1000, forEach: 0.3 }
/** A check of a head reads the servers' files, so a round begins at most this many. */
const MAX_HEADS = 50

type Watched = { queue: Queue; store: ClusterStore }
type Counts = Pick<NativeView, 'ready' | 'leased' | 'head' | 'lease'>
const EMPTY: Counts = { ready: 0, leased: 0, head: 0, lease: 0 }

/** Runs until the term ends. */
export async function watchForNativeChanges(term: Term, listQueues: () => readonly Queue[]): Promise<void> {
  const listReplicated = (): Watched[] =>
    listQueues().flatMap((queue) => (queue.store instanceof ClusterStore ? { queue, store: queue.store } : []))
  let watched = listReplicated()
  let earlier = new Map<number, Counts>()
  while (!term.ended.aborted) {
    term.dormancy.noteQueues(watched.length)
    const pauseMs = Math.max(PAUSE_MS.least, earlier.size * PAUSE_MS.forEach)
    // A node wakes up at each full second anyway.
    await pause(term.link.isDirect ? untilSecond(pauseMs - PAUSE_MS.least) : pauseMs, term.ended)
    watched = listReplicated()
    // After an error, the next round tries again.
    const views = watched.length === 0 ? null : await readCounts(term).catch(() => null)
    if (views === null) continue
    let heads = 0
    for (const { queue, store } of watched) {
      const view = views.get(store.native.made)
      const before = earlier.get(store.native.made)
      // The count decides what becomes of a queue that is gone or new, and of the jobs that it finds.
      if (view === undefined || needsCount(queue, store, view, before)) queue.countSoon()
      const head = view?.head ?? 0
      const mayExpire = head === before?.head || 'x-message-ttl' in queue.settings.arguments
      if (head !== 0 && head !== store.lastHead && mayExpire && heads++ < MAX_HEADS) queue.expiry.noteUnknownHead()
    }
    earlier = views
  }
}

/** By the position at which each queue was made, so a later queue with the same name is another one. */
export async function readCounts(term: Term): Promise<Map<number, Counts>> {
  const { queues, counts, changed } = (await term.readFresh('listener:queues', {})) as Overview
  term.ages.notePosition(changed)
  const all = new Map<number, Counts>()
  for (const n of queues) all.set(n, EMPTY)
  for (const [n, ready, leased, head, lease] of counts) all.set(n, { ready, leased, head, lease })
  return all
}

function needsCount({ settings }: Queue, store: ClusterStore, view: Counts, before?: Counts): boolean {
  const { native, length } = store
  // A lease that is unknown only once may be that of a take whose reply is on its way.
  if (native.hasUnknownLease(view) && view.lease === before?.lease) return true
  return hasTtlOrLength(settings) && (length !== view.ready || length > (settings.arguments['x-max-length'] ?? length))
}
