/** The handle's methods and the worker's options, with a cluster that the test plays. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { waitFor } from '../../support/wait.ts'
import { connectToFake, leaseOf, refusal } from './fake-broker.ts'

const NO_QUEUE = refusal('not_found', 'there is no queue "q"; queue.set makes one')

test('counts and get name a missing queue, and only a missing job is undefined', async (t) => {
  const { client } = await connectToFake(t, ({ service, data }) => {
    if (service !== 'queues') return data.queue === 'q' ? NO_QUEUE : refusal('expired', 'gone')
    return { queues: data.queue === 'b' ? [{ queue: 'b', dead: 2 }] : [], next: null }
  })
  assert.deepEqual([(await client.queue('b').counts()).dead, await client.queue('b').get(1)], [2, undefined])
  await assert.rejects(client.queue('q').counts(), { reason: 'unknown_queue' })
  await assert.rejects(client.queue('q').get(1), { reason: 'unknown_queue' })
})

test('a worker without its queue names waitForQueue, and with that asks again under a new id', async (t) => {
  const takes = [NO_QUEUE, NO_QUEUE, leaseOf(1)]
  const { client, sent, warnings } = await connectToFake(t, ({ service }) =>
    service === 'queue.take' ? (takes.shift() ?? null) : {},
  )
  await assert.rejects(client.work('q', () => {}).done, { code: 'not_found', message: /waitForQueue$/ })
  await new Promise((resolve) => client.work('q', { waitForQueue: true }, resolve))
  assert.deepEqual(warnings, ['the queue does not exist yet, and the worker waits for it'])
  assert.notEqual(sent('queue.take')[1]!.id, sent('queue.take')[2]!.id)
})

test('isLast is true for a last attempt and a suspect, and onDone hears only of stored results', async (t) => {
  const replies: Data[] = [{}, { last: true }, { alone: true }, {}, {}]
  const takes = replies.map((more, index) => leaseOf(index + 1, more))
  const { client } = await connectToFake(t, ({ service, data }) => {
    if (service === 'queue.take') return takes.shift() ?? null
    // A slow machine makes the worker give a lease back.
    if (data.released) takes.unshift(leaseOf(Number(data.lease), replies[Number(data.lease) - 1]))
    return data.lease === 4 ? refusal('lease_lost', 'gone') : {}
  })
  const done: unknown[] = []
  const options = { onDone: (result: unknown) => done.push(result), onError() {} }
  client.work('q', options, (job) => `${job.n} ${job.isLast}`)
  await waitFor(() => done.length >= 4, 'the results')
  assert.deepEqual(done, ['1 false', '2 true', '3 true', '5 false'])
})

test('an ambiguous schedule gives its times and a warning', async (t) => {
  const problem = { reason: 'ambiguous', description: 'it has no summer time' }
  const { client, warnings } = await connectToFake(t, () => ({ status: 'OK', times: [1000], problem }))
  const { times } = await client.queue('q').schedule('s', { cron: '@daily', timezone: 'EST' }, 1)
  assert.deepEqual([times, warnings], [[new Date(1000)], ['a schedule is ambiguous, so check its times']])
})

test('a plain worker asks for no job with waits, and logs once why the cluster keeps such jobs', async (t) => {
  const kept = { ...refusal('unavailable', 'job 1 has waited'), retriable: true, reason: 'needs_waits' }
  const takes = [kept, kept, leaseOf(2, { warning: 'convert the queue' }), leaseOf(3, { warning: 'convert the queue' })]
  const { client, sent, warnings } = await connectToFake(t, ({ service }) =>
    service === 'queue.take' ? (takes.shift() ?? null) : {},
  )
  client.work('q', () => {})
  await waitFor(() => sent('queue.finish').length >= 2, 'both leases')
  assert.deepEqual([sent('queue.take')[0]!.data.waits, warnings.slice(1)], [false, ['convert the queue']])
  assert.match(warnings[0]!, /compasso queue convert NAME/)
})

test("a job's number in place of a workflow's id names the way to signal a converted job", async (t) => {
  const { client } = await connectToFake(t, () => ({}))
  await assert.rejects(client.workflow('q').signal(17 as never, 'approval'), /got 17; .*'queue:signal', \{ queue, n,/)
})
