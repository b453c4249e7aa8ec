/** What `doctor` says of a queue whose policy an upgrade has changed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { warning } from '../../../src/cli/commands/doctor/finding.ts'
import { exceptRetryQueues, judgeChoices } from '../../../src/cli/commands/doctor/policies.ts'

const LETTERS = { 'x-dead-letter-exchange': 'work' }
const RETRIES = { ...LETTERS, 'x-message-ttl': 4000 }

type Arguments = Record<string, unknown>

function findingsOf(earlier: Arguments, inForce: Arguments, ifAccepted: Arguments) {
  const choice = {
    vhost: '/',
    queue: 'later',
    earlier_policy: 'retry',
    policy: null,
    earlier_arguments: earlier,
    arguments: inForce,
    arguments_if_accepted: ifAccepted,
  }
  return judgeChoices({ total: 1, items: [choice] })
}

const judge = (...choice: Parameters<typeof findingsOf>): string => JSON.stringify(findingsOf(...choice))

test('doctor says that a retry queue has stopped, whichever choice has the TTL', () => {
  assert.match(judge(RETRIES, LETTERS, {}), /it had x-dead-letter-exchange=\S+ x-message-ttl=4000/)
  assert.match(judge(RETRIES, LETTERS, {}), /no message expires into its dead-letter exchange.*nor after accepting/)
  assert.match(judge({}, LETTERS, RETRIES), /no message expires into its dead-letter exchange until you accept/)
})

test('doctor reports no stop if messages still expire, or would only have been deleted', () => {
  assert.doesNotMatch(judge({ ...RETRIES, 'x-max-length': 1 }, RETRIES, RETRIES), /no message expires/)
  assert.doesNotMatch(judge({ 'x-message-ttl': 4000 }, {}, {}), /no message expires/)
})

test('the remedy gives the copy of a policy another name, without which the listener does not start', () => {
  assert.match(judge(RETRIES, LETTERS, {}), /add a copy of it under another name/)
})

test('the remedy for a queue without a worker excepts retry queues only while one has stopped', () => {
  const noWorker = warning('queues', 'queue later: no worker', 'start a worker')
  const [excepted] = exceptRetryQueues([noWorker, ...findingsOf({}, LETTERS, RETRIES)])
  assert.match(excepted!.next, /^start a worker, unless it is a retry queue that .* amqp policies lists$/)
  const [unchanged] = exceptRetryQueues([noWorker, ...findingsOf({ 'x-message-ttl': 4000 }, {}, {})])
  assert.deepEqual(unchanged, noWorker)
})
