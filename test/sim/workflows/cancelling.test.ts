/** A cancelled branch or workflow cleans up, and only after its runs, steps and children have ended. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { installSnapshot } from '../../../sim/amqp/cluster/compaction.ts'
import type { CallError, Workflow, WorkflowContext } from '../../../src/client/client.ts'
import { decline, hang, numbers, QUIET, workflowTest } from './scene.ts'

const DAY = 86_400_000

/** Does the work, and after an error a run that notes the error's code. */
const undoing = (job: WorkflowContext, effects: string[], work: () => Promise<unknown>): Promise<unknown> =>
  work().catch(async (error: CallError) => {
    await job.run('undo', () => void effects.push(`undo ${error.code}`))
    throw error
  })

async function assertCancelled(flows: Pick<Workflow, 'result' | 'get'>, id: string): Promise<void> {
  await assert.rejects(flows.result(id), { code: 'cancelled' })
  const { state, cancelled } = (await flows.get(id))!
  assert.deepEqual([state, cancelled], ['dropped', true])
}

workflowTest('a refund comes after a charge that was under way when its race was lost', async ({ flows }) => {
  const [orders, effects] = [await flows('orders'), [] as string[]]
  orders.work(async (job) => {
    const fulfil = async () => {
      await job.run('charge', () => sleep(6000).then(() => void effects.push('charge')))
      await job.run('ship', () => void effects.push('ship'))
    }
    if (await job.race(fulfil, () => job.waitFor('cancel'))) await job.run('refund', () => void effects.push('refund'))
  })
  const { id, result } = await orders.add(null)
  await sleep(1000)
  await orders.signal(id, 'cancel', true)
  await result()
  assert.deepEqual(effects, ['charge', 'refund'])
})

for (const backlog of [0, 10])
  workflowTest(
    `a losing step behind ${backlog} jobs never runs`,
    async ({ flows, queue }) => {
      const [sales, shipping, shipped] = [await flows('sales'), await queue('shipping'), [] as unknown[]]
      for (const i of numbers(backlog)) await shipping.add(i)
      sales.work((job) =>
        job.race(
          () => job.step('ship', shipping, 'order'),
          () => job.sleep('limit', 5000),
        ),
      )
      await (await sales.add(null)).result()
      shipping.work(({ payload }) => shipped.push(payload))
      await sleep(5000)
      assert.deepEqual([shipped, (await shipping.counts()).dropped], [numbers(backlog), 1])
    },
    { sizes: { ready: 3, tail: 2, load: 2 } },
  )

workflowTest('a time limit signals a tool that hangs, and its finally runs before the race ends', async ({ flows }) => {
  const [agents, effects] = [await flows('agents'), [] as string[]]
  agents.work(async (job) => {
    await job.race(
      () => job.run('tool', hang).finally(() => job.run('close', () => sleep(2000, effects.push('close')))),
      () => job.sleep('limit', 1000),
    )
    await job.run('report', () => void effects.push('report'))
    await job.sleep('replay', 1000)
  })
  await (await agents.add(null)).result()
  assert.deepEqual(effects, ['close', 'report'])
})

workflowTest("a race throws the error of a loser's clean-up", async ({ flows }) => {
  const agents = await flows('agents')
  agents.work(QUIET, (job) =>
    job.race(
      () => job.waitFor('never').finally(() => job.run('close', decline)),
      () => job.sleep('limit', 1000),
    ),
  )
  await assert.rejects((await agents.add(null)).result(), /run "close" has failed: .*declined/)
})

workflowTest('a parked workflow cleans up once, however often it is cancelled', async ({ flows, cluster }) => {
  const [orders, effects] = [await flows('orders'), [] as string[]]
  orders.work((job) => undoing(job, effects, () => job.waitFor('paid')).finally(() => job.sleep('cool off', 5000)))
  const { id } = await orders.add(null)
  await sleep(1000)
  await orders.cancel(id)
  await sleep(1000)
  await orders.cancel(id)
  installSnapshot(cluster.servers[0]!)
  await sleep(1000)
  assert.equal((await orders.get(id))!.state, 'delayed')
  await assertCancelled(orders, id)
  assert.deepEqual(effects, ['undo cancelled'])
  for (const gone of [id, 'unknown']) await assert.rejects(orders.cancel(gone), { code: 'not_found' })
})

