/**
 * The list of the optional features of the job queues. Each entry declares a feature's services, events and stored
 * state (feature.ts), and index.ts and snapshot.ts loop over the entries. Snapshots store the features' parts in the
 * order of this list, so add a new feature at its end.
 */

import { CONVERSION } from './conversion/index.ts'
import type { Feature } from './feature.ts'
import { KEYS } from './keys/index.ts'
import { LISTENER_QUEUES } from './listeners/index.ts'
import { REPORTS } from './reports/index.ts'
import { SCHEDULES } from './schedules/index.ts'
import { STEPS } from './steps/index.ts'
import { UPLOADS } from './uploads/index.ts'
import { WAITS } from './waits/index.ts'
import { WORKFLOWS } from './workflows/index.ts'

/** @internal */
export const FEATURES = {
  keys: KEYS,
  schedules: SCHEDULES,
  steps: STEPS,
  waits: WAITS,
  uploads: UPLOADS,
  reports: REPORTS,
  listeners: LISTENER_QUEUES,
  workflows: WORKFLOWS,
  conversion: CONVERSION,
}

/** The same entries for loops, without their individual types. */
export const FEATURE_LIST: readonly Feature[] = Object.values(FEATURES)
