/**
 * The entry of the feature *waits* (../feature.ts). A job sleeps, or waits for a signal, without occupying a worker.
 * The feature builds on steps, because a job's waits and its steps end in one common order (README.md).
 */
import type { Feature } from '../feature.ts'
import { strict } from '../strict.ts'
import { addWaits, applyWait } from './add.ts'
import { applyExpire, expireLeases } from './expiry.ts'
import type { Target } from './packed-steps.ts'
import { recountWaits } from './shares.ts'
import { applySignal, signal } from './signal.ts'
import { eraseStepResult } from './step-packing.ts'
import { Waits } from './tables.ts'

/** `shelved` is set if the queue has tables of waits. It names the queues of the packed steps in those tables. */
type StoredWaits = { shelved?: Target[] | undefined }

/** @internal */
export const WAITS = {
  services: [strict(addWaits), strict(signal)],
  internalServices: [expireLeases],
  queueEvents: { wait: applyWait, signal: applySignal, expire: applyExpire },
  snapshot: {
    encodeQueue: ({ waits }) => ({ shelved: waits?.packedSteps.targets }),
    restoreQueue(queue, { shelved }) {
      queue.waits = shelved && new Waits(shelved)
    },
    tablesOf: ({ waits }) => waits?.tables ?? [],
    afterRestore: recountWaits,
  },
  erase({ queues }, subject) {
    if (subject.kind === 'message') eraseStepResult(queues, subject.message)
  },
  server: { replies: [signal], tasks: ['expireLeases'] },
} as const satisfies Feature<StoredWaits>
