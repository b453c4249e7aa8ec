/**
 * Lists all calls from the queues' basic services, such as `queue.take` and `queue.finish`, into the optional features.
 * The services import these *hooks* from here and never from a feature's folder, so that this one file shows how far
 * they depend on each feature. Most hooks handle a field that a feature adds to a request, and each is explained where
 * it is defined. job-hooks.ts and feed-hooks.ts list the other hooks.
 */
import { endKeyHold } from './keys/postpone.ts'
import type { MemoryState } from './memory-limits.ts'
import { dropOrphans } from './steps/cascade.ts'
import { reviveAncestors } from './steps/revival.ts'
import type { Job, Queue, QueueEvent, Queues } from './types.ts'
import { wakeParents } from './waits/parking.ts'

// The jobs that a plain queue keeps until it is converted, and what it refuses.
export {
  checkBeginning,
  checkSignal,
  checkTake,
  describeKeptJobs,
  describePlainOperation,
  isKept,
  keepingSteps,
  keepsJobs,
  needsConversion,
  upgradeStepFor,
  whyKept,
} from './conversion/kept.ts'
// A worker postpones jobs, and may hold their keys.
export { endExpiredKeyHolds, postpone, postponedField, postponementsIn } from './keys/postpone.ts'
// A listener's fields, and its fences: the conditions that make a late request of a listener harmless.
export { allowsByDue, jobsByDue } from './listeners/by-due.ts'
export { applyExhausted, chooseExhausted, EXHAUSTED } from './listeners/exhausted.ts'
export {
  backlogOf,
  beginNumberedTake,
  countWaiting,
  DELETE_FENCES,
  headOf,
  isOtherQueue,
  isOvertaken,
  keepLeasesOfTerm,
  lineupField,
  madeField,
  mustStay,
  strayLeaseOf,
  TAKE_FENCES,
  triedJobs,
  viewForListener,
  withFences,
} from './listeners/fences.ts'
// The expiry of dead jobs counts time with the schedules' event.
export { readClock } from './schedules/fire.ts'
// What the end, drop or retry of a job does to its steps and ancestors, and the reads of steps.
export { dropOrphans, retrySteps } from './steps/cascade.ts'
export { findDeadlock } from './steps/deadlock.ts'
export { forgetRevival, wasRevived } from './steps/first-retry.ts'
export { droppableBy, expiredStepsOf, handOverSteps, receivedField } from './steps/inheritance.ts'
export { deadStepsIn, noteCauses, runsSinceRevival } from './steps/revival.ts'
export { LeasedSpans, stepIn } from './steps/search.ts'
// A write names uploads in place of its payloads or results.
export { withUploads } from './uploads/commit.ts'
export { withClaims } from './uploads/state.ts'
// A worker gives a job back until one of its waits or steps ends.
export { applyParking } from './waits/parking.ts'
// A workflow that is cancelled ends by a drop.
export { beforeCancelledDrop } from './workflows/cancel.ts'
// A handler begins a step or wait, and so goes on from the outcomes that it has had.
export { afterField, applyWentOn, caughtField, checkGoingOn, goingOnOf, goOn, wentOnOf } from './workflows/going-on.ts'
// Queues of workflows: their ids, which takes and retries they refuse, and what a `queue.finish` records for them.
export {
  describePlainQueue,
  describeWrongTake,
  GIVE_N_OR_ID,
  idField,
  labelOf,
  namesOneJob,
  needsWorkflows,
  numberOf,
} from './workflows/kind.ts'
export { applyWorkflowOutcomes } from './workflows/outcomes.ts'
export { whyFinal } from './workflows/reopening.ts'
export { isFresh, withdrawField } from './workflows/running.ts'

/** Runs at the end of a retry, when the jobs and their dead steps have been restarted. */
export function afterRetry(
  allQueues: Queues,
  queue: Queue,
  jobs: readonly Job[],
  event: QueueEvent,
  level: number,
): void {
  for (const { key } of jobs) endKeyHold(queue, key, event.now)
  // This must follow `retrySteps`, which would pass over a revived job.
  for (const { n } of jobs) if (queue.steps.has(n)) reviveAncestors(allQueues, n, event, level)
}

/** Runs when an erasure or the deletion of a queue has dropped jobs, whose steps and parents may be in any queue. */
export function afterRemoval(state: MemoryState, now: number): void {
  dropOrphans(state, now)
  wakeParents(state, now)
}
