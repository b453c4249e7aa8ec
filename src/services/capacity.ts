/** The limits that depend on the level of rules. Events check them, so all servers must have the same ones. */

import { FROZEN } from '../protocol/frozen.ts'
import { LEVELS, type LevelState } from '../protocol/levels.ts'

type Capacity = Record<'queues' | 'policies' | 'askedPolicies', number>

export const EARLIER_CAPACITY: Capacity = { queues: 1000, policies: 10_000, askedPolicies: 9000 }
const CAPACITY: Capacity = { ...FROZEN.storage, queues: FROZEN.queues }

export const capacityOf = ({ level }: LevelState): Capacity => (level < LEVELS.manyQueues ? EARLIER_CAPACITY : CAPACITY)

/** It names both limits, because the refusal of an event is described without the state. */
export const describeCapacity = (limit: keyof Capacity, unit: string): string =>
  `${CAPACITY[limit]} ${unit} (${EARLIER_CAPACITY[limit]} below level ${LEVELS.manyQueues})`
