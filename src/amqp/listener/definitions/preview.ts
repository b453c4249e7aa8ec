/** How the queues of a definitions file would run if they were created now, for `compasso amqp check`. */
import type { QueueArguments, QueueSettings } from '../queues/settings.ts'
import { describeRules, rulesOfVersion, withRules } from '../queues/versions.ts'
import type { Definitions } from './definitions.ts'
import { type Policy, rankPolicies, targetOf, withPolicy } from './policies.ts'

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
}

const tiesIn = ([first, ...others]: readonly Policy[]): string[] =>
  others.filter(({ priority }) => priority === first!.priority).map(({ name }) => name)

export function preview({ vhosts, version }: Definitions): { rules: string; queues: QueuePreview[] } {
  const rules = rulesOfVersion(version)
  const describe = (vhost: string, policies: Policy[], name: string, declared: QueueSettings): QueuePreview => {
    const type = targetOf(declared)
    const ordinary = rankPolicies(policies, name, type)
    const operators = rankPolicies(policies, name, type, true)
    const { 'x-queue-type': _, ...effective } = withPolicy(policies, name, withRules(declared, rules)).arguments
    return {
      vhost,
      name,
      type,
      policy: ordinary[0]?.name ?? null,
      operator_policy: operators[0]?.name ?? null,
      ties: [...tiesIn(ordinary), ...tiesIn(operators)],
      arguments: effective,
    }
  }
  const queues = [...vhosts].flatMap(([vhost, host]) =>
    [...host.queues].map(([name, declared]) => describe(vhost, host.policies, name, declared)),
  )
  return { rules: describeRules(rules), queues }
}