workflowTest(
  'workflows that are packed in memory clean up too',
  async ({ flows }) => {
    const [orders, effects] = [await flows('orders'), [] as string[]]
    orders.work((job) => undoing(job, effects, () => job.waitFor('paid')))
    const started = await Promise.all(numbers(20).map((i) => orders.add(i)))
    await sleep(5000)
    for (const { id } of started) await orders.cancel(id)
    for (const { id } of started) await assertCancelled(orders, id)
    assert.equal(effects.length, 20)
  },
  { sizes: { ready: 3, tail: 2, load: 2 } },
)

for (const [place, ahead, delayMs] of [
  ['waiting', 0, 0],
  ['delayed', 0, DAY],
  ['in the backlog', 10, 0],
] as const)
  workflowTest(
    `a workflow that is ${place} is cancelled without its handler`,
    async ({ flows }) => {
      const [orders, begun] = [await flows('orders'), [] as unknown[]]
      for (const i of numbers(ahead)) await orders.add(i)
      const { id } = await orders.add('cancelled', { delayMs })
      await orders.cancel(id)
      await assertCancelled(orders, id)
      orders.work(({ payload }) => begun.push(payload))
      await sleep(5000)
      assert.deepEqual(begun, numbers(ahead))
      await assertCancelled(orders, id)
    },
    { sizes: { ready: 3, tail: 2, load: 2 } },
  )

workflowTest('a dead workflow cleans up after its retry, and does not repeat its failed run', async ({ flows }) => {
  const [orders, effects] = [await flows('orders'), [] as string[]]
  orders.work(QUIET, async (job) => {
    await job.run('book', () => void effects.push('book'))
    try {
      await job.run('charge', () => effects.push('charge') && decline())
    } catch (error) {
      if ((error as CallError).code === 'cancelled') await job.run('undo', () => effects.push('undo cancelled'))
      throw error
    }
  })
  const { id, result } = await orders.add(null)
  await assert.rejects(result(), { code: 'job_dead' })
  await orders.cancel(id)
  await orders.retry(id)
  await assertCancelled(orders, id)
  assert.deepEqual(effects, ['book', 'charge', 'undo cancelled'])
})

workflowTest('a diverged workflow cleans up when a worker can follow its record', async ({ flows }) => {
  const [orders, effects] = [await flows('orders'), [] as string[]]
  let name = 'book'
  orders.work(async (job) => {
    await job.run(name, () => void effects.push(name))
    await undoing(job, effects, () => job.sleep('pause', 1000).then(() => job.waitFor('paid')))
  })
  const { id } = await orders.add(null)
  await sleep(500)
  name = 'renamed'
  await sleep(3000)
  await orders.cancel(id)
  await sleep(10_000)
  assert.equal((await orders.get(id))!.diverged, true)
  name = 'book'
  await assertCancelled(orders, id)
  assert.deepEqual(effects, ['book', 'undo cancelled'])
})

workflowTest('a cancellation that comes just before a new round cancels that round', async ({ flows }) => {
  const [plans, effects] = [await flows('plans'), [] as string[]]
  plans.work(async (job) => {
    if (job.payload === 2) return undoing(job, effects, () => job.run('charge', () => effects.push('charge')))
    await plans.cancel(job.id)
    return job.beginAgain(2)
  })
  await assertCancelled(plans, (await plans.add(1)).id)
  assert.deepEqual(effects, ['undo cancelled'])
})

workflowTest('a deadline counts from the start, over all rounds', async ({ flows }) => {
  const [plans, effects] = [await flows('plans'), [] as string[]]
  plans.work(async (job) => {
    await undoing(job, effects, () => job.sleep('month', 4000))
    await job.run('charge', () => void effects.push('charge'))
    return job.beginAgain(null)
  })
  await assertCancelled(plans, (await plans.add(null, { deadlineMs: 10_000 })).id)
  assert.deepEqual(effects, ['charge', 'charge', 'undo cancelled'])
})

