import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { numbers, workflowTest } from './scene.ts'

for (const [what, second, to, strictSteps] of [
  ['another payload', { id: 2n ** 60n + 1n }, 'pay', true],
  ['another queue', { id: 2n ** 60n }, 'other', false],
] as const)
  workflowTest(
    `a replay with ${what} is final with strictSteps ${strictSteps}, even if the handler catches it`,
    async ({ client, queue, fate, messages }) => {
      const [bills, pay] = [await queue('bills'), await queue('pay')]
      for (const one of [pay, await queue('other')]) one.work(() => 'paid')
      bills.work({ strictSteps }, async (job) => {
        if (job.attempt > 1) return job.step('charge', client.queue(to), second).catch(() => 'caught')
        await job.step('charge', pay, { id: 2n ** 60n })
        throw new Error('a passing failure')
      })
      const bill = await bills.add(null)
      await assert.rejects(bill.result(), new RegExp(`step_changed: .*"charge" already \\w+ ${what}`))
      assert.equal(await fate('bills', bill.n), 'dead 2')
      assert.deepEqual([(await messages('pay')).length, await messages('other')], [1, []])
    },
  )

workflowTest(
  'a replay may order keys and steps differently, and outlives the memory of dedupe names',
  async ({ queue, counts }) => {
    const [parents, steps] = [await queue('parents'), await queue('steps')]
    steps.work({ concurrency: 9 }, ({ payload }) => (payload as { i: number }).i)
    parents.work(async (job) => {
      if (job.attempt === 1) throw await Promise.all(numbers(40).map((i) => job.step(`${i}`, steps, { i, j: 0 })))
      const results = []
      for (const i of numbers(40).reverse()) results.push(await job.step(`${i}`, steps, { j: 0, i }))
      return results
    })
    assert.deepEqual(await (await parents.add(null)).result(), numbers(40).reverse())
    assert.equal((await counts('steps')).done, 40)
  },
  { sizes: { dedupe: 4 } },
)

workflowTest('steps without await are stored before their parent is done', async ({ queue, messages, warnings }) => {
  const [orders, mails] = [await queue('orders'), await queue('mails')]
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
  assert.match(warnings(), /a handler has ended before a step/)
})

workflowTest(
  'a step that cannot be stored fails its parent, unless the handler has seen that',
  async ({ client, queue, counts }) => {
    const [orders, mails] = [await queue('orders', { attempts: 1 }), await queue('mails')]
    orders.work(async (job) => {
      if (job.payload === 'missing') return void job.step('a', client.queue('nowhere'), 1)
      const tooDeep = JSON.parse(`${'['.repeat(11)}${']'.repeat(11)}`)
      const steps = ['a', tooDeep, 'b'].map((payload, i) => job.step(`${i}`, mails, payload))
      return job.payload === 'seen' ? steps[1]!.catch(({ code }) => code) : sleep(1000)
    })
    await assert.rejects((await orders.add('missing')).result(), /not_found: step "a": .*"nowhere"/)
    await assert.rejects((await orders.add('unseen')).result(), /too_large: step "1"/)
    assert.equal(await (await orders.add('seen')).result(), 'too_large')
    assert.equal((await counts('mails')).waiting, 4)
  },
)

workflowTest('3,000 steps and their replay take few requests', async ({ cluster, queue }) => {
  const [parents, steps] = [await queue('parents'), await queue('steps')]
  let requests = 0
  cluster.network.onSend = ({ owner }, bytes) => {
    if (owner === cluster.scheduler.kernel) requests += `${Buffer.from(bytes)}`.split('service').length - 1
  }
  steps.work({ concurrency: 100 }, ({ payload }) => payload)
  parents.work(async (job) => {
    const results = await Promise.all(numbers(3000).map((i) => job.step(`${i}`, steps, i)))
    return job.attempt === 1 ? assert.fail() : results
  })
  assert.deepEqual(await (await parents.add(null)).result(), numbers(3000))
  assert.ok(requests > 60 && requests < 200, `${requests} requests`)
})

