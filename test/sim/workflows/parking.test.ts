/** When the library parks a workflow. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { numbers, workflowTest } from './scene.ts'

workflowTest(
  'a sleep frees the slot, uses no attempt or time, and runs no catch',
  async ({ fate, warnings, flows }) => {
    const orders = await flows('orders', { attempts: 1, timeoutMs: 1000 })
    const signals: AbortSignal[] = []
    orders.work(async (job) => {
      signals.push(job.signal)
      await job.sleep('nap', signals.length === 1 ? 5000.5 : 1e9).catch(assert.fail)
      await job.sleep('nap', -1)
      await job.sleep('nap', 5000)
      return job.attempt
    })
    const order = await orders.add(null)
    await sleep(9000)
    assert.equal(await fate('orders', order.n), 'delayed 0')
    assert.equal(await order.result(), 1)
    assert.deepEqual(
      signals.map(({ aborted }) => aborted),
      [true, true, false],
    )
    assert.doesNotMatch(warnings(), /handler|attempt/)
  },
)

workflowTest('quick steps cost no replay, and many parents do not each linger', async ({ queue, flows }) => {
  const parents = await flows('parents')
  const steps = await queue('steps')
  let runs = 0
  steps.work({ concurrency: 10 }, () => {})
  parents.work(async (job) => {
    runs++
    if (job.payload === 'slow') return job.step('a', steps, null, { delayMs: 10_000 })
    for (const i of numbers(5)) await job.step(`row ${i}`, steps, null)
    return Promise.all(numbers(50).map((i) => job.step(`fan ${i}`, steps, null)))
  })
  await (await parents.add('quick')).result()
  assert.equal(runs, 1)
  const slow = await Promise.all(numbers(40).map(() => parents.add('slow')))
  await sleep(4000)
  assert.equal((await parents.counts()).delayed, 40)
  await Promise.all(slow.map((job) => job.result()))
  assert.equal(runs, 81)
})

workflowTest('a parked workflow keeps its position in a serial queue', async ({ flows }) => {
  const orders = await flows('orders', { serial: true })
  const jobs = [await orders.add(0), await orders.add(1), await orders.add(2)]
  const begun: unknown[] = []
  orders.work({ concurrency: 3 }, (job) => begun.push(job.payload) && job.payload === 1 && job.sleep('nap', 1000))
  await jobs[2]!.result()
  assert.deepEqual(begun, [0, 1, 1, 2])
})

workflowTest('bad arguments are refused by name', async ({ flows }) => {
  const orders = await flows('orders', { attempts: 1 })
  orders.work(async (job) => {
    await assert.rejects(job.sleep(1000 as never, 1), /needs a name/)
    await assert.rejects(job.sleep('a', Number.NaN), /milliseconds up to \d+, got NaN/)
    await assert.rejects(job.waitFor('a', { timeout: 1 } as never), /no option "timeout"/)
  })
  await (await orders.add(null)).result()
})
