/**
 * How the gateway and the listener copy publications to the exchange of events.
 *
 * Events are persistent JSON messages, up to 250 ms late, with the `message_id` `n@timestamp`. An event whose JSON does
 * not fit into an AMQP message has `large` in place of its payload; for 16 MiB in Base64, RabbitMQ's `max_message_size`
 * must be at least 22 MiB.
 */
import type { Item } from '../../client/subscriptions/pages.ts'
import { valueToJson } from '../../protocol/json.ts'
import { JSON_TYPE } from './request.ts'

/** The pause between two reads. It doubles while nothing is published. */
export const POLL_MS: Record<'soonest' | 'latest', number> = { soonest: 20, latest: 250 }

export const eventOf = (item: Item): Record<'routingKey' | 'text' | 'contentType' | 'messageId', string> => ({
  routingKey: String(item.channel),
  text: valueToJson({ type: 'publication', ...item }),
  contentType: JSON_TYPE,
  // Positions alone would repeat in a cluster that starts again without its data.
  messageId: `${item.n}@${item.timestamp}`,
})
