/**
 * What the listener counts. One message may be *dropped* for several reasons: a queue has `refused` its publication; it
 * was `unroutable` and not returned; it left its queue as `rejected`, `expired`, or by `maxlen` or `delivery_limit`,
 * with or without a dead letter; its `dead_letter` was dropped; or it was `purged`, or `deleted` with its queue.
 */
import { perProcess } from '../../platform/base/per-process.ts'
import { isQuorum, type QueueSettings } from './queues/settings.ts'

const noDeaths = () => ({ rejected: 0, expired: 0, maxlen: 0, delivery_limit: 0 })

const noQueueTypeCounts = () => ({
  /** Deliveries, by whether they need an ack. */
  consumed: { manual: 0, auto: 0 },
  got: { manual: 0, auto: 0 },
  gotNothing: 0,
  redelivered: 0,
  acked: 0,
  /** The deaths in queues with and without a dead-letter exchange. */
  deadLettered: noDeaths(),
  discarded: noDeaths(),
})

export type QueueTypeCounts = ReturnType<typeof noQueueTypeCounts>

/** What this process has done and holds, for its log, its metrics and the limits of all connections together. */
export const counts = perProcess(() => ({
  /** Since the process started. `acked` leaves out deliveries that need no ack. */
  total: { opened: 0, closed: 0, published: 0, delivered: 0, acked: 0, returned: 0 },
  /** The messages that were refused, or have left without an ack. The reasons are explained above. */
  dropped: {
    refused: 0,
    unroutable: 0,
    rejected: 0,
    expired: 0,
    maxlen: 0,
    delivery_limit: 0,
    dead_letter: 0,
    purged: 0,
    deleted: 0,
  },
  /** The messages that were stored without their priority. */
  demoted: 0,
  openedChannels: 0,
  /** The published messages, once for each of their queues. */
  routed: 0,
  confirms: { expected: 0, acked: 0 },
  byQueueType: { classic: noQueueTypeCounts(), quorum: noQueueTypeCounts() },
  /** At this moment. `blocked` are the connections whose publishes wait. */
  now: { channels: 0, consumers: 0, blocked: 0, heldDeadLetters: 0 },
}))

export const countsOfType = (settings: QueueSettings): QueueTypeCounts =>
  counts.byQueueType[isQuorum(settings) ? 'quorum' : 'classic']
