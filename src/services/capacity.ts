/**
 * How many queues and retention policies a cluster may have. Every server checks these limits when it applies an event,
 * so all must use the same ones. A limit can therefore rise only with the cluster's feature level, which rises when all
 * servers have been upgraded.
 */

import { FROZEN } from '../protocol/frozen.ts'
import { LEVELS, type LevelState } from '../protocol/levels.ts'

/** Programs can add no policy once the cluster has `askedPolicies`. The slots up to `policies` are for operators. */
type Capacity = Record<'queues' | 'policies' | 'askedPolicies', number>

export const EARLIER_CAPACITY: Capacity = { queues: 1000, policies: 10_000, askedPolicies: 9000 }
const MANY_QUEUES_CAPACITY: Capacity = { ...FROZEN.storage, queues: FROZEN.queues }

/**
 * This allows ten times as many policies, because a deleted queue keeps its policy until its lines have expired, which
 * may take a month.
 */
const CURRENT_CAPACITY: Capacity = {
  ...MANY_QUEUES_CAPACITY,
  policies: 10 * MANY_QUEUES_CAPACITY.policies,
  askedPolicies: 10 * MANY_QUEUES_CAPACITY.askedPolicies,
}

export const capacityOf = ({ level }: LevelState): Capacity =>
  level < LEVELS.manyQueues ? EARLIER_CAPACITY : level < LEVELS.ageing ? MANY_QUEUES_CAPACITY : CURRENT_CAPACITY

/**
 * Describes a limit for an error message. It names the value at every level, because the caller does not know the
 * level.
 */
export function describeCapacity(limit: keyof Capacity, unit: string): string {
  const middleLimit = limit === 'queues' ? '' : `${MANY_QUEUES_CAPACITY[limit]} below level ${LEVELS.ageing}, and `
  return `${CURRENT_CAPACITY[limit]} ${unit} (${middleLimit}${EARLIER_CAPACITY[limit]} below level ${LEVELS.manyQueues})`
}