workflowTest('results that fill several frames all arrive', async ({ queue }) => {
  const [parents, steps] = [await queue('parents'), await queue('steps')]
  steps.work({ concurrency: 8 }, ({ payload }) => `${payload}`.repeat(250_000))
  parents.work(async (job) => {
    const results = (await Promise.all(numbers(8).map((i) => job.step(`${i}`, steps, i)))) as string[]
    return job.attempt === 1 ? assert.fail() : results.map((text) => Number(text[249_999]))
  })
  assert.deepEqual(await (await parents.add(null)).result(), numbers(8))
})

workflowTest('a parent waits for room in the queue of its steps, and says so', async ({ queue, counts, warnings }) => {
  const [parents, steps] = [await queue('parents', { attempts: 1 }), await queue('steps', { limit: 5 })]
  parents.work((job) => Promise.all(numbers(40).map((i) => job.step(`${i}`, steps, i))))
  const parent = await parents.add(null)
  await sleep(10_000)
  assert.equal((await counts('steps')).waiting, 5)
  assert.match(warnings(), /the queue of its step is full/)
  steps.work(({ payload }) => payload)
  assert.deepEqual(await parent.result(), numbers(40))
})

workflowTest(
  'without memory for links, steps go on by their names, with a warning',
  async ({ cluster, queue, counts, warnings }) => {
    const [parents, steps] = [await queue('parents'), await queue('steps')]
    Object.defineProperty(cluster.servers[0]!.state.queues, 'accepted', { get: () => 5, set() {} })
    steps.work({ concurrency: 9 }, ({ payload }) => payload)
    parents.work(async (job) => {
      await job.step('first', steps, 0)
      const results = await Promise.all(numbers(150).map((i) => job.step(`${i}`, steps, i)))
      return job.attempt === 1 ? assert.fail() : results
    })
    assert.deepEqual(await (await parents.add(null)).result(), numbers(150))
    assert.equal((await counts('steps')).done, 151)
    assert.match(warnings(), /get no link/)
  },
)

workflowTest('steps reach a queue whose channel has another Unicode spelling', async ({ client, queue, counts }) => {
  const name = 'ação'.normalize('NFD')
  await client.call('channel', { channel: name })
  const [parents, steps] = [await queue(`${name} 2`, { attempts: 2 }), await queue(name)]
  steps.work(() => 'done')
  parents.work(async (job) => {
    if (job.attempt === 1) throw await job.step(name, steps, null)
    return job.step(name, client.queue(name.normalize()), null)
  })
  assert.equal(await (await parents.add(null)).result(), 'done')
  assert.equal((await counts(name)).done, 1)
})

for (const end of ['fails', 'reaches its time limit'])
  workflowTest(`a worker survives an attempt that ${end} while a step has only a then`, async ({ queue }) => {
    const [parents, steps] = [await queue('parents', { timeoutMs: 2000 }), await queue('steps')]
    parents.work((job) => {
      job.step('a', steps, null).then(String).then(String)
      if (job.attempt > 1) return 'done'
      return end === 'fails' ? assert.fail() : sleep(3000)
    })
    assert.equal(await (await parents.add(null)).result(), 'done')
  })

for (const park of [true, false])
  workflowTest(`without memory for links, a job is postponed instead of parked; park: ${park}`, async (scene) => {
    const { cluster, queue, counts, warnings } = scene
    const parents = await queue('parents', { attempts: 1 })
    const steps = await queue('steps')
    let accepted = 5
    Object.defineProperty(cluster.servers[0]!.state.queues, 'accepted', { get: () => accepted, set() {} })
    steps.work(({ payload }) => payload)
    parents.work({ park }, async (job) => {
      for (const i of numbers(9)) await job.step(`${i}`, steps, i)
      return job.waitFor('approval')
    })
    const parent = await parents.add(null)
    await sleep(10_000)
    assert.deepEqual(await counts('parents').then(({ delayed, parked }) => [delayed, parked]), [1, undefined])
    assert.match(warnings(), /no room to park it/)
    accepted = 1000
    await sleep(30_000)
    assert.equal((await counts('parents')).parked, 1)
    await parents.signal(parent.n, 'approval', 'yes')
    assert.equal(await parent.result(), 'yes')
    assert.equal((await counts('steps')).done, 9)
  })
