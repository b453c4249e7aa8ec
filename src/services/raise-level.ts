/**
 * The internal service that raises the cluster's feature level by one (protocol/levels.ts). The replication engine
 * makes this event when all servers know the next level.
 */

import { z } from 'zod'
import { RAISE_LEVEL, RULES_LOG } from '../protocol/levels.ts'
import { orderedService } from './define.ts'
import type { QueueState, RouteState } from './queues/types.ts'
import { convertAtRise } from './upgrade/conversions.ts'

/** A second event for the same level changes nothing. */
export const raiseLevel = orderedService({
  name: RAISE_LEVEL,
  summary: 'Raises the feature level by one.',
  schema: z.object({ level: z.int() }),
  log: RULES_LOG,
  prepare: (body, _: QueueState & RouteState) => ({ body }),
  apply({ time, body: { level } }, state) {
    if (level !== state.level + 1) return null
    state.level++
    convertAtRise(state, time)
    return null
  },
})
