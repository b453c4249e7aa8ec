/**
 * A worker *postpones* a job when it releases the job for a later time, without using up an attempt (invariant Q75 in
 * ../README.md). The stored event with the worker's report (`finish`) lists the job in `released` too, so all code that
 * handles releases applies.
 *
 * With `whole_key`, the postponement also *holds* the job's key: no take gets any job of that key until the hold ends
 * (Q76). Outside a serial queue, no job of a held key is ready, and none that is packed (stored as a compact row) is
 * woken. So a hold needs to change only the key's jobs in memory, and takes never have to skip over held jobs.
 */
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { isCount } from '../../../protocol/replica.ts'
import { omissible, whole } from '../../schema.ts'
import { flag, jobField, listOf, mapOf } from '../fields.ts'
import { isWaiting, letWait, resumeKey } from '../jobs.ts'
import type { MemoryState } from '../memory-limits.ts'
import { repack } from '../packing/policy.ts'
import { type Job, type Queue, READY, TIMED } from '../types.ts'
import { isKeyHeld, KeyHolds } from './held-keys.ts'
import { inMemoryOfKey } from './order.ts'

export const postponedField = omissible(
  listOf(
    mapOf({
      n: jobField,
      delay_ms: whole(0, LIMITS.delayMs, 'how long no worker gets the job, ms'),
      whole_key: flag('whether no worker gets any job of its key for that time'),
    }),
    'the jobs to release for later, without using up an attempt',
  ),
)

/** The entries of a line's `postponed`, by their jobs. */
export const postponementsIn = ({ postponed }: Data): Map<unknown, Data> | undefined =>
  Array.isArray(postponed) ? new Map(postponed.filter(isMap).map((entry) => [entry.n, entry])) : undefined

/** For a job that has just been released. */
export function postpone(queue: Queue, job: Job, { delay_ms: delay, whole_key: isWholeKey }: Data, now: number): void {
  if (!isCount(delay) || delay === 0 || !isWaiting(job)) return
  if (isWholeKey === true && job.key !== 0) holdKey(queue, job.key, now + delay, now)
  letWait(queue, job, now + delay, now)
}

function holdKey(queue: Queue, key: number, until: number, now: number): void {
  const wasHeld = isKeyHeld(queue, key)
  queue.keyHolds ??= new KeyHolds()
  queue.keyHolds.add({ key, until })
  if (!wasHeld) blockDueJobs(queue, key, now)
}

/** Makes the due jobs of a held key BLOCKED. A serial queue needs none of this, because its takes check the hold. */
function blockDueJobs(queue: Queue, key: number, now: number): void {
  if (queue.settings.serial) return
  for (const job of inMemoryOfKey(queue, key)) {
    const isDue = job.state === READY || (job.state === TIMED && job.due <= now)
    if (isDue) letWait(queue, job, job.due, now)
  }
}

/** Does nothing unless the key is held. */
export function endKeyHold(queue: Queue, key: number, now: number): void {
  if (!isKeyHeld(queue, key)) return
  // The postponed jobs that have come due must first join the blocked ones, or younger jobs would overtake them.
  blockDueJobs(queue, key, now)
  queue.keyHolds!.delete(key)
  if (queue.keyHolds!.size === 0) queue.keyHolds = undefined
  resumeKey(queue, key, now)
}

/** Call this before a take chooses its jobs. If very many holds are over, the next takes end the rest. */
export function endExpiredKeyHolds(state: MemoryState, queue: Queue, now: number): void {
  for (let left = state.queues.sizes.load; left > 0; left--) {
    const hold = queue.keyHolds?.first
    if (hold === undefined || hold.until > now) break
    endKeyHold(queue, hold.key, now)
  }
  repack(state, queue, now)
}