workflowTest('a workflow whose deadline has passed has no effect but its clean-up', async ({ flows, queue }) => {
  const [orders, effects] = [await flows('orders'), [] as string[]]
  const { id } = await orders.add(null, { deadlineMs: 1000 })
  await sleep(2000)
  orders.work((job) => undoing(job, effects, () => job.run('charge', () => effects.push('charge'))))
  await assertCancelled(orders, id)
  assert.deepEqual(effects, ['undo cancelled'])
  await assert.rejects((await queue('plain')).add(null, { deadlineMs: 1 } as never), /deadlineMs/)
})

workflowTest('a handler that catches its cancellation is done', async ({ flows }) => {
  const agents = await flows('agents')
  agents.work((job) => job.run('tool', hang).catch(() => job.run('summary', () => 'so far')))
  const { id, result } = await agents.add(null)
  await sleep(100)
  await agents.cancel(id)
  assert.equal(await result(), 'so far')
})

workflowTest('a shield ends its work, and then throws the cancellation', async ({ flows }) => {
  const [orders, effects] = [await flows('orders'), [] as string[]]
  orders.work(async (job) => {
    await job.shield(async () => {
      await job.run('debit', ({ signal }) => sleep(3000, effects.push('debit'), { signal }))
      await job.sleep('clearing', 3000)
      await job.run('credit', () => effects.push('credit'))
    })
    await job.run('ship', () => effects.push('ship'))
  })
  const { id } = await orders.add(null)
  await sleep(1000)
  await orders.cancel(id)
  await assertCancelled(orders, id)
  assert.deepEqual(effects, ['debit', 'credit'])
})

workflowTest('a leased step is signalled, and its parent waits for its end', async ({ flows, queue }) => {
  const [orders, shipping, effects] = [await flows('orders'), await queue('shipping'), [] as string[]]
  shipping.work((job) => hang(job).finally(() => sleep(3000).then(() => effects.push('step ends'))))
  orders.work((job) => undoing(job, effects, () => job.step('ship', shipping, null)))
  const { id } = await orders.add(null)
  await sleep(1000)
  await orders.cancel(id)
  await assertCancelled(orders, id)
  const { dropped, failed } = await shipping.counts()
  assert.deepEqual([effects, dropped, failed], [['step ends', 'undo cancelled'], 1, 0])
})

for (const attempts of [1, 5])
  for (const hasWorker of [false, true])
    workflowTest(
      `a stopping step with ${attempts} attempts ends with the lease of its dead worker, ${hasWorker ? 'beside' : 'without'} another`,
      async ({ client, flows, queue }) => {
        const [orders, effects] = [await flows('orders'), [] as string[]]
        const shipping = await queue('shipping', { attempts, leaseMs: 10_000 })
        orders.work((job) => undoing(job, effects, () => job.step('ship', shipping, null)))
        const { id } = await orders.add(null)
        await client.call('queue.take', { queue: 'shipping', wait_ms: 5000 })
        await orders.cancel(id)
        if (hasWorker) shipping.work(() => effects.push('ship'))
        await sleep(5000)
        assert.deepEqual(effects, [])
        await assertCancelled(orders, id)
        const { dropped, dead } = await shipping.counts()
        assert.deepEqual([effects, dropped, dead], [['undo cancelled'], 1, 0])
      },
    )

for (const mending of ['retried', 'dropped'])
  workflowTest(`a child that dies in its clean-up keeps its parent until it is ${mending}`, async (scene) => {
    const [trips, hotels, effects] = [await scene.flows('trips'), await scene.flows('hotels'), [] as string[]]
    let isDown = true
    hotels.work(QUIET, (job) =>
      job.waitFor('never').finally(() => job.run('release', () => (isDown ? decline() : effects.push('release')))),
    )
    trips.work((job) => undoing(job, effects, () => job.step('hotel', hotels, null)))
    const { id } = await trips.add(null)
    await sleep(1000)
    await trips.cancel(id)
    await sleep(30_000)
    const [child] = await hotels.list({ state: 'dead' })
    assert.deepEqual([effects, (await trips.get(id))!.state], [[], 'delayed'])
    isDown = false
    await scene[mending === 'retried' ? 'retry' : 'drop']('hotels', child!.n)
    await assertCancelled(trips, id)
    assert.deepEqual(effects, [...(mending === 'retried' ? ['release'] : []), 'undo cancelled'])
  })
