/** What the library's errors say about their cause. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { freePorts } from '../../support/cluster/ports.ts'
import { start, unavailable } from './calls-harness.ts'

test('a timeout includes the refusal of an earlier attempt', () => {
  const { table, sent, add, reply } = start()
  const outcome = add('sum')
  table.flush(0)
  table.sweep(5000)
  assert.equal(sent.length, 2)
  reply(sent[0]!, () => ({ ...unavailable(), description: 'no server is connected to the broker' }), 10_000)
  table.sweep(15_000)
  assert.equal(outcome.error?.message, 'timeout: no reply to sum in time: no server is connected to the broker')
})

test('a call that finds no worker until its deadline times out with that reason', () => {
  const { table, sent, add, reply } = start()
  const outcome = add('mean', {}, 50)
  table.flush(0)
  reply(sent[0]!, () => ({ ...unavailable(), description: 'no worker for mean' }), 1)
  assert.equal(outcome.error?.message, 'timeout: no worker for mean')
  assert.equal(outcome.error.reason, 'no_worker')
})

test('a timeout says when there is no broker', async (t) => {
  const client = connect({ broker: `tcp://127.0.0.1:${(await freePorts(1))[0]}` })
  t.after(() => client.close(0))
  await assert.rejects(client.call('users', {}, { deadlineMs: 50 }), /timeout: .*no connection to a broker$/)
})
