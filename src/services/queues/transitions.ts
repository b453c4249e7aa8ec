/**
 * The state machine of a job. Only this file changes a job's state, and with it the containers and counts of its queue.
 * A new state needs a row in NEXT_STATES, and a case in `leave` and in `enter`.
 *
 * No event can make an assertion fail, not even that of a faulty server: its `apply` refuses such an event first.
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

const NAMES = { READY, TIMED, BLOCKED, LEASED, DEAD, CLOSED, DETACHED }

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

function setState(job: { state: JobState }, state: JobState): void {
  job.state = state
}

const nameOf = (state: JobState): string => Object.entries(NAMES).find(([, one]) => one === state)?.[0] ?? `${state}`

function broken({ name }: Queue, { n, state }: Job, what: string): never {
  throw new Error(`job ${n} of queue ${JSON.stringify(name)} is ${nameOf(state)}, and ${what}`)
}

/** Changes one job, and no other. To become LEASED, it must have the number of its lease. */
export function transition(queue: Queue, job: Job, to: JobState): void {
  const isAllowed = (NEXT_STATES[job.state] & (1 << to)) !== 0
  if (!isAllowed) broken(queue, job, `cannot become ${nameOf(to)}`)
  if (isPacked(job)) broken(queue, job, 'is moved while it is packed')
  if (job.state === DEAD || to === DEAD) updateLinks(queue, job, to === DEAD)
  leave(queue, job)
  setState(job, to)
  enter(queue, job)
}

/** A transition, after which the free slots of the job's key go to the jobs that wait for them. */
export function move(queue: Queue, job: Job, to: JobState): void {
  transition(queue, job, to)
  const { keySlots } = queue
  if (job.key === 0 || keySlots === undefined) return
  if (job.priority > 0 && keySlots.nextOf(job.key) === job && !keySlots.hasFree(job.key)) freeSlotFor(queue, job)
  passKeySlots(queue, keySlots, job.key)
}

/** Q80: a ready job gives up its slot to a job of its key with a higher priority. */
function freeSlotFor(queue: Queue, job: Job): void {
  let lowest = job
  for (const other of inMemoryOfKey(queue, job.key))
    if (other.state === READY && other.priority < lowest.priority) lowest = other
  if (lowest !== job) transition(queue, lowest, BLOCKED)
}

/** Makes the copy of a packed job the job itself. A dead one stays dead, as `queue.dead` counts packed jobs too. */
export function adoptCopy(job: Job): Job {
  job.heapIndex = 0
  if (job.state !== DEAD) setState(job, DETACHED)
  return job
}

/** Q47: with `per_key`, a ready or leased job has one of its key's slots, and a blocked one waits for one. */
export const needsKeySlot = ({ key, state }: Job): boolean =>
  key !== 0 && (state === READY || state === BLOCKED || state === LEASED)

function isBehindPacked({ jobs }: Queue, { key, n, priority }: Job): boolean {
  const packed = jobs.packed?.nextForSlot(key)
  return packed !== undefined && (packed.priority - priority || n - packed.n) > 0
}

/** Slots go by priority, and then by age. A slot stays free while its job is packed, or its key is held. */
export function passKeySlots(queue: Queue, keySlots: KeySlots<Job>, key: number): void {
  if (isKeyHeld(queue, key)) return
  while (keySlots.hasFree(key)) {
    const next = keySlots.nextOf(key)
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

/** For a LEASED job. A lease exists for as long as it holds a job. */
export const leaseOf = (queue: Queue, job: Job): Lease =>
  queue.leases.get(job.lease) ?? broken(queue, job, `its lease ${job.lease} does not exist`)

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
