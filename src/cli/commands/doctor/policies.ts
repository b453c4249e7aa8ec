/** The check of `doctor` that asks for a decision on each queue whose policy an upgrade has changed. */

import { commandName } from '../../../platform/base/installation.ts'
import { expiresIntoLetters, hasStoppedExpiry } from '../../../platform/net/census.ts'
import type { AmqpOpenChoice, AmqpOpenChoices } from '../../../protocol/console/amqp.ts'
import { acceptCommandOf, describeArguments, describePolicy } from '../amqp/policies.ts'
import { type Finding, warning } from './finding.ts'

const MOST_NAMED = 5

export function judgeChoices({ total, items }: AmqpOpenChoices): Finding[] {
  const findings = items.slice(0, MOST_NAMED).map(judgeChoice)
  if (total <= MOST_NAMED) return findings
  return [
    ...findings,
    warning('policies', `and ${total - MOST_NAMED} more`, `${commandName()} amqp policies lists them`),
  ]
}

function judgeChoice(choice: AmqpOpenChoice): Finding {
  const { queue, vhost, earlier_policy: earlier, policy } = choice
  const found = [
    `"${queue}" in "${vhost}" may have run under a policy that it now skips, ${describePolicy(earlier)}.`,
    `Under that policy, it had ${describeArguments(choice.earlier_arguments)}.`,
    `It runs with ${describeArguments(choice.arguments)}.`,
    ...describeStop(choice),
    `With ${describePolicy(policy)}, it would have ${describeArguments(choice.arguments_if_accepted)}`,
  ]
  const copy = `add a copy of it under another name, without the keys that ${commandName()} amqp check FILE names`
  const keep = `to keep "${earlier}", ${copy}, and restart the listeners`
  const accept = `to accept the change, which may delete messages, run ${acceptCommandOf(choice)}`
  return warning('policies', found.join(' '), keep, accept)
}

function describeStop(choice: AmqpOpenChoice): string[] {
  if (!hasStoppedExpiry(choice)) return []
  const resumes = expiresIntoLetters(choice.arguments_if_accepted)
  const end = resumes ? 'until you accept the change' : 'now, nor after accepting the change'
  return [`So no message expires into its dead-letter exchange ${end}. If it is a retry queue, start no worker for it.`]
}
