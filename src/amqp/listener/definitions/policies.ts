/** Policies give further arguments to the queues and exchanges whose names they match. They are never stored. */

import type { Pattern } from '../access/patterns.ts'
import { checkArguments, NAME } from '../arguments.ts'
import { QUEUE_RULES, type QueueArguments, type QueueSettings } from '../queues/settings.ts'
import type { Arguments } from '../wire/methods.ts'
import { refuse } from '../wire/refusal.ts'

export const POLICY_TARGETS = ['all', 'queues', 'classic_queues', 'quorum_queues', 'streams', 'exchanges'] as const

export type Policy = {
  name: string
  matches: Pattern
  target: (typeof POLICY_TARGETS)[number]
  priority: number
  arguments: QueueArguments
  alternate: string | null
}

const FOR_QUORUM_QUEUES = ['x-delivery-limit', 'x-dead-letter-strategy']
const FOR_QUEUES = [
  ...['x-message-ttl', 'x-expires', 'x-max-length', 'x-overflow', 'x-consumer-timeout'],
  ...['x-dead-letter-exchange', 'x-dead-letter-routing-key', ...FOR_QUORUM_QUEUES],
]
/** These say where and how RabbitMQ stores a queue. */
const HINT =
  /^(ha-.+|queue-(mode|version|(master|leader)-locator)|max-in-memory-.+|(target-group|initial-cluster)-size)$/

/** Adds one key of a policy's definition. @returns false if the key has no effect  @throws {Refusal} */
export function addToPolicy(policy: Policy, key: string, value: unknown): boolean {
  if (HINT.test(key)) return false
  if (key === 'alternate-exchange')
    policy.alternate = NAME[1](value) ? (value as string) : refuse('PRECONDITION_FAILED', `${key}: must be ${NAME[0]}`)
  else if (FOR_QUEUES.includes(`x-${key}`))
    Object.assign(policy.arguments, checkArguments('queue', { [`x-${key}`]: value }, QUEUE_RULES))
  else refuse('PRECONDITION_FAILED', `${key}: Compasso does not support this key`)
  return true
}

/** Only one policy applies: that with the highest priority, and of those the first. */
function findPolicy(policies: readonly Policy[], name: string, targets: readonly string[]): Policy | undefined {
  const matching = policies.filter(({ target, matches }) => targets.includes(target) && matches(name))
  return matching.sort((a, b) => b.priority - a.priority)[0]
}

export const alternateByPolicy = (policies: readonly Policy[], exchange: string): string | null =>
  findPolicy(policies, exchange, ['all', 'exchanges'])?.alternate ?? null

/** As in RabbitMQ, the lower of two numbers applies. Otherwise the argument wins, except for a quorum queue's overflow. */
export function withPolicy(policies: readonly Policy[], queue: string, declared: QueueSettings): QueueSettings {
  const type = declared.arguments['x-queue-type'] ?? 'classic'
  const policy = findPolicy(policies, queue, ['all', 'queues', `${type}_queues`])
  if (policy === undefined) return declared
  const merged: Arguments = { ...declared.arguments }
  for (const [name, value] of Object.entries(policy.arguments)) {
    if (type !== 'quorum' && FOR_QUORUM_QUEUES.includes(name)) continue
    const own = type === 'quorum' && name === 'x-overflow' ? undefined : merged[name]
    merged[name] = typeof own === 'number' ? Math.min(own, value as number) : (own ?? value)
  }
  return { ...declared, arguments: merged }
}
