/** The keys and paths of a workflow stay the same over restores and deployments, and a signal answers one question. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { WorkflowFunction } from '../../../src/client/client.ts'
import { numbers, QUIET, workflowTest } from './scene.ts'

workflowTest('the ids of runs and steps follow the id of their workflow, whatever its number', async (scene) => {
  /** As after a restore, the queues know nothing of earlier calls. */
  async function keysOf(...ids: string[]): Promise<Record<string, unknown[]>> {
    const [orders, legs, payouts] = [
      await scene.flows('orders'),
      await scene.flows('legs'),
      await scene.queue('payouts'),
    ]
    const workers = [
      payouts.work(({ id }) => id),
      legs.work((job) => job.run('charge', ({ id }) => id)),
      orders.work(async (job) => [
        ...(await Promise.all(numbers(2).map(() => job.run('charge', ({ id }) => id)))),
        await job.step('charge', payouts, null),
        await job.step('leg', legs, null),
      ]),
    ]
    const keys: Record<string, unknown[]> = {}
    for (const id of ids) keys[id] = (await (await orders.start(id, null)).result()) as unknown[]
    await Promise.all(workers.map((worker) => worker.stop()))
    for (const queue of ['orders', 'legs', 'payouts']) await scene.client.call('queue.delete', { queue })
    return keys
  }
  const [monday, tuesday] = [await keysOf('a', 'b'), await keysOf('c', 'a')]
  assert.deepEqual(tuesday.a, monday.a)
  assert.equal(new Set([monday.a, monday.b, tuesday.c].flat()).size, 12)
})

workflowTest('the id of a failed run stays while a worker of 0.5.0 takes other workflows', async (scene) => {
  const [orders, ids] = [await scene.flows('orders', { backoffMs: 20_000 }), new Set<string>()]
  async function workAsOldWorker(): Promise<void> {
    const { n } = await orders.add(null)
    const { lease } = await scene.client.call('queue.take', { queue: 'orders', workflow: true, waits: true })
    await scene.client.call('queue.finish', { queue: 'orders', lease: lease!, done: [{ n }] })
  }
  const handler: WorkflowFunction = (job) =>
    job.run('charge', ({ id, attempt }) => ids.add(id) && attempt === 1 && Promise.reject(new Error('no answer')))
  await workAsOldWorker()
  const worker = orders.work(QUIET, handler)
  const { n, result } = await orders.add(null)
  await sleep(1000)
  await worker.stop()
  await workAsOldWorker()
  orders.work(QUIET, handler)
  await result()
  assert.match([...ids].join(), new RegExp(`^${n}-[0-9a-f]{24}$`))
})

for (const changed of [
  ['rui', 'ana', 'eva'],
  ['ana', 'eva', 'rui'],
])
  workflowTest(`a loop of repeated steps that becomes ${changed} diverges, and sends nothing`, async (scene) => {
    const [reminders, mails, sent] = [await scene.flows('reminders'), await scene.queue('mails'), [] as unknown[]]
    const original = ['ana', 'rui', 'eva']
    let users = original
    mails.work(({ payload }) => sent.push(payload))
    reminders.work(async (job) => {
      for (const user of users) await job.step('mail', mails, user).then(() => job.waitFor('next'))
    })
    const { id, result } = await reminders.add(null)
    await reminders.signal(id, 'next')
    await sleep(5000)
    users = changed
    for (const _ of numbers(2)) await reminders.signal(id, 'next')
    await sleep(3000)
    assert.match((await reminders.get(id))!.error!, /the step "mail" repeats, and has another payload/)
    users = original
    await result()
    assert.deepEqual(sent, original)
  })

workflowTest('a workflow that an old worker cannot follow goes on under a new one', async ({ flows, cluster }) => {
  const orders = await flows('orders', { attempts: 1 })
  const oldCode: WorkflowFunction = (job) => job.run('ship', () => 'shipped')
  const newCode: WorkflowFunction = async (job) => [await oldCode(job), await job.waitFor('delivered')]
  const first = orders.work(newCode)
  const { id, result } = await orders.add(null)
  await sleep(1000)
  await first.stop()
  const old = orders.work(oldCode)
  await orders.signal(id, 'delivered', 'today')
  await sleep(100_000)
  assert.equal((await orders.get(id))!.diverged, true)
  // The pauses are 5, 5, 10, 20 and 40 s.
  assert.equal(cluster.log.lines.filter(({ diverged }) => diverged !== undefined).length, 6)
  await old.stop()
  orders.work(newCode)
  assert.deepEqual(await result(), ['shipped', 'today'])
})

