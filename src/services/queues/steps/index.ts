/**
 * The entry of the feature *steps* (../feature.ts). The state *links* each open parent to its steps. Begin with
 * links.ts and add.ts.
 */
import { type Feature, leasesWith } from '../feature.ts'
import { withUploads } from '../request-hooks.ts'
import { strict } from '../strict.ts'
import { addSteps, applyAddOrAdopt } from './add.ts'
import { createWorkflows, forgetStepsIn } from './links.ts'
import { restoreWorkflows, type StoredWorkflows, storeWorkflows } from './stored.ts'
import { applyLose, loseSteps, waitForSteps } from './wait.ts'

type StoredSteps = { withWaits?: number[] | undefined; stopping?: number[] | undefined }

/** @internal */
export const STEPS = {
  services: [withUploads(strict(addSteps)), waitForSteps],
  internalServices: [loseSteps],
  queueEvents: { lose: applyLose },
  channelEvents: { add: applyAddOrAdopt },
  createState: createWorkflows,
  snapshot: {
    // Whether a lease's take had `waits` decides which dead steps go when their parent is done (inheritance.ts).
    encodeQueue: (queue) => ({
      withWaits: leasesWith(queue, 'hasWaits'),
      stopping: queue.stopping && [...queue.stopping],
    }),
    restoreQueue(queue, { withWaits = [], stopping }) {
      for (const n of withWaits) queue.leases.get(n)!.hasWaits = true
      queue.stopping = stopping && new Set(stopping)
    },
    encodeShared(allQueues) {
      const { head, numbers } = storeWorkflows(allQueues)
      return { fields: { workflows: head }, numbers }
    },
    restoreShared(allQueues, { workflows }, nextNumber) {
      if (workflows !== undefined) restoreWorkflows(allQueues, workflows, nextNumber)
    },
  },
  // The feature `waits` erases the result of a single step, because it may have taken over that step's link.
  erase({ queues }, subject) {
    if (subject.kind === 'channel') forgetStepsIn(queues, subject.channel)
  },
  server: { replies: [waitForSteps], tasks: [] },
} as const satisfies Feature<StoredSteps, { workflows?: StoredWorkflows | undefined }>
