/** What `doctor` says of a queue whose policy an upgrade has changed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { judgeChoices } from '../../../src/cli/commands/doctor/policies.ts'
import { withListener } from '../../../src/platform/net/census.ts'
import { hashedNameOf } from '../../../src/platform/text/amqp-names.ts'
import type { AmqpOpenChoice, AmqpReport } from '../../../src/protocol/console/amqp.ts'

const LETTERS = { 'x-dead-letter-exchange': 'work' }
const RETRIES = { ...LETTERS, 'x-message-ttl': 4000 }

type Arguments = Record<string, unknown>

const choiceOf = (earlier: Arguments, inForce: Arguments, ifAccepted: Arguments): AmqpOpenChoice => ({
  vhost: '/',
  queue: 'later',
  earlier_policy: 'retry',
  policy: null,
  earlier_arguments: earlier,
  arguments: inForce,
  arguments_if_accepted: ifAccepted,
})

const judge = (...choice: Parameters<typeof choiceOf>): string =>
  JSON.stringify(judgeChoices({ total: 1, items: [choiceOf(...choice)] }))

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

test('only the queue that has stopped is marked for the commands and the console', () => {
  const hashed = hashedNameOf({ vhost: 'shop', name: 'later' })
  const marked = (choice: AmqpOpenChoice): string[] => {
    const queues = ['later', 'mail', hashed].map((queue) => ({ queue, workers: [], troubles: [] }))
    const report = { open_choices: { total: 1, items: [choice] } } as AmqpReport
    return withListener(queues, report).flatMap(({ queue, expiry_stopped: isStopped }) => (isStopped ? queue : []))
  }
  assert.deepEqual(marked(choiceOf({}, LETTERS, RETRIES)), ['later'])
  assert.deepEqual(marked({ ...choiceOf({}, LETTERS, RETRIES), vhost: 'shop' }), [hashed])
  assert.deepEqual(marked(choiceOf({ 'x-message-ttl': 4000 }, {}, {})), [])
})
