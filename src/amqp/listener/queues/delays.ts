/**
 * Exchanges of the type `x-delayed-message`. A message with `x-delay` waits as a delayed job in the *delay queue*, a
 * replicated queue of its virtual host that no client can name. When it is due, it moves on as a dead letter does. So,
 * as with RabbitMQ's plug-in, bindings, TTLs and lengths apply at the end of the delay (D17).
 *
 * In the first minute after a takeover, a due message without a route waits for clients to declare it again. A delay
 * that is published during a stall of the cluster may end later by the length of that stall. Dead letters cannot be
 * refused, so beyond the servers' memory for delays they wait on disk, and may be late.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { isAtLeast } from '../../../protocol/rabbitmq-version.ts'
import { counts } from '../counts.ts'
import { headerIn, headersOf, type Message, withHeaders } from '../message.ts'
import { countUnroutable } from '../unroutable.ts'
import { fieldOf } from '../wire/from-json.ts'
import { refuse } from '../wire/refusal.ts'
import { type Field, without } from '../wire/tables.ts'
import { plainOf } from '../wire/to-json.ts'
import { ccKeysOf, type ForwardedMessage } from './death-headers.ts'
import { plainMetaOf } from './jobs.ts'
import { CLIENT_ROLE, FORWARDING_CONSUMER, type Role } from './role.ts'
import { isQuorum, type QueueSettings } from './settings.ts'

/** Line breaks are removed from the names that clients give. */
export const DELAY_QUEUE = '\rdelayed'

export const NO_DELAY_QUEUE = 'the native queue for delayed messages is missing'

/** Nobody can declare this exchange. */
export const DELAY_SETTINGS: QueueSettings = {
  durable: true,
  exclusive: false,
  auto_delete: false,
  arguments: { 'x-dead-letter-exchange': 'amq.delayed', 'x-dead-letter-strategy': 'at-least-once' },
}

/** @returns the ms; 0 if there is no delay, and NaN if the header is no number */
export function askedDelayOf(message: Message): number {
  const field = headerIn(message, 'x-delay')
  if (field === undefined) return 0
  return Math.max(0, Math.trunc(Number(field.type === 'x' ? `${field.bytes}` : plainOf(field))))
}

/** For a message that a client publishes to a delayed exchange. @throws {Refusal} */
export function checkDelay(message: Message): void {
  if (askedDelayOf(message) === delayOf(message)) return
  counts.dropped.refused++
  refuse('PRECONDITION_FAILED', `x-delay must be a number of ms up to ${LIMITS.delayMs}`)
}

/**
 * From 4.4 on, RabbitMQ's quorum queues hold a message back until this header's time. It must not come early.
 * @throws {Refusal}
 */
export function checkDeliveryTime(
  message: Message,
  queues: readonly { settings: QueueSettings }[],
  version: string,
): void {
  const field = queues.some(({ settings }) => isQuorum(settings)) ? headerIn(message, 'x-opt-delivery-time') : undefined
  if (field === undefined || !isAtLeast(version, [4, 4]) || !(integerOf(field) > Date.now())) return
  counts.dropped.refused++
  refuse(
    'PRECONDITION_FAILED',
    'x-opt-delivery-time: Compasso delays only in an x-delayed-message exchange; AMQP_RABBITMQ_VERSION=4.3 ignores it',
  )
}

/** A time in ms needs one of the types with 64 bits. */
const integerOf = ({ type, bytes }: Field): number =>
  type === 'l' || type === 'L' || type === 'T' ? Number(bytes.readBigInt64BE()) : Number.NaN

/** Nobody can be told of a dead letter's wrong delay. So, as in the plug-in, it is due at once. */
function delayOf(message: Message): number {
  const ms = askedDelayOf(message)
  return ms <= LIMITS.delayMs ? ms : 0
}

const withDelay = (job: Data, message: Message): Data => ({
  delay_ms: delayOf(message),
  meta: { ...plainMetaOf(job), delayed_by: message.delayedBy },
  payload: job.payload,
})

/** As in the plug-in, the header becomes negative, so that no exchange delays the message again. */
function dueMessageOf(message: Message): ForwardedMessage {
  const { routingKey, hiddenKeys = [], delayedBy = [] } = message
  return {
    message: withHeaders({ ...message, delayedBy: undefined, waiting: undefined }, [
      ...without(headersOf(message), 'x-delay'),
      ['x-delay', fieldOf(-delayOf(message) || 0)],
    ]),
    keys: [routingKey, ...ccKeysOf(message), ...hiddenKeys],
    exchanges: delayedBy,
    mayEnter: () => true,
  }
}

const DELAY_ROLE: Role = {
  forwardsAll: true,
  ordersByDue: true,
  consumer: FORWARDING_CONSUMER,
  noun: 'delayed message',
  logFields: () => ({}),
  completeJob: withDelay,
  toForwarded: dueMessageOf,
  countDropped(count) {
    counts.dropped.unroutable += count
  },
  onNoRoute: (vhost, message) => countUnroutable(vhost, message, 'dropped'),
}

export const roleOf = (queue: string): Role => (queue === DELAY_QUEUE ? DELAY_ROLE : CLIENT_ROLE)
