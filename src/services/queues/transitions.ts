/**
 * The state machine of a job. Only this file changes a job's state, and with it the heaps and counts of its queue. A
 * job is READY for a worker, TIMED until it is due, BLOCKED behind jobs with the same key, LEASED to a worker, DEAD
 * after its last failure, or CLOSED once it is done or dropped. It is DETACHED for a moment between two states. A new
 * state needs a row in NEXT_STATES, and a case in `leave` and in `enter`.
 *
 * With the setting `per_key`, each key has that many *slots* for ready or leased jobs, which this file also hands on. A
 * job's `key` is a hash, or 0 for none. `lease.held` counts the jobs that a lease still has. No event can make an
 * assertion here fail, not even that of a faulty server, because its `apply` refuses such an event first.
 */

import { inMemoryOfKey, isKeyHeld, updateLinks, wakeKey } from './job-hooks.ts'
import type { KeySlots } from './keys/slots.ts'
import { isUrgent } from './message.ts'
import { isPacked } from './packing/packed-jobs.ts'
import {
  BLOCKED,
  CLOSED,
  DEAD,
  DETACHED,
  type Job,
  type JobState,
  LEASED,
  type Lease,
  type Queue,
  READY,
  TIMED,
} from './types.ts'

const STATES_BY_NAME = { READY, TIMED, BLOCKED, LEASED, DEAD, CLOSED, DETACHED }

/** A set of states as a bit mask. */
const anyOf = (...states: JobState[]): number => states.reduce<number>((bits, state) => bits | (1 << state), 0)

/**
 * Any open job may be dropped, which closes it, or retried. A job that is to wait anew is DETACHED first. A job whose
 * lease has expired may still get its worker's failure, and so become DEAD from any open state.
 */
const NEXT_STATES: Record<JobState, number> = {
  // Only a job from a state file is LEASED or DEAD at once.
  [DETACHED]: anyOf(READY, TIMED, BLOCKED, LEASED, DEAD, DETACHED),
  // It is TIMED again if a clock that was ahead has made it ready, and BLOCKED if it loses its key's slot.
  [READY]: anyOf(LEASED, TIMED, BLOCKED, DEAD, CLOSED, DETACHED),
  // A take from a serial queue, or one with `tried` or `by_due`, leases a due job wherever it waits.
  [TIMED]: anyOf(READY, BLOCKED, LEASED, DEAD, CLOSED, DETACHED),
  [BLOCKED]: anyOf(READY, LEASED, DEAD, CLOSED, DETACHED),
  [LEASED]: anyOf(DEAD, CLOSED, DETACHED),
  [DEAD]: anyOf(DEAD, CLOSED, DETACHED),
  [CLOSED]: anyOf(),
}

/** `Job.state` is read-only everywhere else. */
function setState(job: { state: JobState }, state: JobState): void {
  job.state = state
}

const nameOf = (state: JobState): string =>
  Object.entries(STATES_BY_NAME).find(([, value]) => value === state)?.[0] ?? `${state}`

function throwBrokenInvariant({ name }: Queue, { n, state }: Job, problem: string): never {
  throw new Error(`job ${n} of queue ${JSON.stringify(name)} is ${nameOf(state)}, and ${problem}`)
}

/** Changes one job, and no other. To become LEASED, it must have the number of its lease. */
export function transition(queue: Queue, job: Job, to: JobState): void {
  const isAllowed = (NEXT_STATES[job.state] & (1 << to)) !== 0
  if (!isAllowed) throwBrokenInvariant(queue, job, `cannot become ${nameOf(to)}`)
  if (isPacked(job)) throwBrokenInvariant(queue, job, 'is moved while it is packed')
  // A parent job that awaits this job must learn when it dies, and when it stops being dead.
  if (job.state === DEAD || to === DEAD) updateLinks(queue, job, to)
  leave(queue, job)
  setState(job, to)
  enter(queue, job)
}

