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

test('after a reply with `more`, the finish takes the next job, which begins after `onDone`', async (t) => {
  const replies = [leaseOf(1, { more: true }), leaseOf(2, { more: true }), { status: 'OK' }]
  const { client, services, sent } = await connectToFake(t, () => replies.shift() ?? null)
  const steps: string[] = []
  const onDone = (result: unknown) => void steps.push(`done ${result}`)
  client.work('q', { concurrency: 1, onDone }, ({ n }) => steps.push(`run ${n}`) && n)
  await waitFor(() => services().length === 4, 'the take after the finish that got no job')
  assert.equal(services().join(' ').replaceAll('queue.', ''), 'take finish finish take')
  const maxima = sent('queue.finish').map(({ data }) => data.max)
  assert.deepEqual(
    [steps, maxima],
    [
      ['run 1', 'done 1', 'run 2', 'done 2'],
      [1, 1],
    ],
  )
})

test('a finish with a follow-up or a long result takes no jobs, and a take follows it at once', async (t) => {
  let takes = 0
  const { client, sent } = await connectToFake(t, ({ service }) => {
    if (service !== 'queue.take') return { status: 'OK' }
    return ++takes <= 2 ? leaseOf(takes, { more: true }) : null
  })
  client.work('q', (job) => (job.n === 1 ? job.send('next', {}) : 'x'.repeat(100_000)))
  await waitFor(() => takes === 3, 'the third take')
  assert.deepEqual(
    sent('queue.finish').map(({ data }) => data.max),
    [undefined, undefined],
  )
})

test('a worker that stops releases the jobs that its finish has taken', async (t) => {
  const { client, sent } = await connectToFake(t, ({ service, data }) => {
    if (service === 'queue.take') return leaseOf(1, { more: true })
    if (data.max !== undefined) void worker.stop()
    return data.max === undefined ? { status: 'OK' } : leaseOf(2, { more: true })
  })
  const ran: number[] = []
  const worker = client.work('q', ({ n }) => void ran.push(n))
  await worker.done
  const { released, max } = sent('queue.finish')[1]!.data
  assert.deepEqual([ran, released, max], [[1], [2], undefined])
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
