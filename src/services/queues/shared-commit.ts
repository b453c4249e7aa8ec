/**
 * Predicts whether a job will be available once the server's previous events are applied. A worker's `take` often
 * follows directly on an `enqueue` or a `finish` that is still being replicated. If that event will free a job, the
 * take becomes an event at once, and both share one commit.
 *
 * A take's jobs are chosen only when its event is applied. So a wrong prediction costs at most a useless event or a
 * short wait, and breaks no guarantee.
 */

import type { Data } from '../../protocol/envelope.ts'
import type { Occasion } from '../../protocol/service.ts'
import { PUBLICATIONS } from '../publication.ts'
import { jobUsingName } from './dedupe-names.ts'
import { isBehind } from './feed.ts'
import { hasJobOfKey, isKeyHeld } from './job-hooks.ts'
import { blocksDueJob, isWaiting } from './jobs.ts'
import { QUEUES_LOG } from './logs.ts'
import { keyOf } from './message.ts'
import { allowance } from './rate-limits.ts'
import type { Queue, QueueState } from './types.ts'

/**
 * Whether the queue would hand out a new job at once: no pause, backlog on disk, serial order or limit is in its way.
 */
export function handsOutAtOnce(queue: Queue, now: number): boolean {
  const { paused, serial } = queue.settings
  return !paused && !isBehind(queue) && !(serial && queue.jobs.size > 0) && allowance(queue, now) > 0
}

/** A take looks at no more events than this, so that its cost does not grow with the load. */
const MAX_SEARCHED_EVENTS = 64

/**
 * The unapplied event on which a take of this queue follows. A client sends the requests of one turn as a batch, so
 * events of other queues may have come after that one.
 */
export function lastEventFor({ name, channel }: Queue, { previous, ofStep = [] }: Occasion): Occasion['previous'] {
  for (let at = ofStep.length - 1; at >= Math.max(0, ofStep.length - MAX_SEARCHED_EVENTS); at--) {
    const { log, body } = ofStep[at]!
    if (log === PUBLICATIONS ? body.channel === channel.name : log === QUEUES_LOG && body.queue === name)
      return ofStep[at]
  }
  return previous
}

/** Whether a take will find a job after this event, which is not applied yet. */
export function freesJob(state: QueueState, event: Occasion['previous'], queue: Queue, now: number): boolean {
  if (event?.log === PUBLICATIONS) return addsJob(state, event.body, queue, now)
  const isFinish = event?.log === QUEUES_LOG && event.body.op === 'finish' && event.body.queue === queue.name
  return isFinish && unblocksJob((event.body.done ?? []) as { n: number }[], queue, now)
}

/** Whether a new message becomes a job of this queue that can be taken at once. */
function addsJob(state: QueueState, { channel, key, due = 0, dedupe, made }: Data, queue: Queue, now: number): boolean {
  if (channel !== queue.channel.name || (due as number) > now) return false
  // A message whose `dedupe` name is in use is a duplicate, and adds no job.
  if (typeof dedupe === 'string' && jobUsingName(state, channel, dedupe) !== 0) return false
  // A line whose `made` names this queue will probably take the job itself.
  if (made === queue.since || isKeyHeld(queue, keyOf(key))) return false
  // The job's key must let it run: by a free slot with the setting `per_key`, and otherwise by having no earlier job.
  return handsOutAtOnce(queue, now) && (queue.keySlots?.hasFree(keyOf(key)) ?? !hasJobOfKey(queue, keyOf(key)))
}

/**
 * Whether a job waits only for the jobs in `done`: because it has the same key, because of the setting `concurrency`,
 * or because the queue is *serial* and runs all its jobs in order.
 */
function unblocksJob(done: readonly { n: number }[], queue: Queue, now: number): boolean {
  const { settings, jobs, leased, ready } = queue
  if (done.length === 0 || settings.paused || allowance({ ...queue, leased: leased - done.length }, now) <= 0)
    return false
  if (!settings.serial)
    return ready.size > 0 || done.some(({ n }) => jobs.has(n) && blocksDueJob(queue, jobs.get(n)!, now))
  // In a serial queue, the done jobs are the first ones, so only the job after them can be next.
  let passed = 0
  for (const job of jobs.loaded.values())
    if (passed++ === done.length) return leased === done.length && isWaiting(job) && job.due <= now
  return false
}
