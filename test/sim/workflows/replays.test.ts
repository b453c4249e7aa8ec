import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { numbers, workflowTest } from './scene.ts'

workflowTest('a replay gets the stored step whatever its payload, and diverges for another queue', async (scene) => {
  const [bills, pay, other] = [await scene.flows('bills'), await scene.queue('pay'), await scene.queue('other')]
  for (const one of [pay, other]) one.work(({ payload }) => payload)
  const [queues, results] = [[pay, pay, other], [] as unknown[]]
  bills.work(async (job) => {
    results.push(await job.step('charge', queues[results.length]!, results.length))
    for (const _ of numbers(2)) await job.sleep('replay', 1000)
  })
  const { id } = await bills.add(null)
  await sleep(10_000)
  assert.match((await bills.get(id))!.error!, /to the queue "other", but it is recorded for "pay"/)
  assert.deepEqual([results, await scene.messages('other')], [[0, 0], []])
})

workflowTest(
  'a replay outlives the memory of dedupe names',
  async ({ flows, queue, counts }) => {
    const [parents, steps] = [await flows('parents'), await queue('steps')]
    steps.work({ concurrency: 9 }, ({ payload }) => payload)
    parents.work(async (job) => {
      const results = await Promise.all(numbers(40).map((i) => job.step(`${i}`, steps, i)))
      await job.sleep('replay', 1000)
      return results
    })
    assert.deepEqual([await (await parents.add(null)).result(), (await counts('steps')).done], [numbers(40), 40])
  },
  { sizes: { dedupe: 4 } },
)

workflowTest(
  'steps without await are stored before their parent is done',
  async ({ queue, messages, warnings, flows }) => {
    const [orders, mails] = [await flows('orders'), await queue('mails')]
    orders.work((job) => {
      job.step('plain', mails, 'ana')
      numbers(2).forEach(async (i) => {
        await job.step(`${i}`, mails, i)
      })
      return 'ok'
    })
    assert.equal(await (await orders.add(null)).result(), 'ok')
    assert.deepEqual(
      (await messages('mails')).map(({ payload }) => payload),
      ['ana', 0, 1],
    )
    assert.match(warnings(), /a handler has ended before a run or step/)
  },
)

workflowTest('3,000 steps and their replay take few requests', async ({ cluster, queue, flows }) => {
  const [parents, steps] = [await flows('parents'), await queue('steps')]
  let requests = 0
  cluster.network.onSend = ({ owner }, bytes) => {
    if (owner === cluster.scheduler.kernel) requests += `${Buffer.from(bytes)}`.split('service').length - 1
  }
  steps.work({ concurrency: 100 }, ({ payload }) => payload)
  parents.work(async (job) => {
    const results = await Promise.all(numbers(3000).map((i) => job.step(`${i}`, steps, i)))
    await job.sleep('replay', 1000)
    return results
  })
  assert.deepEqual(await (await parents.add(null)).result(), numbers(3000))
  assert.ok(requests > 60 && requests < 200, `${requests} requests`)
})

workflowTest('results that fill several frames all arrive', async ({ queue, flows }) => {
  const [parents, steps] = [await flows('parents'), await queue('steps')]
  steps.work({ concurrency: 8 }, ({ payload }) => `${payload}`.repeat(250_000))
  parents.work(async (job) => {
    const results = (await Promise.all(numbers(8).map((i) => job.step(`${i}`, steps, i)))) as string[]
    await job.sleep('replay', 1000)
    return results.map((text) => Number(text[249_999]))
  })
  assert.deepEqual(await (await parents.add(null)).result(), numbers(8))
})

workflowTest(
  'a parent waits for room in the queue of its steps, and says so',
  async ({ queue, counts, warnings, flows }) => {
    const [parents, steps] = [await flows('parents', { attempts: 1 }), await queue('steps', { limit: 5 })]
    parents.work((job) => Promise.all(numbers(40).map((i) => job.step(`${i}`, steps, i))))
    const parent = await parents.add(null)
    await sleep(10_000)
    assert.equal((await counts('steps')).waiting, 5)
    assert.match(warnings(), /the queue of its step is full/)
    steps.work(({ payload }) => payload)
    assert.deepEqual(await parent.result(), numbers(40))
  },
)

workflowTest(
  'steps reach a queue whose channel has another Unicode spelling',
  async ({ client, queue, counts, flows }) => {
    const name = 'ação'.normalize('NFD')
    await client.call('channel', { channel: name })
    const [parents, steps] = [await flows(`${name} 2`, { attempts: 2 }), await queue(name)]
    const spellings = [name, name.normalize()]
    steps.work(() => 'done')
    parents.work(async (job) => {
      const result = await job.step(name, client.queue(spellings.shift()!), null)
      await job.sleep('replay', 1000)
      return result
    })
    assert.equal(await (await parents.add(null)).result(), 'done')
    assert.equal((await counts(name)).done, 1)
  },
)

workflowTest('without memory for links, a workflow is postponed, and adds no step without one', async (scene) => {
  const { cluster, client, queue, counts, warnings, flows } = scene
  const parents = await flows('parents', { attempts: 1 })
  const steps = await queue('steps')
  let accepted = 5
  Object.defineProperty(cluster.servers[0]!.state.queues, 'accepted', { get: () => accepted, set() {} })
  steps.work(({ payload }) => payload)
  parents.work(async (job) => {
    for (const i of numbers(9)) await job.step(`${i}`, steps, i)
    return job.waitFor('approval')
  })
  const parent = await parents.add(null)
  await sleep(10_000)
  assert.deepEqual(await counts('parents').then(({ delayed, parked }) => [delayed, parked]), [1, undefined])
  assert.match(warnings(), /no room to park it/)
  const { steps: linked } = await client.call('queue.job', { queue: 'parents', n: parent.n, steps_after: 0 })
  assert.equal((await counts('steps')).done, linked!.found.length)
  accepted = 1000
  await sleep(30_000)
  assert.equal((await counts('parents')).parked, 1)
  await parents.signal(parent.id, 'approval', 'yes')
  assert.equal(await parent.result(), 'yes')
  assert.equal((await counts('steps')).done, 9)
})
