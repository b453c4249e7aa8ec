/**
 * The entry of the feature *listeners* (../feature.ts). LISTENER_QUEUES is what listeners add to the queues. LISTENERS
 * has the services for terms and routes, and applies all events of `routes.jsonl`. The two are separate, because a
 * plug-in that uses a name from one part switches off only that part.
 */
import type { ErrorCode } from '../../../protocol/errors.ts'
import { isCount, readOrigin } from '../../../protocol/replica.ts'
import type { AppliedEvent } from '../../../protocol/service.ts'
import { isOfOldTerm } from '../../terms.ts'
import { type Feature, leasesWith } from '../feature.ts'
import { addDeliveryOrder } from '../jobs.ts'
import { strict } from '../strict.ts'
import type { Queue, QueueEvent } from '../types.ts'
import type { StoredDeliveryOrder } from './delivery-order.ts'
import { applyHold, applyRelease, applyRenew, hold, readListener } from './hold.ts'
import { readOverview } from './overview.ts'
import { readRise } from './rises.ts'
import { applyRoutes, listRoutes, setRoutes } from './routes.ts'
import { forgetRoutes, type ListenerState } from './state.ts'

/**
 * A queue's fields in a snapshot. `purged` lists the listener's leases whose queue was purged after they were taken,
 * and `lineup` is the delivery order. `lastTake` and `watch` serve the checks in fences.ts.
 */
type StoredForListeners = Pick<Queue, 'lastTake' | 'watch'> & {
  purged?: number[] | undefined
  lineup?: StoredDeliveryOrder | undefined
}

/** @internal */
export const LISTENER_QUEUES = {
  internalServices: [readOverview],
  // The term and the routes are not part of the queues' state, so services/snapshot.ts stores them.
  snapshot: {
    encodeQueue: (queue) => ({
      purged: leasesWith(queue, 'isPurged'),
      lastTake: queue.lastTake,
      watch: queue.watch,
      lineup: queue.lineup?.store(),
    }),
    restoreQueue(queue, { purged = [], lastTake, watch, lineup }) {
      for (const n of purged) queue.leases.get(n)!.isPurged = true
      queue.lastTake = lastTake
      queue.watch = watch
      if (lineup !== undefined) addDeliveryOrder(queue, lineup)
    },
  },
  erase(state, subject) {
    if (subject.kind === 'channel') forgetRoutes(state, subject.channel)
  },
} as const satisfies Feature<StoredForListeners>

/** @internal */
export const LISTENERS = {
  name: 'listeners',
  services: [strict(hold), readListener, listRoutes, { ...strict(setRoutes), apply }, readRise],
}

const APPLY_BY_OP = new Map<unknown, (event: QueueEvent, state: ListenerState) => ErrorCode | null>([
  ['hold', applyHold],
  ['renew', applyRenew],
  ['release', applyRelease],
  ['set', applyRoutes],
])

function apply({ n, origin, body }: AppliedEvent, state: ListenerState): ErrorCode | null {
  const { now } = body
  const applyOp = APPLY_BY_OP.get(body.op)
  if (!isCount(now) || applyOp === undefined) return 'bad_request'
  return isOfOldTerm(body, state) ? 'lease_lost' : applyOp({ n, rank: readOrigin(origin)!.rank, now, body }, state)
}
