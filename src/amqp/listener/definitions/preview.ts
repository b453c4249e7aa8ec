/**
 * How the queues of a definitions file would run if they were created now, or under the earlier choice (D32), for
 * `amqp check`.
 */

import { type Policy, rankPolicies, targetOf, withPolicy } from '../policies.ts'
import type { QueueArguments, QueueSettings } from '../queues/settings.ts'
import { describeMode, modeOfVersion, withMode } from '../queues/versions.ts'
import { compareChoices } from '../upgrade/earlier-choice.ts'
import type { Definitions } from './definitions.ts'

export type QueuePreview = {
  vhost: string
  name: string
  type: string
  policy: string | null
  operator_policy: string | null
  /** The policies that have lost only by their place in the file. RabbitMQ may have chosen one of them. */
  ties: string[]
  /** With those of its policies. */
  arguments: QueueArguments
  /** Only if a queue with an open choice would differ: its earlier policy, and its arguments until the acceptance. */
  if_older?: { policy: string; arguments: QueueArguments }
}

const tiesIn = ([first, ...others]: readonly Policy[]): string[] =>
  others.filter(({ priority }) => priority === first!.priority).map(({ name }) => name)

/** `skipped` names the policies that a queue with an open choice may have had, whether or not the file lists it. */
export type Preview = { rules: string; queues: QueuePreview[]; skipped: { vhost: string; policy: string }[] }

const withoutType = ({ arguments: { 'x-queue-type': _, ...others } }: QueueSettings): QueueArguments => others

/** @param ackTimeoutMs the default time limit for acks */
export function preview({ vhosts, version }: Definitions, ackTimeoutMs = 0): Preview {
  const rules = modeOfVersion(version)
  const describe = (vhost: string, policies: Policy[], name: string, declared: QueueSettings): QueuePreview => {
    const type = targetOf(declared)
    const ordinary = rankPolicies(policies, name, type)
    const operators = rankPolicies(policies, name, type, true)
    const choice = compareChoices(policies, name, withMode(declared, '3'), ackTimeoutMs)
    return {
      vhost,
      name,
      type,
      policy: ordinary[0]?.name ?? null,
      operator_policy: operators[0]?.name ?? null,
      ties: [...tiesIn(ordinary), ...tiesIn(operators)],
      arguments: withoutType(withPolicy(policies, name, withMode(declared, rules))),
      ...(choice && { if_older: { policy: choice.earlier, arguments: withoutType(choice.settings) } }),
    }
  }
  const queues = [...vhosts].flatMap(([vhost, host]) =>
    [...host.queues].map(([name, declared]) => describe(vhost, host.policies, name, declared)),
  )
  const skipped = [...vhosts].flatMap(([vhost, { policies }]) =>
    policies.flatMap(({ name, skippedBy }) => (Object.keys(skippedBy).length > 0 ? { vhost, policy: name } : [])),
  )
  return { rules: describeMode(rules), queues, skipped }
}
