/**
 * The calls from the queues' common code into their optional features, such as schedules and workflows, for the time
 * when a channel's message becomes a job (feed.ts), and for the end of each event of a queue. The common code imports
 * these *hooks* from here, and never from a feature's folder. job-hooks.ts explains why there are three such files.
 */
import type { MemoryState } from './memory-limits.ts'
import { closeSkippedSteps } from './steps/links.ts'
import type { Queue } from './types.ts'
import { forgetSkippedSignals, wakeParents } from './waits/parking.ts'
import { recountWaits } from './waits/shares.ts'

// The jobs that run out of their key's order after a change of `per_key` or `serial`.
export { findOvertakers, freeOvertaken } from './keys/overtakers.ts'
// A message that a schedule has added.
export { noteRun, scheduleOfJob, settleOwed } from './schedules/runs.ts'
// A message that is a step of another job.
export { linkLine } from './steps/line.ts'
// The cancelled steps that have left their leases.
export { dropStopped } from './steps/stopping.ts'
// Whether a queue's waits leave memory for a new job or step.
export { isWithinShare, mayPackMoreSteps, TOO_MANY_WAITS } from './waits/shares.ts'

/**
 * Runs at the end of each event of a queue, when the queue has loaded as many messages as it can.
 * @param passed a message up to this position that is not a job by now never becomes one, as when it was erased
 */
export function afterRefill(state: MemoryState, queue: Queue, passed: number, now: number): void {
  if (queue.unloadedSteps.size > 0) closeSkippedSteps(state.queues, queue, passed)
  forgetSkippedSignals(queue, passed)
  recountWaits(state.queues, queue)
  wakeParents(state, now)
}
