/** The event that raises the level of rules (protocol/levels.ts). */
import { z } from 'zod'
import { LEVELS, RAISE_LEVEL, RULES_LOG } from '../protocol/levels.ts'
import { noteDeclared } from './declared.ts'
import { orderedService } from './define.ts'
import { beginPacking } from './queues/packing/policy.ts'
import type { QueueState, RouteState } from './queues/types.ts'

/** The engines make this event when all servers know the level. A second one for the same level changes nothing. */
export const raiseLevel = orderedService({
  name: RAISE_LEVEL,
  summary: 'Raises the level of rules by one.',
  schema: z.object({ level: z.int() }),
  log: RULES_LOG,
  prepare: (body, _: QueueState & RouteState) => ({ body }),
  apply({ time, body: { level } }, state) {
    if (level !== state.level + 1) return null
    state.level++
    if (level === LEVELS.ageing) beginPacking(state, time)
    if (level === LEVELS.declaredChannels) for (const { channel } of state.routes.values()) noteDeclared(state, channel)
    return null
  },
})
