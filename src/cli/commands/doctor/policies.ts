/** The check of `doctor` that asks for a decision on each queue whose policy an upgrade has changed. */
import { commandName } from '../../../platform/base/installation.ts'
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
    `"${queue}" in "${vhost}" is from before level 17, and now skips ${describePolicy(earlier)}.`,
    `It runs with ${describeArguments(choice.arguments)}.`,
    `With ${describePolicy(policy)}, it would have ${describeArguments(choice.arguments_if_accepted)}`,
  ]
  const keep = `to keep "${earlier}", add a copy of it without the keys that amqp check names, and restart the listeners`
  const accept = `to accept the change, which may delete messages, run ${acceptCommandOf(choice)}`
  return warning('policies', found.join(' '), `${keep}; ${accept}`)
}
