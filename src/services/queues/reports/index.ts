/**
 * The entry of the feature *reports* (../feature.ts). A queue with the setting `dead_to` publishes one message, a
 * report, to that channel for each of its jobs that dies. report.ts says how that happens exactly once.
 */

import type { Feature } from '../feature.ts'
import { changeSettings, mergeSettings } from '../settings.ts'
import type { Queue } from '../types.ts'
import { applyReport, reportDeaths } from './report.ts'

/** @internal */
export const REPORTS = {
  internalServices: [reportDeaths],
  queueEvents: { report: applyReport },
  snapshot: {
    encodeQueue: ({ deaths }) => ({ deaths }),
    restoreQueue(queue, { deaths }) {
      queue.deaths = deaths
    },
  },
  /** No queue goes on reporting to an erased channel. */
  erase({ queues, level }, subject) {
    if (subject.kind !== 'channel') return
    for (const queue of queues.byName.values())
      if (queue.settings.dead_to === subject.channel)
        changeSettings(queue, mergeSettings(queue.settings, { dead_to: '' }), 0, 0, level)
  },
  server: { replies: [], tasks: ['reportDeaths'] },
} as const satisfies Feature<Pick<Queue, 'deaths'>>
