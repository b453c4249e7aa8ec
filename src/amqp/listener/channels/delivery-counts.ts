/** The headers in which a quorum queue says how often it has delivered a message before. */
import { headersOf, type Message, withHeaders } from '../message.ts'
import { isQuorum, type QueueSettings } from '../queues/settings.ts'
import type { Entry } from '../queues/store.ts'
import { longField, without } from '../wire/tables.ts'

const withCount = (message: Message, name: string, count: number): Message =>
  count === 0 ? message : withHeaders(message, [...without(headersOf(message), name), [name, longField('l', count)]])

export function withDeliveryCounts({ message, attempt, failures }: Entry, settings: QueueSettings): Message {
  const earlier = attempt - 1
  if (earlier === 0 || !isQuorum(settings)) return message
  if (settings.rules !== '4.3') return withCount(message, 'x-delivery-count', earlier)
  return withCount(withCount(message, 'x-acquired-count', earlier), 'x-delivery-count', failures ?? earlier)
}
