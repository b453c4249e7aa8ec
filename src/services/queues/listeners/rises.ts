/**
 * The service `listener:rise`, which finds the event that raised the cluster to a feature level. The AMQP listener
 * compares that position with those at which its queues were created, to tell which queues are older than a feature.
 */

import { z } from 'zod'
import { type LevelState, RULES_LOG } from '../../../protocol/levels.ts'
import { OLDEST_LEVEL } from '../../../upgrade/levels.ts'
import { readService } from '../../define.ts'
import { untilLevel } from '../../levels.ts'
import { whole } from '../../schema.ts'

/**
 * @contract listener:rise
 * The reply is a page. Its one item has the position `n` at which the level came into force. It has no item if the
 * cluster began at that level or above. Until the level is in force, the answer is `unavailable`.
 */
export const readRise = readService({
  name: 'listener:rise',
  summary: 'The event that raised the cluster to a feature level.',
  schema: z.object({ level: whole(OLDEST_LEVEL, Number.MAX_SAFE_INTEGER, 'the feature level') }),
  read: ({ level }, state: LevelState) =>
    untilLevel(state, level, 'this request') ?? {
      query: { log: RULES_LOG, anyOf: [{ level }], limit: 1, before: null, after: 0 },
    },
})
