/** What the keys of a policy mean, and which types of queue they rule out. */

import { quote } from '../../../protocol/errors.ts'
import { isAtLeast } from '../../../protocol/rabbitmq-version.ts'
import { readPattern } from '../access/patterns.ts'
import { checkArguments, NAME } from '../arguments.ts'
import type { Policy, Target } from '../policies.ts'
import { QUEUE_ARGUMENT_CHECKS } from '../queues/settings.ts'
import { DEFAULT_VERSION } from '../queues/versions.ts'
import { earlierArgumentsOf } from '../upgrade/earlier-keys.ts'
import { refuse } from '../wire/refusal.ts'
import type { Entry } from './schemas.ts'

type Context = { version?: string | undefined; note(text: string): void; attempt(work: () => void): void }

const TARGETS: Record<Entry<'policies'>['apply-to'], Target[]> = {
  all: ['classic', 'quorum', 'exchange'],
  queues: ['classic', 'quorum'],
  classic_queues: ['classic'],
  quorum_queues: ['quorum'],
  streams: [],
  exchanges: ['exchange'],
}

const OF_OPERATORS = ['message-ttl', 'expires', 'max-length', 'overflow', 'delivery-limit']
const HONOURED = [
  ...OF_OPERATORS,
  ...['dead-letter-exchange', 'dead-letter-routing-key', 'dead-letter-strategy', 'consumer-timeout'],
]
const FOR_STREAMS = /^(max-age|stream-max-segment-size-bytes|initial-cluster-size)$/
const FOR_CLASSIC_QUEUES = /^(ha-.+|queue-mode|queue-master-locator)$/
const FOR_QUORUM_QUEUES = /^(delivery-limit|dead-letter-strategy)$/
const QUORUM_STORAGE = /^(max-in-memory-.+|target-group-size)$/
/** These say where and how RabbitMQ stores a queue, and how its nodes treat each other. */
const HINTS = [
  FOR_STREAMS,
  FOR_CLASSIC_QUEUES,
  QUORUM_STORAGE,
  /^(queue-version|queue-leader-locator|stream-filter-size-bytes|consumer-disconnected-timeout|member-placement-tag)$/,
]

/** RabbitMQ skips a whole policy for a queue if one of its keys is meant for another type of queue. */
function rulesOut(key: string, target: Target, version = DEFAULT_VERSION): boolean {
  if (target === 'exchange') return false
  if (FOR_STREAMS.test(key)) return true
  if (target === 'quorum') return FOR_CLASSIC_QUEUES.test(key)
  if (key === 'queue-leader-locator') return !isAtLeast(version, [4, 0, 0])
  return FOR_QUORUM_QUEUES.test(key) || (QUORUM_STORAGE.test(key) && isAtLeast(version, [3, 12, 7]))
}

/** Whether the key changes nothing that a client of RabbitMQ could see in these targets. */
function isIdle(key: string, targets: readonly Target[]): boolean {
  if (key === 'alternate-exchange') return !targets.includes('exchange')
  if (key.startsWith('delayed-retry-')) return !targets.includes('quorum')
  const isForQueues = HONOURED.includes(key) || key === 'max-length-bytes'
  return isForQueues ? targets.every((one) => one === 'exchange') : HINTS.some((hint) => hint.test(key))
}

/** @throws {Refusal} */
function addKey(policy: Policy, key: string, value: unknown): void {
  const reject = (why: string): never => refuse('PRECONDITION_FAILED', `${key}: ${why}`)
  const isAlternate = key === 'alternate-exchange'
  if (!isAlternate && !HONOURED.includes(key)) reject('Compasso does not support this key')
  if (policy.isOperators && !OF_OPERATORS.includes(key)) reject('an operator policy cannot have this key')
  if (isAlternate) policy.alternate = NAME[1](value) ? (value as string) : reject(`must be ${NAME[0]}`)
  else Object.assign(policy.arguments, checkArguments('queue', { [`x-${key}`]: value }, QUEUE_ARGUMENT_CHECKS))
}

/** @throws {Refusal} */
export function readPolicy(
  entry: Entry<'policies'>,
  isOperators: boolean,
  { version, note, attempt }: Context,
): Policy {
  const { name, priority, definition } = entry
  const targets: Target[] = []
  const skippedBy: Policy['skippedBy'] = {}
  for (const target of TARGETS[entry['apply-to']]) {
    const misfit = Object.keys(definition).find((key) => rulesOut(key, target, version))
    if (misfit === undefined) targets.push(target)
    else note(`as in RabbitMQ, ${target} queues skip the whole policy, because it has ${quote(misfit)}`)
    const earlier = misfit === undefined || isOperators ? null : earlierArgumentsOf(definition, target)
    if (earlier !== null) skippedBy[target] = earlier
  }
  const matches = readPattern(entry.pattern)
  const policy: Policy = { name, isOperators, matches, targets, priority, arguments: {}, alternate: null, skippedBy }
  for (const [key, value] of Object.entries(definition)) {
    if (isIdle(key, targets)) note(`the key ${quote(key)} has no effect`)
    else attempt(() => addKey(policy, key, value))
  }
  if (targets.includes('quorum') && definition.overflow === 'reject-publish-dlx')
    note('quorum queues that follow RabbitMQ 4 take "reject-publish-dlx" for "drop-head"')
  return policy
}
