/** The server's half of the feature *schedules*: a timer that adds the jobs of the schedules that are due. */
import type { SCHEDULES } from '../../../services/queues/schedules/index.ts'
import type { FeatureHost, ServerHalf } from '../feature.ts'
import { startFiring } from './firing.ts'

export function serveSchedules(host: FeatureHost): ServerHalf<typeof SCHEDULES> {
  return { replies: [], tasks: { fireSchedules: startFiring(host) } }
}
