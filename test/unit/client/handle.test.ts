/** The handle's newer methods and the worker's options, with a cluster that the test plays, so it can be older. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { waitFor } from '../../support/wait.ts'
import { connectToFake, leaseOf, refusal } from './fake-broker.ts'

const NO_QUEUE = refusal('not_found', 'there is no queue "q"; queue.set makes one')

test("an older server's refusal of a new field names the level", async (t) => {
  let description = ''
  const queue = (await connectToFake(t, () => refusal('bad_request', description))).client.queue('q')
  for (const [path, field, use] of [
    ['jobs.0', 'dedupe_until', () => queue.add(1, { dedupe: 'a', dedupeUntil: 'taken' })],
    ['data', 'dedupe_until', () => queue.schedule('s', { everyMs: 1000 }, 1, { dedupeUntil: 'closed' })],
    ['data', 'per_key', () => queue.set({ perKey: 1 })],
    ['data', 'dead_to', () => queue.set({ deadTo: 'd' })],
    ['data', 'replace', () => queue.declare()],
  ] as const) {
    description = `${path}: unknown field "${field}"`
    await assert.rejects(use(), new RegExp(`${field} needs level 16`))
  }
})

test('a job with dedupeUntil is batched only from its feature level on, so that it delays no others', async (t) => {
  for (const [level, requests] of [
    [LEVELS.fairJobs - 1, 2],
    [LEVELS.fairJobs, 1],
  ]) {
    const { client, sent } = await connectToFake(t, () => ({ level, n: 1, ns: [1, 2], existed: [] }))
    const queue = client.queue('q')
    const addTwo = () => Promise.all([queue.add(1), queue.add(2, { dedupe: 'a', dedupeUntil: 'taken' })])
    await addTwo()
    await client.call('queues', {})
    await addTwo()
    // The first two adds travel separately in any case, because the client does not know the level yet.
    assert.equal(sent('enqueue').length - 2, requests)
  }
})

test('counts reads the pages of an older server, and only a missing job is undefined', async (t) => {
  const { client } = await connectToFake(t, ({ service, data }) => {
    if (service !== 'queues') return data.queue === 'q' ? NO_QUEUE : refusal('expired', 'gone')
    return data.after ? { queues: [{ queue: 'b', dead: 2 }], next: null } : { queues: [{ queue: 'a' }], next: 'a' }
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

test('isLast warns once if the cluster cannot say it, and onDone hears only of stored results', async (t) => {
  const canSay = { level: LEVELS.fairJobs }
  const cannotSay = { level: LEVELS.fairJobs - 1 }
  const replies: Data[] = [canSay, { ...canSay, last: true }, { alone: true }, cannotSay, {}]
  const takes = replies.map((more, index) => leaseOf(index + 1, more))
  const { client, warnings } = await connectToFake(t, ({ service, data }) => {
    if (service === 'queue.take') return takes.shift() ?? null
    // A slow machine makes the worker give a lease back.
    if (data.released) takes.unshift(leaseOf(Number(data.lease), replies[Number(data.lease) - 1]))
    return data.lease === 4 ? refusal('lease_lost', 'gone') : {}
  })
  const done: unknown[] = []
  const options = { onDone: (result: unknown) => done.push(result), onError() {} }
  client.work('q', options, (job) => `${job.n} ${job.isLast} ${warnings.length}`)
  await waitFor(() => done.length >= 4, 'the results')
  assert.deepEqual(done, ['1 false 0', '2 true 0', '3 true 0', '5 false 1'])
})

test('an ambiguous schedule gives its times and a warning', async (t) => {
  const problem = { reason: 'ambiguous', description: 'it has no summer time' }
  const { client, warnings } = await connectToFake(t, () => ({ status: 'OK', times: [1000], problem }))
  const { times } = await client.queue('q').schedule('s', { cron: '@daily', timezone: 'EST' }, 1)
  assert.deepEqual([times, warnings], [[new Date(1000)], ['a schedule is ambiguous, so check its times']])
})
