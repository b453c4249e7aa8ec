/** The services of listeners, and the one `apply` for all events of `routes.jsonl`. */
import type { ErrorCode } from '../../../protocol/errors.ts'
import { isCount, readOrigin } from '../../../protocol/replica.ts'
import type { AppliedEvent } from '../../../protocol/service.ts'
import { isOfOldTerm } from '../../terms.ts'
import { strict } from '../strict.ts'
import type { QueueEvent } from '../types.ts'
import { applyHold, applyRelease, applyRenew, hold, readListener } from './hold.ts'
import { readRise } from './rises.ts'
import { applyRoutes, listRoutes, setRoutes } from './routes.ts'
import type { ListenerState } from './state.ts'

/** @internal */
export const LISTENERS = {
  name: 'listeners',
  services: [strict(hold), readListener, listRoutes, { ...strict(setRoutes), apply }, readRise],
}

const CHANGES = new Map<unknown, (event: QueueEvent, state: ListenerState) => ErrorCode | null>([
  ['hold', applyHold],
  ['renew', applyRenew],
  ['release', applyRelease],
  ['set', applyRoutes],
])

function apply({ n, origin, body }: AppliedEvent, state: ListenerState): ErrorCode | null {
  const { now } = body
  const change = CHANGES.get(body.op)
  if (!isCount(now) || change === undefined) return 'bad_request'
  return isOfOldTerm(body, state) ? 'lease_lost' : change({ n, rank: readOrigin(origin)!.rank, now, body }, state)
}
