/**
 * The sleeps and signals of jobs are rows in tables, and all queues have one budget of memory for those rows. This file
 * divides that budget, and says which new waits and signals a server refuses, so that no queue uses up what the others
 * need. Each server decides this for the requests that it gets, so no event depends on these limits.
 */
import { quote, type Refusal, refuse } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { SHARE_OF_FREE } from '../room.ts'
import type { Queue, Queues } from '../types.ts'
import { withAncestors } from '../workflows/links.ts'

/** For each job of JOBS_IN_MEMORY. A row takes about 30 bytes. */
const ROWS_PER_JOB = 6
/** However full the budget is, the queues share this part of it again. */
const RESERVE = 1 / 8
/** A job with the most waits may exceed the budget by this part. */
const OVERDRAFT = 1 / 8

const budgetOf = ({ accepted }: Queues): number => ROWS_PER_JOB * accepted

export const rowsOf = ({ waits }: Queue): number => waits?.size ?? 0

/** What a single queue can have, apart from the overdraft. */
export const maxWaitRows = (all: Queues): number => Math.floor((budgetOf(all) * SHARE_OF_FREE) / (SHARE_OF_FREE + 1))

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
export function isWithinShare(all: Queues, queue: Queue): boolean {
  if (queue.waits === undefined) return true
  const budget = budgetOf(all)
  const { rows, queues } = all.waiting
  return rowsOf(queue) < Math.max(SHARE_OF_FREE * (budget - rows), (RESERVE * budget) / queues.size)
}

/**
 * Q72: only jobs that finish free any memory, and each may need more on its way. So the limit rises with each wait that
 * a job has, and the jobs that fill the budget up to one limit are then below the next. Only waits count for these
 * limits, because awaited signals and shelved steps could pass them all. A step has come as far as its ancestors.
 */
export function mayWait(all: Queues, queue: Queue, n: number): boolean {
  if (isWithinShare(all, queue)) return true
  const own = queue.waits!
  // Early signals may have filled the share, and go only when their jobs have run.
  const isNew = !own.hasWaited(n) && own.signalsOf(n).length === 0 && !queue.steps.has(n)
  if (isNew) return false
  let begun = 0
  for (const job of withAncestors(all, queue, n)) begun += job.queue.waits?.countWaits(job.n) ?? 0
  const progress = Math.log1p(begun) / Math.log1p(LIMITS.waits.ofJob)
  let count = 0
  for (const { waits } of all.waiting.queues) count += waits!.waitCount
  return count < budgetOf(all) * (1 + RESERVE + OVERDRAFT * progress)
}

/** Nothing refuses to park a job. So a queue gets no links while its shelved steps are far beyond the budget. */
export const mayShelveMore = (all: Queues, queue: Queue): boolean =>
  all.waiting.rows < 2 * budgetOf(all) || isWithinShare(all, queue)

export const TOO_MANY_WAITS = 'its jobs have too many waits and signals; signal or drop some, or raise JOBS_IN_MEMORY'

export const refuseForShare = (queue: string): Refusal =>
  refuse('full', `the servers have no memory for queue ${quote(queue)}: ${TOO_MANY_WAITS}`, 'too_many_waits')
