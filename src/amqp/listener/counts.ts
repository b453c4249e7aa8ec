import { perProcess } from '../../platform/base/per-process.ts'

/** What this process has done and holds, for its log, its metrics and the limits of all connections together. */
export const counts = perProcess(() => ({
  /** Since the process started. `acked` leaves out deliveries that need no ack. */
  total: { opened: 0, closed: 0, published: 0, delivered: 0, acked: 0, returned: 0 },
  /** The messages that were refused, or have left without an ack. docs/reference/amqp.md explains the reasons. */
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
  /** At this moment. `blocked` are the connections whose publishes wait. */
  now: { channels: 0, consumers: 0, blocked: 0, heldDeadLetters: 0 },
}))
