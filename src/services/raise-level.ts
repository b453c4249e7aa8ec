/**
 * The internal service that raises the cluster's feature level by one. The feature level is a number in the replicated
 * state that says which behaviour is in force, so that servers of different releases apply events alike
 * (protocol/levels.ts). The replication engine makes this event when all servers know the next level. Two of the levels
 * also convert existing state when they begin.
 */
import { z } from 'zod'
import { LEVELS, RAISE_LEVEL, RULES_LOG } from '../protocol/levels.ts'
import { noteDeclared } from './declared.ts'
import { orderedService } from './define.ts'
import { beginPacking } from './queues/packing/policy.ts'
import type { QueueState, RouteState } from './queues/types.ts'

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
    // From this level on, jobs can be kept in a packed form that takes less memory.
    if (level === LEVELS.ageing) beginPacking(state, time)
    // From this level on, the state knows which channels belong to AMQP queues.
    if (level === LEVELS.declaredChannels) for (const { channel } of state.routes.values()) noteDeclared(state, channel)
    return null
  },
})
