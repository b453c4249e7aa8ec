/** Counts the messages that reach no queue, by their exchange, and logs those that are dropped. */
import { perProcess } from '../../platform/base/per-process.ts'
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import type { AmqpUnroutable } from '../../protocol/console/amqp.ts'
import { LISTENER_LIMITS } from './limits.ts'
import type { Message } from './message.ts'

/** Some programs send such messages all day, as Celery does with events that nobody watches. */
const QUIET_MS = 600_000
const OTHERS = '(others)'

type Count = Omit<AmqpUnroutable, 'last_ms'> & { lastAt: number; quietUntil: number }

const own = perProcess(() => ({ counts: new Map<string, Count>() }))

function countOf(vhost: string, exchange: string): Count {
  const id = `${vhost}\n${exchange}`
  const known = own.counts.get(id)
  if (known !== undefined) return known
  const isFull = own.counts.size >= LISTENER_LIMITS.countedExchanges
  if (isFull && (vhost !== OTHERS || exchange !== OTHERS)) return countOf(OTHERS, OTHERS)
  const count = { vhost, exchange, dropped: 0, returned: 0, last_key: '', lastAt: 0, quietUntil: 0 }
  own.counts.set(id, count)
  return count
}

/** @param warn given if the message is worth a line in the log */
export function countUnroutable(
  vhost: string,
  message: Message,
  fate: 'dropped' | 'returned',
  warn?: ThrottledWarn,
): void {
  const { exchange, routingKey } = message
  const count = countOf(vhost, exchange)
  count[fate]++
  count.last_key = routingKey
  count.lastAt = performance.now()
  if (warn === undefined || count.lastAt < count.quietUntil) return
  count.quietUntil = count.lastAt + QUIET_MS
  const why = `exchange '${exchange}' has no queue for the key '${routingKey}'`
  warn('dropped an unroutable message', { why, total: count.dropped })
}

export const listUnroutable = (): AmqpUnroutable[] =>
  Array.from(own.counts.values(), ({ lastAt, quietUntil: _, ...count }) => ({
    ...count,
    last_ms: Math.round(performance.now() - lastAt),
  }))