/** A transition, after which the free slots of the job's key go to the jobs that wait for them. */
export function move(queue: Queue, job: Job, to: JobState): void {
  transition(queue, job, to)
  const { keySlots } = queue
  if (job.key === 0 || keySlots === undefined) return
  // If this job is next for a slot and none is free, it may displace a ready job of a lower priority.
  if (job.priority > 0 && keySlots.nextOf(job.key) === job && !keySlots.hasFree(job.key)) freeSlotFor(queue, job)
  passKeySlots(queue, keySlots, job.key)
}

/**
 * Takes the slot of the key's ready job with the lowest priority, if that is lower than this job's (invariant Q80 in
 * README.md).
 */
function freeSlotFor(queue: Queue, job: Job): void {
  let lowest = job
  for (const other of inMemoryOfKey(queue, job.key))
    if (other.state === READY && other.priority < lowest.priority) lowest = other
  if (lowest !== job) transition(queue, lowest, BLOCKED)
}

/**
 * Idle jobs may be *packed* into rows of numbers, and reading a row gives a copy. This makes such a copy the job
 * itself. A dead one stays DEAD, because `queue.dead` counts packed jobs too.
 */
export function adoptCopy(job: Job): Job {
  job.heapIndex = 0
  if (job.state !== DEAD) setState(job, DETACHED)
  return job
}

/** With `per_key`, a ready or leased job has one of its key's slots, and a blocked one waits for one (Q47). */
export const needsKeySlot = ({ key, state }: Job): boolean =>
  key !== 0 && (state === READY || state === BLOCKED || state === LEASED)

/** Whether a packed job of the same key has a better claim to the next slot. */
function isBehindPacked({ jobs }: Queue, { key, n, priority }: Job): boolean {
  const packed = jobs.packed?.nextForSlot(key)
  return packed !== undefined && (packed.priority - priority || n - packed.n) > 0
}

/**
 * Gives a key's free slots to its blocked jobs, by priority and then by age. A slot stays free while the job that is
 * next is packed, or while a postponed job holds the key.
 */
export function passKeySlots(queue: Queue, keySlots: KeySlots<Job>, key: number): void {
  if (isKeyHeld(queue, key)) return
  while (keySlots.hasFree(key)) {
    const next = keySlots.nextOf(key)
    // `wakeKey` marks the key's next packed job, if it has one, for unpacking. That job then claims the slot.
    if (next === undefined || isBehindPacked(queue, next)) return wakeKey(queue, key)
    transition(queue, next, READY)
  }
}

function leave(queue: Queue, job: Job): void {
  const { keySlots } = queue
  if (keySlots !== undefined && needsKeySlot(job)) keySlots.remove(job, job.state !== BLOCKED)
  switch (job.state) {
    case READY:
      queue.ready.remove(job)
      break
    case TIMED:
      queue.timers.remove(job)
      if (isUrgent(job)) queue.urgentTimers--
      break
    case LEASED:
      leaveLease(queue, leaseOf(queue, job))
      break
    case DEAD:
      queue.dead--
      // An AMQP queue lists the dead jobs that have exhausted their deliveries.
      queue.lineup?.exhausted.delete(job.n)
  }
}

function enter(queue: Queue, job: Job): void {
  const { keySlots } = queue
  if (keySlots !== undefined) {
    job.readyOrder = job.state === READY ? ++keySlots.lastReadyOrder : 0
    if (needsKeySlot(job)) keySlots.add(job, job.state !== BLOCKED)
  }
  switch (job.state) {
    case READY:
      queue.ready.add(job)
      break
    case TIMED:
      queue.timers.add(job)
      if (isUrgent(job)) queue.urgentTimers++
      break
    case LEASED:
      enterLease(queue, leaseOf(queue, job), job)
      break
    case DEAD:
      queue.dead++
  }
}

/** The lease of a LEASED job. A lease exists for as long as it has a job. */
export const leaseOf = (queue: Queue, job: Job): Lease =>
  queue.leases.get(job.lease) ?? throwBrokenInvariant(queue, job, `its lease ${job.lease} does not exist`)

function enterLease(queue: Queue, lease: Lease, job: Job): void {
  lease.jobs.push(job)
  lease.held++
  queue.leased++
}

function leaveLease(queue: Queue, lease: Lease): void {
  queue.leased--
  if (--lease.held > 0) return
  queue.leases.delete(lease.n)
  queue.deadlines.remove(lease)
}
