/**
 * Parks jobs, and wakes them. A worker *parks* a job when it gives the job back until one of the job's waits (sleeps,
 * or waits for signals) or steps ends. The queue treats a parked job as a delayed one that is due at its first
 * deadline, so only signals and steps need to wake it. The job counts how many of its waits and steps have ended, its
 * *ends*. The worker sends the count that it has seen, and the job stays awake if that is outdated.
 *
 * A `finish` is the event with a worker's report. While a job has no worker, `packSteps` stores its finished steps as
 * compact rows to save memory.
 */

import type { Data } from '../../../protocol/envelope.ts'
import { NEVER } from '../../../protocol/frozen.ts'
import { noteChange } from '../activity.ts'
import { letWait, makeDue } from '../jobs.ts'
import type { MemoryState } from '../memory-limits.ts'
import { repack } from '../packing/policy.ts'
import { countEnds, setState } from '../steps/links.ts'
import { EXPIRED, type Job, type Queue, type Queues, type Step, type Workflow } from '../types.ts'
import { endDueWaits, openWaitsOf } from './ending.ts'
import { voidFatalTimeout } from './plain-parents.ts'
import { recountWaits } from './shares.ts'
import { packSteps } from './step-packing.ts'
import { Waits } from './tables.ts'

/** Call this at the end of a `finish`, which has already released the jobs that it parks. */
export function applyParking(allQueues: Queues, queue: Queue, body: Data, now: number): void {
  if (body.parked === undefined && queue.waits === undefined) return
  const { failed = [], released = [] } = body as { failed?: Data[]; released?: number[] }
  const seenEndsByJob = new Map(Array.isArray(body.parked) ? body.parked.map((entry) => [entry?.n, entry?.after]) : [])
  const timeouts = new Map(failed.map(({ n, timed_out: end }) => [n as number, end]))
  for (const n of [...timeouts.keys(), ...released]) {
    const job = queue.jobs.get(n)
    if (job === undefined) continue
    if (timeouts.has(n)) voidFatalTimeout(queue, job, timeouts.get(n))
    else if (seenEndsByJob.has(n)) park(queue, job, seenEndsByJob.get(n), now)
    packSteps(allQueues, queue, job)
  }
}

/**
 * Parks the job only if its worker has seen all its ends, and a wait or step is still open to wake it (invariant Q64 in
 * README.md). Otherwise the job is due at once, so that no wake-up is lost.
 */
function park(queue: Queue, job: Job, seenEnds: unknown, now: number): void {
  const { n } = job
  queue.waits ??= new Waits()
  queue.waits.setEnds(n, countEnds(queue, n))
  // EXPIRED marks a job that may have crashed its worker, and so is run alone. This job has since run without a crash.
  if (job.failedAt === EXPIRED) job.failedAt = 0
  endDueWaits(queue, n, now)
  const deadlines = [...openWaitsOf(queue, n).map(({ until }) => until), ...(queue.waits.records?.dueTimesOf(n) ?? [])]
  const canBeWoken = deadlines.length > 0 || (queue.workflows.get(n)?.open.size ?? 0) > 0
  if (!canBeWoken || seenEnds !== countEnds(queue, n)) return letWait(queue, job, now, now)
  const until = deadlines.reduce((first, deadline) => Math.min(first, deadline), NEVER)
  queue.waits.park(n, { since: now, until })
  letWait(queue, job, until, now)
}

/** Makes a parked job due. Its due time becomes `now`, so that its sleep does not look like time in a backlog. */
export function wake(allQueues: Queues, queue: Queue, n: number, now: number): void {
  const job = queue.waits?.unpark(n) ? queue.jobs.get(n) : undefined
  if (job !== undefined && job.due > now) makeDue(allQueues, queue, job, now, now)
}

/** Wakes the parents of the steps that have just ended. Call this at the end of each event that can end a step. */
export function wakeParents(state: MemoryState, now: number): void {
  const allQueues = state.queues
  if (allQueues.workflows.ended.length === 0) return
  const changed = new Set<Queue>()
  for (const [{ queue: name, parent }, steps] of takeEndedSteps(allQueues)) {
    const parentQueue = allQueues.byName.get(name)!
    // Waits whose deadlines have passed must end before these steps (Q66). No worker has seen the steps' ends yet, so
    // `setState` may give them later numbers.
    if (endDueWaits(parentQueue, parent, now)) for (const step of steps) setState(step, step.state)
    wake(allQueues, parentQueue, parent, now)
    packSteps(allQueues, parentQueue, parentQueue.jobs.get(parent)!)
    // `lastEventBy` says which server wakes a queue's waiting workers. That must be the server that ended the step.
    const { lastEventAt, lastEventBy } = allQueues.byName.get(steps[0]!.queue) ?? parentQueue
    if (lastEventAt > parentQueue.lastEventAt) Object.assign(parentQueue, { lastEventAt, lastEventBy })
    changed.add(parentQueue)
  }
  for (const parentQueue of changed) {
    noteChange(allQueues, parentQueue)
    repack(state, parentQueue, now)
    recountWaits(allQueues, parentQueue)
  }
}

/** Empties the list of steps that have just ended, and groups those whose parents are open and have waited. */
function takeEndedSteps({ workflows, byName }: Queues): Map<Workflow, Step[]> {
  const byParent = new Map<Workflow, Step[]>()
  for (const step of workflows.ended.splice(0)) {
    const { workflow } = step
    const parentQueue = byName.get(workflow.queue)
    // A step without an `end` is not awaited, or has been retried. The second test skips a parent that has closed.
    if (step.end === 0 || !parentQueue?.waits?.hasWaited(workflow.parent)) continue
    if (parentQueue.workflows.get(workflow.parent) !== workflow) continue
    if (!byParent.has(workflow)) byParent.set(workflow, [])
    byParent.get(workflow)!.push(step)
  }
  return byParent
}

/** Forgets the signals for messages up to a position that have not become jobs, such as erased ones (Q69). */
export function forgetSkippedSignals({ waits, jobs }: Queue, upTo: number): void {
  while (waits?.unloaded.first !== undefined && waits.unloaded.first[0]! <= upTo) {
    const n = waits.unloaded.first[0]!
    waits.unloaded.delete([n])
    if (!jobs.has(n)) waits.forget(n)
  }
}
