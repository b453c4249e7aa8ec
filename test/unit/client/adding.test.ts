/** Which adds share a request. The test plays the cluster, so it can fail. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectToFake, refusal } from './fake-broker.ts'

const addTwo = (queue: { add(payload: unknown): Promise<unknown> }) => Promise.allSettled([queue.add(1), queue.add(2)])

test('the adds of one turn share a request', async (t) => {
  const { client, services } = await connectToFake(t, () => ({ ns: [1, 2], existed: [] }))
  await addTwo(client.queue('q'))
  assert.deepEqual(services(), ['enqueue'])
})

test('batched adds that may have taken effect all fail, and none is sent again', async (t) => {
  const { client, sent } = await connectToFake(t, () => refusal('internal', 'a bug'))
  const outcomes = await addTwo(client.queue('q'))
  assert.deepEqual(
    [outcomes.map((outcome) => outcome.status === 'rejected' && outcome.reason.code), sent('enqueue').length],
    [['internal', 'internal'], 1],
  )
})

test('an add is not overtaken by a later addMany of the same turn', async (t) => {
  const { client, sent } = await connectToFake(t, () => ({ n: 1, ns: [2], existed: [] }))
  const queue = client.queue('q')
  await Promise.all([client.call('users', {}), queue.add('first'), queue.addMany([{ payload: 'second' }])])
  assert.deepEqual(
    sent('enqueue').map(({ data }) => data.payload ?? data.jobs),
    ['first', [{ payload: 'second' }]],
  )
})
