/**
 * The erasure of a key in one channel. It drops the key's jobs in all queues of that channel, including the packed
 * ones. It also ends a postponement that holds the key.
 */
import { hashOf } from '../../../protocol/hash.ts'
import { refill } from '../feed.ts'
import { dropErased } from '../forget.ts'
import { noteClosed } from '../job-hooks.ts'
import { DEAD, type Job, type Queue, type QueueState, type Queues } from '../types.ts'
import { inMemoryOfKey } from './order.ts'
import { endKeyHold } from './postpone.ts'

export function forgetKey(state: QueueState, channelName: string, key: string, now: number): void {
  const channel = state.queues.channels.get(channelName)
  if (channel === undefined) return
  const keyHash = hashOf(key)
  const jobsIn = (queue: Queue): Job[] => inMemoryOfKey(queue, keyHash)
  const changed = channel.queues.filter((queue) => dropPackedOfKey(state.queues, queue, keyHash))
  dropErased(state, channel, (message) => message.key === keyHash, jobsIn, now)
  for (const queue of channel.queues) endKeyHold(queue, keyHash, now)
  for (const queue of changed) refill(state, queue, now)
}

/** @returns whether the key had any packed jobs */
function dropPackedOfKey(allQueues: Queues, queue: Queue, keyHash: number): boolean {
  const { packed } = queue.jobs
  if (packed === undefined) return false
  const droppedBefore = queue.dropped
  queue.dead -= packed.countOfKey(keyHash, DEAD)
  for (const numbers of packed.deleteKey(keyHash)) {
    allQueues.packed -= numbers.length
    queue.dropped += numbers.length
    for (const n of numbers) noteClosed(allQueues, queue, n, 0)
  }
  return queue.dropped > droppedBefore
}
