/** An open job, as a server has it. */
import type { Message } from './message.ts'

/** A take may get it. */
export const READY = 0
/** It waits for its due time. If it is parked, a signal or a step may make it due sooner (waits/README.md). */
export const TIMED = 1
/** It waits for other jobs of its key. */
export const BLOCKED = 2
export const LEASED = 3
export const DEAD = 4
/** It is done or dropped, and its queue has forgotten it. */
export const CLOSED = 8
/** It is open, but in none of its queue's containers. No job of a queue is in this state between two events. */
export const DETACHED = 9

/** transitions.ts says which may follow which. State files have the numbers below 8, so those never change. */
export type JobState =
  | typeof READY
  | typeof TIMED
  | typeof BLOCKED
  | typeof LEASED
  | typeof DEAD
  | typeof CLOSED
  | typeof DETACHED

/** The value of `failedAt` if a job's last lease ran out. */
export const EXPIRED = -1

/** The deadline of a wait without a time-out. It is the last second of the year 9999, so a job may be due then. */
export const NEVER = 253_402_300_799_000

/** From level 17 on, the `due` of a dead job is the time of its death. */
export type Job = Message & {
  priority: number
  /** Only transitions.ts changes it. */
  readonly state: JobState
  /** How often it was handed out. */
  attempt: number
  /** The lease that may finish it, or 0. An expired lease may, until the job is taken again. */
  lease: number
  /** The position of the line with its last error, or EXPIRED, or 0. */
  failedAt: number
  /** The position of the last line that names it, or 0. */
  lastLine: number
  /** The open jobs of its key before and after it. */
  before: Job | null
  after: Job | null
  /** Its rank among the ready jobs of a queue with `per_key`; otherwise 0. */
  readyOrder: number
  heapIndex: number
}
