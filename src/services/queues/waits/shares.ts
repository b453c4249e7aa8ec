/**
 * The sleeps and signals of jobs are rows in tables, and all queues have one budget of memory for those rows. This file
 * divides that budget, and says which new waits and signals a server refuses, so that no queue uses up what the others
 * need. Each server decides this for the requests that it gets, so no event depends on these limits.
 *
 * A *wait* is a sleep or the wait for a signal. With a budget of 600,000 rows, the limits are, in rising order:
 * 1. A queue's *share* is four times what is still free, so a single queue gets 480,000 rows (`isWithinShare`).
 * 2. Beyond its queue's share, a job that is under way may wait until there are 675,000 to 750,000 waits (`mayWait`).
 * 3. From 1,200,000 rows on, a queue beyond its share may add no steps (`mayPackMoreSteps`).
 *
 * The cap `waits` counts *records*: one for a job that has waited, and one for each of its waits, signals and finished
 * steps. A queue may have 4.8 of them for each job of JOBS_IN_MEMORY.
 */
import { quote, type Refusal, refuse } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { SHARE_OF_FREE } from '../memory-limits.ts'
import { withAncestors } from '../steps/links.ts'
import type { Queue, Queues } from '../types.ts'

/** The budget is this many rows for each job of the setting JOBS_IN_MEMORY (`accepted`). A row takes about 30 bytes. */
const ROWS_PER_JOB = 6
/** Even when the budget is used up, each queue with waits may have an equal share of this fraction of it. */
const RESERVE = 1 / 8
/** A job that has begun the maximum number of waits may exceed the budget and the reserve by this further fraction. */
const OVERDRAFT = 1 / 8

const budgetOf = ({ accepted }: Queues): number => ROWS_PER_JOB * accepted

export const rowsOf = ({ waits }: Queue): number => waits?.size ?? 0

/** What a single queue can have, apart from the overdraft. */
export const maxWaitRows = (allQueues: Queues): number =>
  Math.floor((budgetOf(allQueues) * SHARE_OF_FREE) / (SHARE_OF_FREE + 1))

/** Call this after an event has changed a queue's rows. A queue without any has no tables. */
export function recountWaits({ waiting }: Queues, queue: Queue): void {
  const { waits } = queue
  if (waits === undefined) return
  waiting.rows += waits.size - waits.counted
  waits.counted = waits.size
  if (waits.size > 0) return void waiting.queues.add(queue)
  waiting.queues.delete(queue)
  queue.waits = undefined
}

/** Whether further jobs of a queue may begin to wait. The largest queue is refused first, and leaves some capacity. */
export function isWithinShare(allQueues: Queues, queue: Queue): boolean {
  if (queue.waits === undefined) return true
  const budget = budgetOf(allQueues)
  const { rows, queues } = allQueues.waiting
  return rowsOf(queue) < Math.max(SHARE_OF_FREE * (budget - rows), (RESERVE * budget) / queues.size)
}

/**
 * Whether a job may begin further waits. Only jobs that finish free any memory, and each may need more on its way. So
 * the limit rises with each wait that a job has begun, and jobs that have filled the memory with their first waits can
 * still begin their second (invariant Q72 in README.md). Only waits count against these limits, because awaited signals
 * and packed steps could exceed them all. The waits of a job's ancestors count as its own progress.
 */
export function mayWait(allQueues: Queues, queue: Queue, n: number): boolean {
  if (isWithinShare(allQueues, queue)) return true
  const queueWaits = queue.waits!
  // A job that already has a signal is not new: such signals may be what fills the share, and only running the job
  // frees them. Nor is a step new, because its parent is under way.
  const isNew = !queueWaits.hasWaited(n) && queueWaits.signalsOf(n).length === 0 && !queue.steps.has(n)
  if (isNew) return false
  let begun = 0
  for (const job of withAncestors(allQueues, queue, n)) begun += job.queue.waits?.countWaits(job.n) ?? 0
  const progress = Math.log1p(begun) / Math.log1p(LIMITS.waits.ofJob)
  let count = 0
  for (const { waits } of allQueues.waiting.queues) count += waits!.waitCount
  return count < budgetOf(allQueues) * (1 + RESERVE + OVERDRAFT * progress)
}

/**
 * Whether a queue's jobs may add steps. The finished steps of a sleeping job become rows, which is never refused, so
 * new steps are refused while the rows are far beyond the budget.
 */
export const mayPackMoreSteps = (allQueues: Queues, queue: Queue): boolean =>
  allQueues.waiting.rows < 2 * budgetOf(allQueues) || isWithinShare(allQueues, queue)

export const TOO_MANY_WAITS = 'its jobs have too many waits and signals; signal or drop some, or raise JOBS_IN_MEMORY'

export const refuseForShare = (queue: string): Refusal =>
  refuse('full', `the servers have no memory for queue ${quote(queue)}: ${TOO_MANY_WAITS}`, 'too_many_waits')