workflowTest('a late approval is refused, and the next question takes its own', async ({ flows }) => {
  const [agents, tools] = [await flows('agents'), [] as string[]]
  agents.work(async (job) => {
    for (const tool of ['read', 'delete', 'report']) {
      await job.run('think', () => sleep(4000))
      if (await job.waitFor('approval', { timeoutMs: 2000 }).catch(() => false))
        await job.run('tool', () => tools.push(tool))
    }
  })
  const { id, result } = await agents.add(null)
  await sleep(8000)
  await assert.rejects(agents.signal(id, 'approval', true), { code: 'expired' })
  await sleep(9000)
  assert.equal((await agents.signal(id, 'approval', true)).taken, true)
  await result()
  assert.deepEqual(tools, ['report'])
})

workflowTest('a workflow that has died of a time-out keeps a late signal for its retry', async ({ flows }) => {
  const claims = await flows('claims')
  claims.work(QUIET, (job) => job.waitFor('approval', { timeoutMs: 1 }))
  const { id, result } = await claims.add(null)
  await assert.rejects(result(), /wait_timeout/)
  await claims.signal(id, 'approval', 'late')
  await claims.retry(id)
  assert.equal(await result(), 'late')
})

workflowTest('one approval runs one tool, although a later run reads it', async ({ flows }) => {
  const [agents, tools] = [await flows('agents'), [] as string[]]
  agents.work(async (job) => {
    for (const tool of ['read', 'write', 'delete']) {
      const ask = () =>
        job
          .all(
            () => job.waitFor('approval'),
            () => job.run('mail', () => 'sent'),
          )
          .then(([answer]) => answer)
      const isApproved = await job.race(ask, () => job.sleep('window', 3000))
      await job.sleep('pause', 1000)
      await job.run('decide', () => void (isApproved && tools.push(tool)))
    }
  })
  const { id, result } = await agents.add(null)
  await sleep(1000)
  await agents.signal(id, 'approval', true)
  await result()
  assert.deepEqual(tools, ['read'])
})

workflowTest('a scheduled workflow is reached by the id that its handler sees', async ({ flows }) => {
  const [payrolls, ids] = [await flows('payrolls'), [] as string[]]
  payrolls.work((job) => job.run('mail', () => ids.push(job.id)).then(() => job.waitFor('approval')))
  await payrolls.schedule('nightly', { cron: '* * * * *' }, null)
  await sleep(125_000)
  await payrolls.unschedule('nightly')
  assert.ok(ids.length >= 2)
  for (const id of ids) {
    assert.match(id, /^nightly \d{4}-\d\d-\d\dT\d\d:\d\dZ$/)
    await payrolls.signal(id, 'approval', id)
    assert.equal(await payrolls.result(id), id)
  }
  const { length } = ids
  await sleep(65_000)
  assert.equal(ids.length, length)
})

workflowTest(
  'a list has the workflows of a state and a key, over all pages and the backlog',
  async ({ flows }) => {
    const orders = await flows('orders', { attempts: 1 })
    const idsOf = async (options: object) => (await orders.list(options)).map(({ id }) => id).sort()
    const worker = orders.work(QUIET, (job) =>
      job.payload === 'parked' ? job.waitFor('never') : job.payload === 'dead' && Promise.reject(new Error('no')),
    )
    for (const state of ['done', 'parked', 'dead', 'dropped'])
      await orders.start(state, state, { key: state, delayMs: 500 })
    await orders.cancel('dropped')
    await sleep(2000)
    await worker.stop()
    for (const state of ['done', 'parked', 'dead', 'dropped']) {
      assert.deepEqual([await idsOf({ state }), await idsOf({ state, key: state })], [[state], [state]])
      assert.deepEqual(await idsOf({ state, key: 'other' }), [])
    }
    const waiting = numbers(250).map((i) => `order ${i}`)
    await Promise.all(waiting.map((id, i) => orders.start(id, null, { key: `customer ${i % 100}` })))
    assert.deepEqual(await idsOf({ state: 'waiting' }), waiting.toSorted())
    assert.deepEqual(await idsOf({ key: 'customer 7' }), ['order 107', 'order 207', 'order 7'])
    assert.deepEqual([(await idsOf({})).length, (await idsOf({ limit: 3 })).length], [252, 3])
    for (const bad of [{ state: 'lost' }, { limit: 0 }, { text: 'a' }]) await assert.rejects(idsOf(bad), TypeError)
  },
  { sizes: { ready: 20, tail: 10, load: 10 } },
)
