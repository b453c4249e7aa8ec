/** What an erasure does to the queues. The state does not know a job's user; for those jobs, see erased.ts. */

import { hashOf } from '../../protocol/hash.ts'
import { recount, refill } from './feed.ts'
import { closeJob } from './jobs.ts'
import { inMemoryOfKey } from './keys/order.ts'
import { applyDelete } from './manage.ts'
import type { Message } from './message.ts'
import { forgetDedupes } from './names.ts'
import { endKeyHold } from './postpone.ts'
import { forgetSchedules } from './schedules/state.ts'
import { changeSettings, mergeSettings } from './settings.ts'
import { type Channel, DEAD, type Job, type Queue, type QueueState, type Queues, type Step } from './types.ts'
import { changeShelved, findShelved } from './waits/shelving.ts'
import { forgetStepsIn, noteClosed, setState } from './workflows/links.ts'

export function forgetMessage(state: QueueState, n: number, now: number): void {
  const jobsIn = ({ jobs }: Queue): Job[] => (jobs.has(n) ? [jobs.get(n)!] : [])
  for (const channel of state.queues.channels.values())
    remove(state, channel, (message) => message.n === n, jobsIn, now)
  const eraseResult = (step: Step | undefined): void => {
    if (step?.n === n && step.state === 'done') setState(step, 'erased')
  }
  const shelved = findShelved(state.queues, n)
  if (shelved === undefined) eraseResult(state.queues.workflows.steps.get(n))
  else changeShelved(state.queues, shelved.own, shelved.parent, eraseResult)
}

export function forgetKey(state: QueueState, name: string, key: string, now: number): void {
  const channel = state.queues.channels.get(name)
  const hash = hashOf(key)
  const jobsIn = (queue: Queue): Job[] => inMemoryOfKey(queue, hash)
  forgetSchedules(state.queues.schedules, name, key)
  if (channel === undefined) return
  const changed = channel.queues.filter((queue) => dropPackedOfKey(state.queues, queue, hash))
  remove(state, channel, (message) => message.key === hash, jobsIn, now)
  for (const queue of channel.queues) endKeyHold(queue, hash, now)
  for (const queue of changed) refill(state, queue, now)
}

/** @returns whether there were any */
function dropPackedOfKey(all: Queues, queue: Queue, key: number): boolean {
  const { packed } = queue.jobs
  const { dropped } = queue
  if (packed === undefined) return false
  queue.dead -= packed.countOfKey(key, DEAD)
  for (const numbers of packed.deleteKey(key)) {
    all.packed -= numbers.length
    queue.dropped += numbers.length
    for (const n of numbers) noteClosed(all, queue, n, 0)
  }
  return queue.dropped > dropped
}

/** Call this while the state still has the channel's name. */
export function forgetChannel({ level, queues: all, channels }: QueueState, name: string): void {
  const queues = [...(all.channels.get(name)?.queues ?? [])]
  if (queues.length > 0 || channels.has(name)) forgetDedupes(all, name)
  for (const queue of queues) applyDelete(queue, all)
  for (const queue of all.byName.values())
    if (queue.settings.dead_to === name)
      changeSettings(queue, mergeSettings(queue.settings, { dead_to: '' }), 0, 0, level)
  forgetStepsIn(all, name)
  forgetSchedules(all.schedules, name)
}

function remove(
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
