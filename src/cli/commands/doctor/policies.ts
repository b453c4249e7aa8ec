/** The check of `doctor` that asks for a decision on each queue whose policy an upgrade has changed. */

import { commandName } from '../../../platform/base/installation.ts'
import type { AmqpOpenChoice, AmqpOpenChoices } from '../../../protocol/console/amqp.ts'
import { OF_QUEUES } from '../../../protocol/display/troubles.ts'
import { remedyOf } from '../../terminal/diagnosis.ts'
import { acceptCommandOf, describeArguments, describePolicy } from '../amqp/policies.ts'
import { type Finding, warning } from './finding.ts'

const MOST_NAMED = 5
const START_NO_WORKER = 'If it is a retry queue, start no worker for it.'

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

const expiresIntoLetters = (all: object): boolean => 'x-message-ttl' in all && 'x-dead-letter-exchange' in all

/** A retry queue without its TTL looks like a queue that lacks a worker, but a worker would take the retries away. */
function describeStop(choice: AmqpOpenChoice): string[] {
  const resumes = expiresIntoLetters(choice.arguments_if_accepted)
  if (expiresIntoLetters(choice.arguments) || !(resumes || expiresIntoLetters(choice.earlier_arguments))) return []
  const end = resumes ? 'until you accept the change' : 'now, nor after accepting the change'
  return [`So no message expires into its dead-letter exchange ${end}. ${START_NO_WORKER}`]
}

/** The check of queues does not know which of them are retry queues, so this adds the exception to its remedy. */
export function exceptRetryQueues(findings: readonly Finding[]): Finding[] {
  const warnsOfRetryQueue = findings.some(({ check, found }) => check === 'policies' && found.includes(START_NO_WORKER))
  if (!warnsOfRetryQueue) return [...findings]
  const usual = remedyOf({ row: OF_QUEUES.no_worker })
  const remedy = `${usual}, unless it is a retry queue that ${commandName()} amqp policies lists`
  return findings.map((finding) => {
    const { check, state, found, next, remedies = [next] } = finding
    if (check !== 'queues' || state !== 'warning') return finding
    return warning(check, found, ...remedies.map((one) => (one === usual ? remedy : one)))
  })
}
