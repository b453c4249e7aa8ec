/**
 * Lets a `take` share the commit of the event before it, which is not ordered yet. This only decides whether the take
 * becomes an event now. Its jobs are chosen when it is applied, so a mistake here costs a line, and breaks no promise.
 */

import type { Data } from '../../protocol/envelope.ts'
import type { Occasion } from '../../protocol/service.ts'
import { PUBLICATIONS } from '../publication.ts'
import { isBehind } from './feed.ts'
import { hasJobOfKey, isKeyHeld } from './job-hooks.ts'
import { blocksDueJob, isWaiting } from './jobs.ts'
import { QUEUES_LOG } from './logs.ts'
import { keyOf } from './message.ts'
import { allowance } from './pace.ts'
import type { Queue } from './types.ts'

/** Whether the queue would hand out a new job at once. */
export function isOpen(queue: Queue, now: number): boolean {
  const { paused, serial } = queue.settings
  return !paused && !isBehind(queue) && !(serial && queue.jobs.size > 0) && allowance(queue, now) > 0
}

/** Whether a job of the queue will be free after an event. */
export function freesJob(event: Occasion['previous'], queue: Queue, now: number): boolean {
  if (event?.log === PUBLICATIONS) return addsJob(event.body, queue, now)
  const isFinish = event?.log === QUEUES_LOG && event.body.op === 'finish' && event.body.queue === queue.name
  return isFinish && makesWay((event.body.done ?? []) as { n: number }[], queue, now)
}

function addsJob({ channel, key, due = 0, dedupe }: Data, queue: Queue, now: number): boolean {
  // A job of a list is an event even if its `dedupe` is in use.
  if (channel !== queue.channel.name || (due as number) > now || dedupe !== undefined) return false
  if (isKeyHeld(queue, keyOf(key))) return false
  return isOpen(queue, now) && (queue.keySlots?.hasFree(keyOf(key)) ?? !hasJobOfKey(queue, keyOf(key)))
}

/** Whether a job waits only for those that are done, because of its key, a serial queue or the concurrency. */
function makesWay(done: readonly { n: number }[], queue: Queue, now: number): boolean {
  const { settings, jobs, leased, ready } = queue
  if (done.length === 0 || settings.paused || allowance({ ...queue, leased: leased - done.length }, now) <= 0)
    return false
  if (!settings.serial)
    return ready.size > 0 || done.some(({ n }) => jobs.has(n) && blocksDueJob(queue, jobs.get(n)!, now))
  let passed = 0
  for (const job of jobs.loaded.values())
    if (passed++ === done.length) return leased === done.length && isWaiting(job) && job.due <= now
  return false
}
