/**
 * The arguments of queues, exchanges and consumers. One that begins with `x-` is honoured, is a hint, or is refused by
 * name. Other names belong to the application.
 */
import { closest } from '../../protocol/closest.ts'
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
  'x-queue-leader-locator': ANY,
  'x-queue-master-locator': ANY,
  'x-queue-mode': oneOf('default', 'lazy'),
  'x-queue-version': oneOf(1, 2),
  'x-quorum-initial-group-size': ANY,
  'x-quorum-target-group-size': ANY,
}

type Subject = 'queue' | 'exchange' | 'consumer'

/** With these values, an argument asks for nothing that a client could miss. */
const HINTS: Record<Subject, Record<string, Rule>> = {
  queue: { ...STORAGE, 'x-delivery-limit': oneOf(-1) },
  // Some frameworks repeat a queue's arguments for its exchange, where RabbitMQ ignores them.
  exchange: { ...STORAGE, 'x-expires': ANY, 'x-queue-type': ANY },
  // A takeover closes all connections, so no consumer outlives one.
  consumer: {
    'x-priority': ['0, because it has no priorities for consumers', (value) => value === 0],
    'x-cancel-on-ha-failover': ANY,
  },
}

function whyUnknown(name: string, honoured: readonly string[]): string {
  if (name === 'x-max-length-bytes') return 'Compasso limits only the number; use x-max-length'
  const meant = closest(name, honoured)
  return `Compasso does not support this argument; ${meant === undefined ? 'leave it out' : `did you mean ${meant}?`}`
}

/** @param honoured the rules of those that the caller acts on  @returns only these  @throws {Refusal} */
export function checkArguments(subject: Subject, given: Arguments, honoured: Record<string, Rule> = {}): Arguments {
  const known: Arguments = {}
  for (const [name, value] of Object.entries(given)) {
    if (!name.startsWith('x-')) continue
    const hint = HINTS[subject][name]
    if (hint?.[1](value)) continue
    const [what, fits] =
      honoured[name] ?? hint ?? refuse('PRECONDITION_FAILED', `${name}: ${whyUnknown(name, Object.keys(honoured))}`)
    const got = typeof value === 'string' ? `, and got the text ${quote(value)}` : ''
    if (!fits(value)) refuse('PRECONDITION_FAILED', `${name}: Compasso needs ${what}${got}`)
    known[name] = value
  }
  return known
}
