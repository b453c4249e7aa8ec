/** How a planned queue gets its arguments: from its declaration, or from a policy. */
import type { Options } from 'amqplib'
import type { Data } from '../../src/protocol/envelope.ts'
import { amqpNameOf, NEVER, type QueuePlan } from './ledger/records.ts'

const IN_POLICIES = ['message-ttl', 'max-length', 'overflow', 'dead-letter-exchange', 'dead-letter-routing-key']

const argumentsOf = (plan: QueuePlan): Data => ({
  ...plan.hints,
  'x-message-ttl': plan.ttl,
  'x-expires': plan.expires,
  'x-max-length': plan.maxLength,
  'x-overflow': plan.overflow,
  'x-delivery-limit': plan.deliveryLimit === NEVER ? -1 : plan.deliveryLimit,
  ...(plan.version && { 'x-queue-type': 'quorum' }),
  'x-consumer-timeout': plan.consumerTimeout,
  'x-max-priority': plan.maxPriority,
  'x-single-active-consumer': plan.singleActive,
  'x-dead-letter-strategy': plan.atLeastOnce ? 'at-least-once' : undefined,
  ...(plan.deadTo?.length && { 'x-dead-letter-exchange': 'amq.direct', 'x-dead-letter-routing-key': amqpNameOf(plan) }),
})

export function policyOf(plan: QueuePlan): Data {
  const all = argumentsOf(plan)
  return Object.fromEntries(plan.hasPolicy ? IN_POLICIES.map((key) => [key, all[`x-${key}`]]) : [])
}

export function declarationOf(plan: QueuePlan): Options.AssertQueue {
  const given = argumentsOf(plan)
  for (const key of Object.keys(policyOf(plan))) delete given[`x-${key}`]
  return { exclusive: plan.inMemory === true, autoDelete: plan.autoDelete === true, arguments: given }
}
