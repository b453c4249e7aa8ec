/** The answer of `GET /queues`. */

import type { AmqpName } from '../../protocol/console/amqp.ts'
import type { JudgedQueue } from '../../services/queues/troubles/list.ts'
import type { OpenState, QueueView } from '../../services/queues/view.ts'
import type { Point } from './history.ts'

/** A queue with a hashed name has `amqp`. */
export type NamedQueue = JudgedQueue & { amqp?: AmqpName }

/** `failing` means that attempts have failed in the last two minutes, and that none has succeeded. */
export type SeenQueue = NamedQueue & { failing: boolean }

export type Totals = Pick<QueueView, OpenState | 'parked' | 'diverged' | 'done' | 'failed' | 'dropped' | 'counted'>

export type QueueOverview = {
  /** When the queues were read. */
  at: number
  stale: boolean
  /** The first of those that match the filter, by need; and the first in trouble, whatever the filter. */
  queues: SeenQueue[]
  worst: NamedQueue[]
  counts: Record<'all' | 'matching' | 'troubled', number>
  totals: Totals
  points: Point[]
}
