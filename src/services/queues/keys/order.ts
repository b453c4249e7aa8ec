/**
 * The order of the open jobs that share a key. Those in memory form a doubly linked list, by their numbers, whose last
 * job is in `queue.lastOfKey`. Packed jobs are in no list, but may lie between the linked ones, so most functions here
 * ask both. A key is a hash, and 0 means that the job has none.
 *
 * The order matters because a key's jobs normally run one at a time, oldest first, and the later ones are BLOCKED.
 * NO_JOB is infinity, and so comes after every job number.
 */

import { NO_JOB } from '../packing/packed-jobs.ts'
import { BLOCKED, type Job, type Queue } from '../types.ts'
import { isKeyHeld } from './held-keys.ts'

function linkedBefore({ lastOfKey }: Queue, key: number, n: number): Job | null {
  let job = lastOfKey.get(key) ?? null
  while (job !== null && job.n >= n) job = job.before
  return job
}

export function linkToKey({ lastOfKey }: Queue, job: Job): void {
  if (job.key === 0) return
  job.before = lastOfKey.get(job.key) ?? null
  for (; job.before !== null && job.before.n > job.n; job.before = job.before.before) job.after = job.before
  if (job.before !== null) job.before.after = job
  if (job.after !== null) job.after.before = job
  else lastOfKey.set(job.key, job)
}

export function unlinkFromKey({ lastOfKey }: Queue, job: Job): void {
  const { before, after, key } = job
  if (key === 0) return
  job.before = null
  job.after = null
  if (before !== null) before.after = after
  if (after !== null) after.before = before
  else if (before !== null) lastOfKey.set(key, before)
  else lastOfKey.delete(key)
}

/** Newest first. */
export function inMemoryOfKey({ lastOfKey }: Queue, key: number): Job[] {
  const jobs: Job[] = []
  for (let job = lastOfKey.get(key) ?? null; job !== null; job = job.before) jobs.push(job)
  return jobs
}

const firstPacked = ({ jobs }: Queue, key: number): number => (key !== 0 && jobs.packed?.firstOfKey(key)) || NO_JOB

export const firstPackedBlocked = ({ jobs }: Queue, key: number): number =>
  (key !== 0 && jobs.packed?.firstOfKey(key, [BLOCKED])) || NO_JOB

export const hasJobOfKey = (queue: Queue, key: number): boolean =>
  queue.lastOfKey.has(key) || firstPacked(queue, key) < NO_JOB

/** Whether an earlier job of its key is open. The job must be in memory. */
export const isBehindKey = (queue: Queue, { before, key, n }: Job): boolean =>
  before !== null || firstPacked(queue, key) < n

export function firstOfKey(queue: Queue, key: number): Job | undefined {
  let job = queue.lastOfKey.get(key)
  while (job?.before) job = job.before
  return queue.jobs.get(Math.min(job?.n ?? NO_JOB, firstPacked(queue, key)))
}

export function previousOfKey(queue: Queue, { before, key, n }: Job): Job | undefined {
  const { jobs } = queue
  if (jobs.packed === undefined || key === 0) return before ?? undefined
  return jobs.get(Math.max((before ?? linkedBefore(queue, key, n))?.n ?? 0, jobs.packed.previousOfKey(key, n)))
}

/**
 * Marks the key's next packed job for unpacking if that job could run now, because it would otherwise stay blocked
 * (invariant Q56 in ../README.md). Call this whenever that job may have become free.
 */
export function wakeKey(queue: Queue, key: number): void {
  const { keySlots, jobs } = queue
  // With the setting `per_key` (`keySlots`), a job can run if its key has a free slot; otherwise only if it is the
  // key's first. No job can run while its key is *held*, which means postponed by a worker.
  const n = keySlots?.hasFree(key) === false ? NO_JOB : firstPackedBlocked(queue, key)
  if (n === NO_JOB || isKeyHeld(queue, key)) return
  if (keySlots !== undefined) return jobs.packed!.wake(jobs.packed!.nextForSlot(key)!)
  const isFirst = firstPacked(queue, key) === n && linkedBefore(queue, key, n) === null
  if (isFirst) jobs.packed!.wake(jobs.packed!.get(n)!)
}
