/** What a worker does about jobs that are postponed, dropped, or left behind by a crash. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { WorkflowHandler } from '../../../src/client/client.ts'
import { numbers, workflowTest } from './scene.ts'

const prioritiesOf = (items: object[]) => items.map((item) => ('priority' in item ? item.priority : 0))

const POSTPONING: WorkflowHandler[] = [
  (job) => job.postpone(2000),
  async (job) => job.postpone(2000),
  (job) => assert.throws(() => job.postpone(2000)),
  (job) =>
    sleep(1)
      .then(() => job.postpone(2000))
      .catch(() => assert.fail('another error')),
]

workflowTest('a postponed job is neither done nor failed, however its handler ends', async ({ queue }) => {
  const calls = await queue('calls', { attempts: 1 })
  let isThrottled = true
  calls.work({ onError: assert.ifError }, (job) =>
    isThrottled ? POSTPONING[job.payload as number]!(job) : job.attempt,
  )
  const jobs = await calls.addMany(POSTPONING.map((_, payload) => ({ payload })))
  await sleep(1500)
  isThrottled = false
  assert.equal((await calls.counts()).delayed, jobs.length)
  for (const job of jobs) assert.equal(await job.result(), 1)
})

workflowTest('wholeKey also holds the jobs of the key that the worker has not begun', async ({ queue }) => {
  const calls = await queue('calls', { perKey: 10 })
  const jobs = await calls.addMany([...'aaaaaaaabb'].map((key) => ({ payload: null, key })))
  const begun: unknown[] = []
  calls.work({ concurrency: 5 }, (job) => begun.push(job.key) === 1 && job.postpone(3000, { wholeKey: true }))
  await sleep(2500)
  assert.equal(begun.join(''), 'abb')
  await Promise.all(jobs.map((job) => job.result()))
  assert.equal(begun.length, 11)
})

for (const [what, jobMs, dropped, expected] of [
  ['has not begun', 200, 4, '0123567'],
  ['runs', 200, 0, '01234567'],
  ['ends before the worker knows', 0, 0, '01234567'],
] as const)
  workflowTest(`the neighbours of a dropped job that ${what} run once, in order`, async ({ queue }) => {
    const transfers = await queue('transfers', { serial: true })
    const jobs = await transfers.addMany(numbers(8).map((payload) => ({ payload })))
    const begun: unknown[] = []
    let answer: unknown
    transfers.work({ concurrency: 8 }, async (job) => {
      if (begun.push(job.payload) === 1) answer = await transfers.drop(jobs[dropped]!.n)
      await sleep(jobMs)
    })
    await jobs[7]!.result()
    assert.deepEqual([begun.join(''), answer], [expected, { leased: [jobs[dropped]!.n] }])
  })

workflowTest('a dropped step leaves no rejection unhandled in async functions', async ({ queue, messages, flows }) => {
  const parents = await flows('parents')
  const steps = await queue('steps')
  const caught = new Promise((resolve) =>
    parents.work(async (job) => {
      const run = async (name: string) => await job.step(name, steps, null)
      const first = run('a')
      const second = run('b')
      await first.then(() => second).catch(resolve)
    }),
  )
  await parents.add(null)
  await sleep(500)
  await steps.drop((await messages('steps'))[1]!.n)
  await sleep(5000)
  steps.work(() => {})
  assert.match(String(await caught), /job_dropped/)
})

workflowTest('suspects run alone only until they are parked', async ({ client, flows, queue }) => {
  const [orders, mails] = [await flows('orders', { attempts: 2, leaseMs: 2000 }), await queue('mails')]
  for (const payload of numbers(10)) await orders.add(payload)
  await client.call('queue.take', { queue: 'orders', max: 10, workflow: true, waits: true })
  await sleep(3000)
  const seen: string[] = []
  orders.work({ concurrency: 100 }, async (job) => {
    seen.push('begins')
    await sleep(100)
    seen.push('waits')
    await job.step('remind', mails, null)
  })
  await orders.add('new')
  await sleep(3000)
  assert.deepEqual(
    seen,
    numbers(11).flatMap(() => ['begins', 'waits']),
  )
})

workflowTest("get gives a job's payload, key and meta, also if it is large or done", async ({ queue }) => {
  const charges = await queue('charges')
  charges.work(() => {})
  for (const sent of [{ order: 2n ** 60n }, 'x'.repeat(300_000)]) {
    const job = await charges.add(sent, { key: 'ana', meta: { a: 1 } })
    await job.result()
    const { payload, key, meta } = (await charges.get(job.n))!
    assert.deepEqual([payload, key, meta], [sent, 'ana', { a: 1 }])
  }
})

workflowTest('a step inherits a priority, unless it has one', async ({ flows, queue, messages }) => {
  const [parents, steps] = [await flows('parents'), await queue('steps')]
  parents.work((job) => {
    for (const priority of [undefined, 0]) void job.step(`${priority}`, steps, null, { priority })
  })
  await (await parents.add(null, { priority: 7 })).result()
  assert.deepEqual(prioritiesOf(await messages('steps')), [7, 0])
})

workflowTest('send keeps a priority beside a key where it can', async ({ queue, messages }) => {
  const [senders] = [await queue('senders'), await queue('fair', { perKey: 1 }), await queue('ordered')]
  senders.work((job) => job.send(job.payload as string, null, { key: 'k', priority: 3 }))
  for (const channel of ['fair', 'ordered']) await (await senders.add(channel)).result()
  assert.deepEqual(prioritiesOf([...(await messages('fair')), ...(await messages('ordered'))]), [3, 0])
})
