/**
 * A queue's *role* is all that differs between a client's queue and the listener's hidden ones: the queue for delayed
 * messages (delays.ts), the waiting queues (dead-letters/waiting-role.ts), and the queues of copies (copies-role.ts).
 */
import type { Data } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { counts } from '../counts.ts'
import type { Message } from '../message.ts'
import type { Consumer } from './consumers.ts'
import { deadLetterOf } from './death-headers.ts'

export type Role = {
  /** Whether each message is forwarded to other queues as soon as it is ready. No TTL applies then. */
  readonly forwardsAll: boolean
  /** Whether its messages are delayed, and leave in the order of their times. */
  readonly ordersByDue: boolean
  /** For a waiting queue: the queue that its messages come from, and the one that they wait for. */
  readonly waits?: { source: string; target: string }
  /** For a queue of a lost key's copies: the `keyOf` the queue for which they wait. */
  readonly copiesFor?: string
  /** The consumer that the queue has from its beginning. */
  readonly consumer?: Consumer
  /** What the log calls a message that it forwards. */
  readonly noun: string
  /** The fields that name the queue in the log. */
  logFields(queue: string): Data
  /** Adds what only its jobs have. */
  completeJob?(job: Data, message: Message): Data
  toForwarded: typeof deadLetterOf
  countDropped(count: number): void
  onNoRoute?(vhost: string, message: Message): void
}

/** Whether a queue is the listener's own. Line breaks are removed from the names that clients give. */
export const isHidden = (queue: string): boolean => queue.includes('\r')

/** It only makes a hidden queue take its ready messages. The queue forwards those, and never delivers one. */
export const FORWARDING_CONSUMER: Consumer = {
  isExclusive: true,
  credit: () => LIMITS.leaseJobs,
  hasRivals: () => true,
  deliver() {},
  onMissed() {},
  onCancelled() {},
}

export const CLIENT_ROLE: Role = {
  forwardsAll: false,
  ordersByDue: false,
  noun: 'dead letter',
  logFields: (queue) => ({ queue }),
  toForwarded: deadLetterOf,
  countDropped(count) {
    counts.dropped.dead_letter += count
  },
}
