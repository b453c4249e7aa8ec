/** The policies that apply to a queue, as RabbitMQ shows them. */
import type { Data } from '../../../protocol/envelope.ts'
import { type Policy, rankPolicies, targetOf, withPolicy } from '../definitions/policies.ts'
import type { Queue } from '../queues/queue.ts'

export function policyNameOf(
  { name, declared }: Queue,
  policies: readonly Policy[],
  isOperators = false,
): string | null {
  return rankPolicies(policies, name, targetOf(declared), isOperators)[0]?.name ?? null
}

/** What the ordinary and the operator's policy say together, without the queue's own arguments. */
export function policyDefinitionOf({ name, declared }: Queue, policies: readonly Policy[]): Data {
  const bare = { ...declared, arguments: { 'x-queue-type': targetOf(declared) } }
  const { 'x-queue-type': _, ...byPolicy } = withPolicy(policies, name, bare).arguments
  return Object.fromEntries(Object.entries(byPolicy).map(([argument, value]) => [argument.replace(/^x-/, ''), value]))
}
