/**
 * An open job as a server keeps it in memory, and the states in which it can be. Its stored fields are declared in
 * protocol/job-fields.ts. Only the two functions at the end of this file create such an object, so all jobs have one
 * shape in V8.
 */
import { JOB_FIELD_NAMES, type JobField } from '../../protocol/job-fields.ts'
import type { Message } from './message.ts'

/** A worker may take it now. */
export const READY = 0
/** It waits for its due time. If it is parked, a signal or a step may make it due sooner (waits/README.md). */
export const TIMED = 1
/** It waits for other jobs of its key. */
export const BLOCKED = 2
/** A worker has taken it, and may run it until its lease expires. */
export const LEASED = 3
/** It stays until somebody retries or drops it. */
export const DEAD = 4
/** It is done or dropped, and its queue has forgotten it. */
export const CLOSED = 8
/** It is open, but in none of its queue's containers. No job of a queue is in this state between two events. */
export const DETACHED = 9

/** transitions.ts says which may follow which. State files have the numbers below 8, so those never change. */
export type JobState =
  typeof READY | typeof TIMED | typeof BLOCKED | typeof LEASED | typeof DEAD | typeof CLOSED | typeof DETACHED

/** The value of `failedAt` if a job's last lease ran out. */
export const EXPIRED = -1

/** To save memory, an idle job may be *packed* into a row of numbers. A copy of such a row has this `heapIndex`. */
export const PACKED_COPY = -1

export type Job = Record<JobField, number> & {
  /** Only transitions.ts changes it. */
  readonly state: JobState
  /** The open jobs of its key before and after it. */
  before: Job | null
  after: Job | null
  /** Its rank among the ready jobs of a queue with `per_key`; otherwise 0. */
  readyOrder: number
  heapIndex: number
}

/** Where each field is in the row of a packed job. */
export const COLUMNS = Object.fromEntries(JOB_FIELD_NAMES.map((field, at) => [field, at])) as Record<JobField, number>

/** A new job, which is in none of its queue's containers yet. */
export function jobOfMessage(message: Message): Job {
  return {
    n: message.n,
    bytes: message.bytes,
    time: message.time,
    key: message.key,
    due: message.due,
    priority: message.priority ?? 0,
    state: DETACHED,
    attempt: 0,
    lease: 0,
    failedAt: 0,
    lastLine: 0,
    before: null,
    after: null,
    readyOrder: 0,
    heapIndex: 0,
  }
}

/** A copy of a packed job. Its row ends before any extensions that are 0 in the whole table. */
export function jobOfPackedRow(row: readonly number[], state: JobState): Job {
  return {
    n: valueAt(row, COLUMNS.n),
    bytes: valueAt(row, COLUMNS.bytes),
    time: valueAt(row, COLUMNS.time),
    key: valueAt(row, COLUMNS.key),
    due: valueAt(row, COLUMNS.due),
    priority: valueAt(row, COLUMNS.priority),
    state,
    attempt: valueAt(row, COLUMNS.attempt),
    lease: valueAt(row, COLUMNS.lease),
    failedAt: valueAt(row, COLUMNS.failedAt),
    lastLine: valueAt(row, COLUMNS.lastLine),
    before: null,
    after: null,
    readyOrder: 0,
    heapIndex: PACKED_COPY,
  }
}

/** Gives a small integer as such. If one job had it as a float, V8 would spend 16 more bytes on it in every job. */
function valueAt(row: readonly number[], column: number): number {
  const value = row[column] ?? 0
  return (value | 0) === value ? value | 0 : value
}
