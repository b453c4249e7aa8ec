/**
 * How many queues and retention policies a cluster may have. Every server checks these limits when it applies an event,
 * so they can change only with a new feature level.
 */

import { FROZEN } from '../protocol/frozen.ts'
import type { LevelState } from '../protocol/levels.ts'
import { allowsManyPolicies, allowsManyQueues } from '../upgrade/stored-rules.ts'

/** Programs can add no policy once the cluster has `askedPolicies`. The slots up to `policies` are for operators. */
type Capacity = Record<'queues' | 'policies' | 'askedPolicies', number>

/** There are more policies than queues, because a deleted queue keeps its policy until its lines have expired. */
export const CAPACITY: Capacity = {
  queues: FROZEN.queues,
  policies: 10 * FROZEN.storage.policies,
  askedPolicies: 10 * FROZEN.storage.askedPolicies,
}

const FIRST_CAPACITY: Capacity = { queues: 1000, policies: 10_000, askedPolicies: 9000 }
const MANY_QUEUES_CAPACITY: Capacity = { ...FROZEN.storage, queues: FROZEN.queues }

/** The limits by which an event of this level is applied. */
export function capacityOf({ level }: LevelState): Capacity {
  if (!allowsManyQueues(level)) return FIRST_CAPACITY
  return allowsManyPolicies(level) ? CAPACITY : MANY_QUEUES_CAPACITY
}
