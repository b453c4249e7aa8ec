/** The limits on queues and retention policies by which stored events were applied. */
import { FROZEN } from '../../protocol/frozen.ts'
import type { LevelState } from '../../protocol/levels.ts'
import { allowsManyPolicies, allowsManyQueues } from '../../upgrade/stored-rules.ts'
import { CAPACITY, type Capacity } from '../capacity.ts'

const FIRST_CAPACITY: Capacity = { queues: 1000, policies: 10_000, askedPolicies: 9000 }
const MANY_QUEUES_CAPACITY: Capacity = { ...FROZEN.storage, queues: FROZEN.queues }

export function capacityOf({ level }: LevelState): Capacity {
  if (!allowsManyQueues(level)) return FIRST_CAPACITY
  return allowsManyPolicies(level) ? CAPACITY : MANY_QUEUES_CAPACITY
}
