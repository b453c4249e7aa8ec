/**
 * What a message's priority is for the servers: its *rank*. They keep every job of a positive rank in memory. So the
 * priorities that programs give to all their messages, which are none and 0, never have one.
 */
import type { Data } from '../../../protocol/envelope.ts'
import type { DeliveryOrderKind } from '../../../services/queues/listeners/delivery-order.ts'
import type { Message } from '../message.ts'
import type { QueueSettings } from './settings.ts'
import { priorityOf } from './store.ts'

/** In a quorum queue of RabbitMQ 4, a message without a priority has this one. */
const NORMAL = 4
const HIGHEST = { '4.0': NORMAL + 1, '4.3': 31 }

/** The delivery order that the servers keep for a quorum queue of RabbitMQ 4. */
export function deliveryOrderOf({ rules: mode, arguments: given }: QueueSettings): DeliveryOrderKind | undefined {
  if (mode === undefined) return undefined
  return mode === '4.0' && !given['x-max-priority'] ? 'fair' : 'strict'
}

/** @param readers the queues that get the job. They share the highest `x-max-priority`, or else the newest mode. */
export function rankOf(message: Message, readers: Iterable<QueueSettings>): number {
  const priority = message.properties.priority?.[0]
  if (priority === undefined) return 0
  let maxPriority = 0
  let mode: QueueSettings['rules']
  for (const reader of readers) {
    maxPriority = Math.max(maxPriority, reader.arguments['x-max-priority'] ?? 0)
    if (mode !== '4.3') mode = reader.rules ?? mode
  }
  if (maxPriority > 0 || mode === undefined) return priorityOf(message, maxPriority)
  if (priority > NORMAL) return Math.min(priority, HIGHEST[mode])
  return mode === '4.3' ? priority - NORMAL : 0
}

/** The servers store a negative rank as the positive field `yields`. */
export function withRank(job: Data, rank: number): Data {
  if (rank > 0) return { priority: rank, ...job }
  return rank < 0 ? { yields: -rank, ...job } : job
}

export const rankOfJob = ({ priority = 0, yields = 0 }: Data): number => Number(priority) - Number(yields)
