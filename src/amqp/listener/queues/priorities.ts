/**
 * What a message's priority is for the servers: its *rank*. They keep every job of a positive rank in memory. So the
 * priorities that programs give to all their messages, which are none and 0, never have one.
 */
import type { Data } from '../../../protocol/envelope.ts'
import type { LineupKind } from '../../../services/queues/listeners/lineup.ts'
import type { Message } from '../message.ts'
import type { QueueSettings } from './settings.ts'
import { priorityOf } from './store.ts'

/** In a quorum queue of RabbitMQ 4, a message without a priority has this one. */
const NORMAL = 4
const HIGHEST = { '4.0': NORMAL + 1, '4.3': 31 }

export function lineupOf({ rules, arguments: given }: QueueSettings): LineupKind | undefined {
  if (rules === undefined) return undefined
  return rules === '4.0' && !given['x-max-priority'] ? 'fair' : 'strict'
}

/** @param readers the queues that get the job. They share the highest `x-max-priority`, or else the newest rules. */
export function rankOf(message: Message, readers: Iterable<QueueSettings>): number {
  const priority = message.properties.priority?.[0]
  if (priority === undefined) return 0
  let most = 0
  let rules: QueueSettings['rules']
  for (const reader of readers) {
    most = Math.max(most, reader.arguments['x-max-priority'] ?? 0)
    if (rules !== '4.3') rules = reader.rules ?? rules
  }
  if (most > 0 || rules === undefined) return priorityOf(message, most)
  if (priority > NORMAL) return Math.min(priority, HIGHEST[rules])
  return rules === '4.3' ? priority - NORMAL : 0
}

/** @param mayYield whether the servers know negative ranks */
export function withRank(job: Data, rank: number, mayYield: boolean): Data {
  if (rank > 0) return { priority: rank, ...job }
  return rank < 0 && mayYield ? { yields: -rank, ...job } : job
}

export const rankOfJob = ({ priority = 0, yields = 0 }: Data): number => Number(priority) - Number(yields)
