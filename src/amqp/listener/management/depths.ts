/** How many messages the queues have. It goes past the queues' loops, so they notice nothing. Held acks go first. */
import { isDoneWithin } from '../../../platform/base/done-within.ts'
import { pause } from '../../../platform/base/waiting.ts'
import type { Common } from '../common.ts'
import { ClusterStore } from '../queues/cluster-store.ts'
import { findNative } from '../queues/native.ts'
import { readCounts } from '../queues/native-changes.ts'
import type { Queue } from '../queues/queue.ts'
import type { Depth } from '../queues/store.ts'
import type { Term } from '../term.ts'

export type DepthOf = (queue: Queue) => Depth

/** The least time between two reads of all queues. */
const PAUSE_MS = 200
/** A count waits this long for the held acks. A cluster that stores nothing may still answer reads. */
const ACKS_MS = 250

/** `next` has not begun yet, so all requests that come until then can share it. */
const reads = new WeakMap<Term, { next: Promise<DepthOf> | null; over: Promise<unknown> }>()

const depthsFrom =
  (counts: ReadonlyMap<number, { ready: number; leased: number }>): DepthOf =>
  ({ store, waitingMessages }) => {
    const { ready, unacked } =
      store instanceof ClusterStore
        ? store.depthBy(counts.get(store.native.made))
        : { ready: store.length, unacked: store.unfinished - store.length }
    return { ready, unacked: unacked + waitingMessages }
  }

export async function readDepth({ term, heldAcks }: Common, { store }: Queue): Promise<DepthOf> {
  await isDoneWithin(heldAcks.store(), ACKS_MS)
  const view = store instanceof ClusterStore ? await findNative(term, store.native.queue) : undefined
  return depthsFrom(new Map(view && [[view.n, view]]))
}

export function readDepths({ term, heldAcks }: Common): Promise<DepthOf> {
  const read = reads.get(term) ?? { next: null, over: Promise.resolve() }
  if (read.next !== null) return read.next
  reads.set(term, read)
  read.next = read.over.then(async () => {
    read.next = null
    await isDoneWithin(heldAcks.store(), ACKS_MS)
    return depthsFrom(await readCounts(term))
  })
  read.over = Promise.allSettled([read.next]).then(() => pause(PAUSE_MS, term.ended))
  return read.next
}
