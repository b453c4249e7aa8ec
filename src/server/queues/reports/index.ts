/** The server's half of the feature *reports*: it publishes a message for each dead job of a queue with `dead_to`. */
import { leasingQueues } from '../../../services/queues/activity.ts'
import type { REPORTS } from '../../../services/queues/reports/index.ts'
import type { FeatureHost, ServerHalf } from '../feature.ts'
import { createReporter } from './reporter.ts'

export function serveReports(host: FeatureHost): ServerHalf<typeof REPORTS> {
  const reporter = createReporter(host)
  // A job also dies without an event, when its last lease runs out.
  const tick = (): void => reporter.look(leasingQueues(host.state.queues))
  return { replies: [], tasks: { reportDeaths: { changed: reporter.look, tick, needsTicks: () => !reporter.isIdle } } }
}
