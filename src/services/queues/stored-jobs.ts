/**
 * The part of the state file that has the jobs in memory: one row of 64-bit floats for each job, queue by queue. A row
 * has the ten fixed fields of protocol/job-fields.ts. Later fields, the *extensions*, follow only as far as any job
 * uses them, so a state without them keeps its stored bytes. Packed jobs are not in this part.
 */
import { EXTENSIONS, JOB_FIELD_NAMES } from '../../protocol/job-fields.ts'
import { addJob } from './jobs.ts'
import type { Message } from './message.ts'
import { transition } from './transitions.ts'
import { type JobState, type Queue, type Queues, READY } from './types.ts'

const FIXED_COLUMNS = JOB_FIELD_NAMES.length - EXTENSIONS.length

/** A job's state and priority share one column, which has the state plus the priority times this number. */
const STORED_STATES = 8

/** How many extensions a row needs: all up to the last one that is not 0 in some job. */
export function countExtensionColumns(queues: Queues['byName']): number {
  const lastUsed = EXTENSIONS.findLastIndex((field) =>
    [...queues.values()].some(({ jobs }) => jobs.inMemory().some((job) => job[field] !== 0)),
  )
  return lastUsed + 1
}

export function encodeJobs({ byName, entries }: Queues): Float64Array {
  const extensionColumns = countExtensionColumns(byName)
  const numbers = new Float64Array(entries * (FIXED_COLUMNS + extensionColumns))
  let at = 0
  for (const { jobs } of byName.values())
    for (const job of jobs.inMemory()) {
      // The server does nothing else meanwhile, and a loop over the fields' names would take several times as long.
      numbers[at++] = job.n
      numbers[at++] = job.bytes
      numbers[at++] = job.time
      numbers[at++] = job.key
      numbers[at++] = job.due
      numbers[at++] = job.state + STORED_STATES * job.priority
      numbers[at++] = job.attempt
      numbers[at++] = job.lease
      numbers[at++] = job.failedAt
      numbers[at++] = job.lastLine
      for (let column = 0; column < extensionColumns; column++) numbers[at++] = job[EXTENSIONS[column]!]
    }
  return numbers
}

/**
 * Reads one row, and adds its job to the queue.
 * @param next gives the next number of the file
 * @param readyOrders with `per_key`: the `readyOrder` of each ready job that is still to be read, the next one last
 */
export function restoreJob(
  queues: Queues,
  queue: Queue,
  next: () => number,
  extensionColumns: number,
  readyOrders: number[],
): void {
  const message: Message = { n: next(), bytes: next(), time: next(), key: next(), due: next() }
  const stateAndPriority = next()
  message.priority = Math.floor(stateAndPriority / STORED_STATES)
  const state = (stateAndPriority - STORED_STATES * message.priority) as JobState
  const job = addJob(queues, queue, message)
  job.attempt = next()
  job.lease = next()
  job.failedAt = next()
  job.lastLine = next()
  for (let column = 0; column < extensionColumns; column++) job[EXTENSIONS[column]!] = next()
  // `transition` gives a ready job the `readyOrder` after `lastReadyOrder`, so this makes it get its stored one.
  if (queue.keySlots !== undefined && state === READY) queue.keySlots.lastReadyOrder = readyOrders.pop()! - 1
  transition(queue, job, state)
}
