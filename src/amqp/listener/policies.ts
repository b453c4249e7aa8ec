/** Policies give further arguments to the queues and exchanges whose names they match. */

import type { Pattern } from './access/patterns.ts'
import { isQuorum, type QueueArguments, type QueueSettings } from './queues/settings.ts'
import { lowerLimit, modeOf } from './queues/versions.ts'
import type { Arguments } from './wire/methods.ts'

export type Target = 'classic' | 'quorum' | 'exchange'

export type Policy = {
  name: string
  /** An operator's policy applies in addition to an ordinary one. */
  isOperators: boolean
  matches: Pattern
  /** What its `apply-to` names, and all its keys fit. */
  targets: Target[]
  priority: number
  arguments: QueueArguments
  alternate: string | null
  /** For each type of queue that skips it, the arguments of the earlier choice (upgrade/earlier-choice.ts). */
  skippedBy: Partial<Record<Target, QueueArguments>>
}

export const targetOf = (queue: QueueSettings): Target => (isQuorum(queue) ? 'quorum' : 'classic')

/** The matching policies by priority, and then in the file's order. Only the first one applies. */
export function rankPolicies(all: readonly Policy[], name: string, target: Target, isOperators = false): Policy[] {
  const matching = all.filter(
    (one) => one.isOperators === isOperators && one.targets.includes(target) && one.matches(name),
  )
  return matching.sort((a, b) => b.priority - a.priority)
}

export const alternateByPolicy = (policies: readonly Policy[], exchange: string): string | null =>
  rankPolicies(policies, exchange, 'exchange')[0]?.alternate ?? null

/** Of two numbers the lower one applies, and of other values the stronger one. */
function combine(weaker: Arguments = {}, stronger: Arguments = {}): QueueArguments {
  const merged: Arguments = { ...stronger }
  for (const [name, value] of Object.entries(weaker)) {
    const other = stronger[name]
    merged[name] = typeof other === 'number' ? lowerLimit(other, value as number) : (other ?? value)
  }
  return merged
}

/** Where RabbitMQ's quorum queues depart from `combine`. */
function quorumExceptions(declared: QueueSettings, byPolicy: QueueArguments): QueueArguments {
  const exceptions: QueueArguments = {}
  const followsVersion3 = modeOf(declared) === '3'
  if (followsVersion3 && byPolicy['x-expires'] !== undefined) exceptions['x-expires'] = byPolicy['x-expires']
  const overflow = byPolicy['x-overflow'] ?? declared.arguments['x-overflow']
  // They lack this value. But queues in mode 3 honour it, and must not begin to drop messages.
  const isLacking = overflow === 'reject-publish-dlx' && !followsVersion3
  if (overflow !== undefined) exceptions['x-overflow'] = isLacking ? 'drop-head' : overflow
  return exceptions
}

/** The settings by which the queue runs. */
export function withPolicy(policies: readonly Policy[], queue: string, declared: QueueSettings): QueueSettings {
  const [ordinary] = rankPolicies(policies, queue, targetOf(declared))
  const [operators] = rankPolicies(policies, queue, targetOf(declared), true)
  const byPolicy = combine(ordinary?.arguments, operators?.arguments)
  const exceptions = isQuorum(declared) ? quorumExceptions(declared, byPolicy) : {}
  const isUnchanged = Object.keys({ ...byPolicy, ...exceptions }).length === 0
  return isUnchanged
    ? declared
    : { ...declared, arguments: { ...combine(byPolicy, declared.arguments), ...exceptions } }
}
