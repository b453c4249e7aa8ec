/**
 * The server's half of the feature *waits*. It confirms that a signal's job exists if only the files can tell, and it
 * ends the last lease of a step whose worker has died, so that the step's parent wakes.
 */
import type { WAITS } from '../../../services/queues/waits/index.ts'
import { signal } from '../../../services/queues/waits/signal.ts'
import { replierFor } from '../answering.ts'
import { confirmingBacklog } from '../backlog-question.ts'
import type { FeatureHost, ServerHalf } from '../feature.ts'
import { createLeaseExpiry } from './lease-expiry.ts'

export function serveWaits(host: FeatureHost): ServerHalf<typeof WAITS> {
  return {
    replies: [replierFor(signal, confirmingBacklog(host))],
    tasks: { expireLeases: { tick: createLeaseExpiry(host, host.now) } },
  }
}
