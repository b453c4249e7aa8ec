/** The policies that apply to a queue, as RabbitMQ shows them. */
import type { Data } from '../../../protocol/envelope.ts'
import { rankPolicies, targetOf, withPolicy } from '../policies.ts'
import type { Queue } from '../queues/queue.ts'
import { compareChoices } from '../upgrade/earlier-choice.ts'
import type { Vhost } from '../vhost.ts'

/** While the choice of its policy is open, no ordinary one applies to a queue as a whole. */
export function policyNameOf(queue: Queue, { defined, common }: Vhost, isOperators = false): string | null {
  if (!isOperators && common.choices.has(queue)) return null
  return rankPolicies(defined.policies, queue.name, targetOf(queue.declared), isOperators)[0]?.name ?? null
}

/** What the ordinary and the operator's policy say together, without the queue's own arguments. */
export function policyDefinitionOf(queue: Queue, { defined: { policies }, common }: Vhost): Data {
  const { name, declared, settings } = queue
  const bare = { ...declared, arguments: { 'x-queue-type': targetOf(declared) } }
  const choice = common.choices.has(queue)
    ? compareChoices(policies, name, bare, common.options.consumerTimeoutMs)
    : null
  const { 'x-queue-type': _, ...byPolicy } = (choice?.settings ?? withPolicy(policies, name, bare)).arguments
  // An open choice may suspend `expires` because of the queue's own arguments.
  const inForce = Object.entries(byPolicy).filter(([argument]) => argument in settings.arguments)
  return Object.fromEntries(inForce.map(([argument, value]) => [argument.replace(/^x-/, ''), value]))
}
