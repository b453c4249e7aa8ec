/**
 * How many queues and retention policies a cluster may have. Every server checks these limits when it applies an event,
 * so they can change only with a new feature level.
 */

import { FROZEN } from '../protocol/frozen.ts'

/** Programs can add no policy once the cluster has `askedPolicies`. The slots up to `policies` are for operators. */
export type Capacity = Record<'queues' | 'policies' | 'askedPolicies', number>

/** There are more policies than queues, because a deleted queue keeps its policy until its lines have expired. */
export const CAPACITY: Capacity = {
  queues: FROZEN.queues,
  policies: 10 * FROZEN.storage.policies,
  askedPolicies: 10 * FROZEN.storage.askedPolicies,
}
