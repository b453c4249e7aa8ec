/**
 * Version 0.3.0 gave a queue the first matching policy, even if one of its keys was meant for another type of queue.
 * Later versions skip such a policy, as RabbitMQ does. A queue from before level 17 may have run under either choice,
 * so it keeps whatever one of them would keep, until the operator accepts the current choice (D32).
 *
 * - Of two limits the higher one applies, and none if only one choice has it. The queue rejects publishes, and forwards
 *   at least once, if one choice does.
 * - Dead letters follow the skipped policy, or the current one if that policy has no exchange or no queue for them.
 * - A queue with dead letters does not expire if the choices differ in another limit, because messages that would have
 *   moved on now stay.
 */
import { isDeepStrictEqual } from 'node:util'
import { type Policy, rankPolicies, targetOf, withPolicy } from '../policies.ts'
import {
  isAtLeastOnce,
  type QueueArguments,
  type QueueSettings,
  type RunningSettings,
  rejectsOverflow,
} from '../queues/settings.ts'
import { deliveryLimitOf } from '../queues/versions.ts'

const NEVER = Number.POSITIVE_INFINITY

/** The names of the two policies, and the settings by which the queue runs until the current one is accepted. */
export type OpenChoice = {
  earlier: string
  earlierArguments: QueueArguments
  current: string | null
  settings: RunningSettings
}

/**
 * @param ackTimeoutMs the default time limit for acks; 0 is none
 * @returns null if both choices give the queue the same arguments
 */
export function compareChoices(
  policies: readonly Policy[],
  queue: string,
  declared: QueueSettings,
  ackTimeoutMs = 0,
): OpenChoice | null {
  const target = targetOf(declared)
  if (!policies.some(({ skippedBy, matches }) => skippedBy[target] !== undefined && matches(queue))) return null
  const unskipped = policies.map((policy): Policy => {
    const skipped = policy.skippedBy[target]
    return skipped === undefined ? policy : { ...policy, targets: [target], arguments: skipped }
  })
  const earlier = withPolicy(unskipped, queue, declared)
  const current = withPolicy(policies, queue, declared)
  if (isDeepStrictEqual(earlier.arguments, current.arguments)) return null
  return {
    earlier: rankPolicies(unskipped, queue, target)[0]!.name,
    earlierArguments: earlier.arguments,
    current: rankPolicies(policies, queue, target)[0]?.name ?? null,
    settings: keepMost(earlier, current, ackTimeoutMs || NEVER),
  }
}

const hasDeadLetters = (settings: QueueSettings): boolean => 'x-dead-letter-exchange' in settings.arguments

/** Takes each argument from the choice under which it deletes less. */
function keepMost(earlier: QueueSettings, current: QueueSettings, ackTimeoutMs: number): RunningSettings {
  const withHigher = (limitOf: (settings: QueueSettings) => number): QueueSettings =>
    limitOf(earlier) > limitOf(current) ? earlier : current
  const ofLetters = hasDeadLetters(earlier) ? earlier : current
  const sources: Partial<Record<keyof QueueArguments, QueueSettings>> = {
    'x-message-ttl': withHigher((one) => one.arguments['x-message-ttl'] ?? NEVER),
    'x-expires': withHigher((one) => one.arguments['x-expires'] ?? NEVER),
    'x-max-length': withHigher((one) => one.arguments['x-max-length'] ?? NEVER),
    'x-delivery-limit': withHigher(deliveryLimitOf),
    // A delivery that times out counts for the delivery limit.
    'x-consumer-timeout': withHigher((one) => one.arguments['x-consumer-timeout'] ?? ackTimeoutMs),
    'x-overflow': rejectsOverflow(earlier) ? earlier : current,
    'x-dead-letter-exchange': ofLetters,
    'x-dead-letter-routing-key': ofLetters,
    'x-dead-letter-strategy': isAtLeastOnce(earlier) ? earlier : current,
  }
  const names = Object.keys({ ...earlier.arguments, ...current.arguments }) as (keyof QueueArguments)[]
  const values = names.map((name) => [name, (sources[name] ?? current).arguments[name]])
  const kept: QueueArguments = Object.fromEntries(values.filter(([, value]) => value !== undefined))
  const differsIn = (...some: (keyof QueueArguments)[]): boolean =>
    some.some((name) => earlier.arguments[name] !== current.arguments[name])
  // Messages that one choice would have moved on as dead letters stay in the queue, and must not expire with it.
  if (hasDeadLetters(ofLetters) && differsIn('x-message-ttl', 'x-max-length', 'x-overflow', 'x-delivery-limit'))
    delete kept['x-expires']
  const hasTwoRoutes =
    hasDeadLetters(earlier) &&
    hasDeadLetters(current) &&
    differsIn('x-dead-letter-exchange', 'x-dead-letter-routing-key')
  return { ...current, arguments: kept, ...(hasTwoRoutes && { fallback: current.arguments }) }
}
