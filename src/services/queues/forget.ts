/**
 * What the erasure of a message or of a channel does to the queues: it drops the message's jobs, or deletes the
 * channel's queues. An *erasure* removes data on request. Optional features, such as schedules, then erase their own
 * state (`forgetInQueues` in index.ts). The state does not know which user has added a job, so the servers find the
 * jobs of an erased user in their files instead (erased.ts).
 *
 * During that search, `queue.finish` may answer `unavailable` for a lease from before the erasure. Erased jobs deep in
 * a backlog count as `waiting` until the queue reaches them.
 */

import { forgetDedupes } from './dedupe-names.ts'
import { recount, refill } from './feed.ts'
import { closeJob } from './jobs.ts'
import { applyDelete } from './manage.ts'
import type { Message } from './message.ts'
import type { Channel, Job, Queue, QueueState } from './types.ts'

/** Drops the job with the number `n` from every queue that has it. */
export function forgetMessage(state: QueueState, n: number, now: number): void {
  const jobsIn = ({ jobs }: Queue): Job[] => (jobs.has(n) ? [jobs.get(n)!] : [])
  for (const channel of state.queues.channels.values())
    dropErased(state, channel, (message) => message.n === n, jobsIn, now)
}

/** Call this while the state still has the channel's name. */
export function forgetChannel(state: QueueState, name: string): void {
  const { queues: all, channels } = state
  const queues = [...(all.channels.get(name)?.queues ?? [])]
  if (queues.length > 0 || channels.has(name)) forgetDedupes(state, name)
  for (const queue of queues) applyDelete(queue, all)
}

/** Removes erased messages from those that a channel buffers for its queues, and drops the jobs that `jobsIn` finds. */
export function dropErased(
  state: QueueState,
  channel: Channel,
  isErased: (message: Message) => boolean,
  jobsIn: (queue: Queue) => Job[],
  now: number,
): void {
  const tail = channel.tail.slice(channel.skip)
  const isInTail = tail.some(isErased)
  if (isInTail) Object.assign(channel, { tail: tail.filter((message) => !isErased(message)), skip: 0 })
  for (const queue of channel.queues) {
    const jobs = jobsIn(queue)
    if (!isInTail && jobs.length === 0) continue
    for (const job of jobs) closeJob(state.queues, queue, job, now)
    queue.dropped += jobs.length
    recount(queue)
    refill(state, queue, now)
  }
}
