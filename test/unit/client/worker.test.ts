/** When a worker and `add` make their requests. The test plays the cluster, so it can hold an answer back. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { waitFor } from '../../support/wait.ts'
import { type Answer, fakeBroker } from './fake-broker.ts'

async function start(t: TestContext, answer: Answer) {
  const fake = await fakeBroker(answer)
  const client = connect({ broker: fake.url })
  t.after(async () => {
    await client.close(0)
    fake.close()
  })
  const sent = (service: string) => fake.bodies.flat().filter((one) => one.service === service)
  return { client, sent, services: () => fake.bodies.flat().map(({ service }) => service) }
}

const leaseOf = (n: number, more: Data = {}): Data => ({
  status: 'OK',
  lease: n,
  lease_ms: 60_000,
  timestamp: 0,
  until: 60_000,
  jobs: [{ n, attempt: 1, payload: n }],
  ...more,
})

/** Gives out two jobs, and does not answer the finish of the first until it is told to. */
async function startHolding(t: TestContext) {
  const state = { takes: 0, answers: false, ran: [] as number[] }
  const started = await start(t, ({ service, data }) => {
    if (service === 'queue.take') return ++state.takes <= 2 ? leaseOf(state.takes) : null
    return data.lease === 1 && !state.answers ? null : { status: 'OK' }
  })
  const worker = started.client.work('q', ({ n }) => void state.ran.push(n))
  // The worker has had the second job for a while when it repeats the finish.
  await waitFor(() => started.sent('queue.finish').length >= 2, 'the repeated finish')
  return { ...started, state, worker }
}

test('the next take follows the finish, but a worker with a concurrency of 1 runs its job only after the answer', async (t) => {
  const { state, services } = await startHolding(t)
  assert.deepEqual(services().slice(0, 4), ['queue.take', 'queue.finish', 'queue.take', 'queue.finish'])
  assert.deepEqual([state.ran, state.takes], [[1], 2])
  state.answers = true
  await waitFor(() => state.ran.length === 2, 'the second job')
})

test('a worker that stops gives back the job that waits for that answer', async (t) => {
  const { state, sent, worker } = await startHolding(t)
  const stopped = worker.stop()
  state.answers = true
  await stopped
  assert.deepEqual([state.ran, sent('queue.finish').find(({ data }) => data.lease === 2)!.data.released], [[1], [2]])
})

test('after a lease that was full, a worker has four small takes under way', async (t) => {
  let takes = 0
  const { client, sent } = await start(t, ({ service }) => {
    if (service !== 'queue.take') return { status: 'OK' }
    return ++takes === 1 ? leaseOf(1, { full: true }) : null
  })
  client.work('q', { concurrency: 1000 }, () => {})
  await waitFor(() => takes >= 5, 'the takes')
  assert.deepEqual(
    sent('queue.take').map(({ data }) => data.max),
    [500, 2, 2, 2, 2],
  )
})

const addTwo = (queue: { add(payload: unknown): Promise<unknown> }) => Promise.allSettled([queue.add(1), queue.add(2)])

test('no adds are gathered for a cluster whose rules do not have many jobs yet', async (t) => {
  const { client, sent } = await start(t, ({ service }) => (service === 'queues' ? { stacks: false } : { n: 1 }))
  for (let i = 0; i < 3; i++) await addTwo(client.queue('q'))
  assert.deepEqual([sent('enqueue').map(({ data }) => data.payload), sent('queues').length], [[1, 2, 1, 2, 1, 2], 1])
})

test('gathered adds that may have taken effect all fail, and none is sent again', async (t) => {
  const { client, sent } = await start(t, ({ service, data }) => {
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
