/** Which adds share a request. The test plays the cluster, so it can be an older one, or fail. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectToFake } from './fake-broker.ts'

const addTwo = (queue: { add(payload: unknown): Promise<unknown> }) => Promise.allSettled([queue.add(1), queue.add(2)])

test('adds are not batched for a cluster whose feature level allows only one job in a request', async (t) => {
  const { client, sent } = await connectToFake(t, ({ service }) =>
    service === 'queues' ? { stacks: false } : { n: 1 },
  )
  for (let i = 0; i < 3; i++) await addTwo(client.queue('q'))
  assert.deepEqual([sent('enqueue').map(({ data }) => data.payload), sent('queues').length], [[1, 2, 1, 2, 1, 2], 1])
})

test('batched adds that may have taken effect all fail, and none is sent again', async (t) => {
  const { client, sent } = await connectToFake(t, ({ service, data }) => {
    if (service === 'queues') return { stacks: true }
    return data.jobs ? { status: 'erro', code: 'internal', description: 'a bug', retriable: false } : { n: 1 }
  })
  await addTwo(client.queue('q'))
  await client.call('queues', {})
  const outcomes = await addTwo(client.queue('q'))
  assert.deepEqual(
    [outcomes.map((outcome) => outcome.status === 'rejected' && outcome.reason.code), sent('enqueue').length],
    [['internal', 'internal'], 3],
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
