import { perProcess } from '../platform/base/per-process.ts'

/** What this process has done and holds, for its log, its metrics and the limits of all connections together. */
export const counts = perProcess(() => ({
  /** Since the process started. `acked` leaves out deliveries that need no ack. */
  total: { opened: 0, closed: 0, published: 0, delivered: 0, acked: 0, returned: 0 },
  /** At this moment. `blocked` are the connections whose publishes wait. */
  now: { channels: 0, consumers: 0, blocked: 0 },
}))
