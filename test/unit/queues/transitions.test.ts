/** The assertions of a job's state machine, and the two judges of a death. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDead } from '../../../src/services/queues/attempts.ts'
import { transition } from '../../../src/services/queues/transitions.ts'
import { DETACHED, LEASED } from '../../../src/services/queues/types.ts'
import { createBench } from './harness.ts'

function leaseLastAttempt() {
  const { call, state } = createBench({})
  call('queue.set', { queue: 'q', attempts: 1 })
  const { n } = call('enqueue', { channel: 'q', payload: 1 })
  const { until } = call('queue.take', { queue: 'q' })
  const queue = state.queues.byName.get('q')!
  return { call, queue, job: queue.jobs.get(n)!, until }
}

test('no job is leased twice, or comes back once it is closed', () => {
  const { call, queue, job } = leaseLastAttempt()
  assert.throws(() => transition(queue, job, LEASED), /of queue "q" is LEASED, and cannot become LEASED/)
  assert.equal(call('queue.drop', { queue: 'q', jobs: [job.n] }).status, 'OK')
  assert.throws(() => transition(queue, job, DETACHED), /is CLOSED, and cannot become DETACHED/)
})

test('an outage delays a death for the server that has seen it, but not for an event', () => {
  const { queue, job, until } = leaseLastAttempt()
  Object.assign(queue.uptime, { settledAt: 0, provenAt: until, outageAt: until, graceUntil: until + 100 })
  const judged = (now: number): boolean[] => [isDead(queue, job, now, 'event'), isDead(queue, job, now, 'server')]
  assert.deepEqual(judged(until - 1), [false, false])
  assert.deepEqual(judged(until), [true, false])
  assert.deepEqual(judged(until + 100), [true, true])
})
