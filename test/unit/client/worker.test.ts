/** When a worker makes its requests. The test plays the cluster, so it can delay an answer. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { waitFor } from '../../support/wait.ts'
import { connectToFake, leaseOf } from './fake-broker.ts'

test('the next take follows the finish, and its job runs when that is answered', async (t) => {
  let takes = 0
  const { client, services } = await connectToFake(t, ({ service }) => {
    if (service !== 'queue.take') return { status: 'OK' }
    return ++takes <= 2 ? leaseOf(takes) : null
  })
  const ran: number[] = []
  client.work('q', ({ n }) => void ran.push(n))
  await waitFor(() => takes === 3, 'the third take')
  assert.deepEqual([ran, services().join(' ').replaceAll('queue.', '')], [[1, 2], 'take finish take finish take'])
})

test('while a finish is not answered, a worker with a concurrency of 1 runs no job, and gives the next back', async (t) => {
  const state = { takes: 0, answers: false, ran: [] as number[] }
  const { client, sent } = await connectToFake(t, ({ service, data }) => {
    if (service === 'queue.take') return ++state.takes <= 3 ? leaseOf(state.takes) : null
    return data.lease === 1 && !state.answers ? null : { status: 'OK' }
  })
  client.work('q', ({ n }) => void state.ran.push(n))
  const finishes = (lease: number) => sent('queue.finish').filter(({ data }) => data.lease === lease)
  await waitFor(() => finishes(1).length >= 2 && finishes(2).length > 0, 'the repeated finish')
  assert.deepEqual([state.ran, state.takes, finishes(2)[0]!.data.released], [[1], 2, [2]])
  state.answers = true
  await waitFor(() => state.ran.length === 2, 'the next job')
  assert.deepEqual(state.ran, [1, 3])
})

test('after a lease that was full, a worker has four small takes under way', async (t) => {
  let takes = 0
  const { client, sent } = await connectToFake(t, ({ service }) => {
    if (service !== 'queue.take') return { status: 'OK' }
    return ++takes === 1 ? leaseOf(1, { full: true }) : null
  })
  client.work('q', { concurrency: 1000 }, () => {})
  await waitFor(() => takes >= 5, 'the takes')
  assert.deepEqual(
    sent('queue.take').map(({ data }) => data.max),
    // The first take asks for half of the concurrency. After a full reply with one job, each asks for twice that
    // number.
    [500, 2, 2, 2, 2],
  )
})
