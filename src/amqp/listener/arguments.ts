/**
 * The arguments of queues, exchanges and consumers. One that RabbitMQ knows is honoured, is a hint, or is refused by
 * name. All others are ignored (unknown-arguments.ts).
 */
import type { RabbitConf } from '../../platform/config/rabbitmq-conf.ts'
import { quote } from '../../protocol/errors.ts'
import type { Arguments } from './wire/methods.ts'
import { refuse } from './wire/refusal.ts'

/** What a value must be, and whether it is. */
export type Rule = [what: string, fits: (value: unknown) => boolean]

export const between = (least: number, most: number): Rule => [
  `a whole number from ${least} to ${most}`,
  (value) => Number.isInteger(value) && (value as number) >= least && (value as number) <= most,
]
export const oneOf = (...values: unknown[]): Rule => [values.join(' or '), (value) => values.includes(value)]
export const NAME: Rule = [
  'a text of at most 255 bytes',
  (value) => typeof value === 'string' && Buffer.byteLength(value) <= 255,
]
const ANY: Rule = ['any value', () => true]

/** Where and how RabbitMQ stores a queue. */
const STORAGE: Record<string, Rule> = {
  'x-ha-policy': ANY,
  'x-ha-policy-params': ANY,
  'x-initial-cluster-size': ANY,
  'x-max-in-memory-bytes': ANY,
  'x-max-in-memory-length': ANY,
  'x-member-placement-tag': ANY,
  'x-queue-leader-locator': ANY,
  'x-queue-master-locator': ANY,
  'x-queue-mode': oneOf('default', 'lazy'),
  'x-queue-version': oneOf(1, 2),
  'x-quorum-initial-group-size': ANY,
  'x-quorum-target-group-size': ANY,
}

export type Subject = 'queue' | 'exchange' | 'binding' | 'consumer'

/** With these values, an argument asks for nothing that a client could miss. */
const HINTS: Record<Subject, Record<string, Rule>> = {
  queue: {
    ...STORAGE,
    // channels/declaring.ts acts on it, and the queue does not keep it.
    'x-name-prefix': ANY,
    // A takeover closes all connections, so no consumer is cut off from its queue.
    'x-consumer-disconnected-timeout': ANY,
    'x-delayed-retry-type': oneOf('disabled'),
  },
  // Some frameworks repeat a queue's arguments for its exchange, where RabbitMQ ignores them.
  exchange: Object.fromEntries([...Object.keys(STORAGE), 'x-expires', 'x-queue-type'].map((name) => [name, ANY])),
  binding: {},
  // A takeover closes all connections, so no consumer outlives one.
  consumer: {
    'x-priority': ['0, because it has no priorities for consumers', (value) => value === 0],
    'x-cancel-on-ha-failover': ANY,
  },
}

export const isHint = (subject: Subject, name: string): boolean => Object.hasOwn(HINTS[subject], name)

const NO_STREAMS = 'Compasso has no streams'
const NO_DELAYED_RETRY = 'Compasso does not delay a requeued message; use a dead-letter queue with x-message-ttl'

/** RabbitMQ would act on these. Each has the reason for its refusal. */
const REFUSED: Partial<Record<Subject, Record<string, string>>> = {
  queue: {
    'x-max-length-bytes': 'Compasso limits only the number; use x-max-length',
    'x-max-age': NO_STREAMS,
    'x-stream-max-segment-size-bytes': NO_STREAMS,
    'x-stream-initial-offset': NO_STREAMS,
    'x-delayed-retry-type': NO_DELAYED_RETRY,
    'x-delayed-retry-min': NO_DELAYED_RETRY,
    'x-delayed-retry-max': NO_DELAYED_RETRY,
  },
  consumer: {
    'x-credit': 'Compasso has no credit for consumers; use basic.qos',
    'x-stream-offset': NO_STREAMS,
    'x-stream-filter': NO_STREAMS,
    'x-stream-match-unfiltered': NO_STREAMS,
  },
}

/** Without its plug-in, RabbitMQ ignores this argument. @throws {Refusal} */
export function checkDeduplication(given: Arguments, conf: Pick<RabbitConf, 'enablesDeduplication'> = {}): void {
  if (conf.enablesDeduplication && given['x-message-deduplication'] === true)
    refuse('PRECONDITION_FAILED', 'x-message-deduplication: Compasso does not have the plug-in for deduplication')
}

/** @param honoured the rules of those that the caller acts on  @returns only these  @throws {Refusal} */
export function checkArguments(subject: Subject, given: Arguments, honoured: Record<string, Rule> = {}): Arguments {
  const known: Arguments = {}
  for (const [name, value] of Object.entries(given)) {
    if (!name.startsWith('x-')) continue
    const hint = HINTS[subject][name]
    if (hint?.[1](value)) continue
    const why = REFUSED[subject]?.[name]
    if (why !== undefined) refuse('PRECONDITION_FAILED', `${name}: ${why}`)
    const rule = honoured[name] ?? hint
    if (rule === undefined) continue
    const [what, fits] = rule
    const got = typeof value === 'string' ? `, and got the text ${quote(value)}` : ''
    if (!fits(value)) refuse('PRECONDITION_FAILED', `${name}: Compasso needs ${what}${got}`)
    known[name] = value
  }
  return known
}
