/** Waits beside full memory, a full disk and schedules. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { numbers, workflowTest } from './scene.ts'

workflowTest(
  'a workflow without room for its wait is postponed, and finishes when others have',
  async ({ cluster, story, flows }) => {
    const orders = await flows('orders', { attempts: 1 })
    const jobs = await Promise.all(numbers(20).map((payload) => orders.add(payload)))
    Object.defineProperty(cluster.servers[0]!.state.queues, 'accepted', { get: () => 5, set() {} })
    orders.work(async (job) => {
      await job.sleep('nap', 5000).catch(assert.fail)
      return job.attempt
    })
    await sleep(4000)
    const last = await story('orders', jobs.at(-1)!.n)
    assert.deepEqual([last.state, last.parked], ['delayed', undefined])
    assert.deepEqual(await Promise.all(jobs.map((job) => job.result())), Array(20).fill(1))
  },
  { servers: 1 },
)

workflowTest(
  'on a full disk, workflows park, get the signals that they await, and finish',
  async ({ cluster, flows }) => {
    const orders = await flows('orders', { attempts: 1 })
    const order = await orders.add(null)
    for (const server of cluster.servers) server.setDisk('full')
    orders.work((job) => job.sleep('nap', 1000).then(() => job.waitFor('approval')))
    await sleep(3000)
    assert.equal((await orders.counts()).parked, 1)
    await assert.rejects(orders.signal(order.id, 'unasked'), /disk/)
    await orders.signal(order.id, 'approval', 'yes')
    assert.equal(await order.result(), 'yes')
  },
)

workflowTest(
  'a parked workflow holds up its schedule without overlap until it has ended',
  async ({ client, messages, flows }) => {
    const reports = await flows('reports')
    reports.work((job) => job.waitFor('go'))
    await client.queue('reports').schedule('often', { everyMs: 1000 }, null, { overlap: false })
    await sleep(10_000)
    const added = await messages('reports')
    assert.equal(added.length, 1)
    await client.call('queue:signal', { queue: 'reports', n: added[0]!.n, name: 'go' })
    await sleep(10_000)
    assert.equal((await messages('reports')).length, 2)
  },
)

workflowTest('a timer that outlives a parked attempt adds no step', async ({ queue, flows }) => {
  const orders = await flows('orders')
  const mails = await queue('mails')
  const aborted: boolean[] = []
  orders.work((job) => {
    setTimeout(() => aborted.push(job.signal.aborted) && job.step('late', mails, null), 1000)
    return job.waitFor('go')
  })
  await orders.add(null)
  await sleep(3000)
  assert.deepEqual([aborted, (await mails.counts()).waiting], [[true], 0])
})
