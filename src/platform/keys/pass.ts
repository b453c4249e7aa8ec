/** A *pass* tells the console who has sent a request that a listener relays from its management port. */
import type { ClusterKey } from './cluster-key.ts'
import { createSeal, type Seal } from './seal.ts'

export const PASS_HEADER = 'compasso-pass'

/**
 * Without a user, it opens only the page's files. A user that is not unlimited has its defined permissions. `session` is
 * the name under which the cluster would remember its logout.
 */
export type Pass = { address: string; user: { name: string; isUnlimited: boolean; session?: string } | null }

export const createPassSeal = (key: ClusterKey): Seal<Pass> => createSeal(key, 'pass')
