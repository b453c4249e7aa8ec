/** A retry from an operation forgets its outcome and what has followed, and nothing else. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { FullClient, WorkflowContext } from '../../../src/client/client.ts'
import { decline, hang, numbers, QUIET, workflowTest } from './scene.ts'

/** The names of the operations that a retry of a workflow of `flows` would forget. */
async function preview(client: FullClient, id: string, rewind: string): Promise<string[]> {
  const names: string[] = []
  for (let from: number | null = 0; from !== null;) {
    const page = await client.call('workflow:record', { queue: 'flows', id, rewind, from })
    names.push(...page.entries.map(({ name }) => name!))
    from = page.next as number | null
  }
  return names.sort()
}

for (const kind of ['step', 'run'])
  for (const ms of [1, 60])
    workflowTest(
      `of 200 ${kind}s under a finally, only the one that has failed at ${ms} s runs again`,
      async (scene) => {
        const [flows, pages, calls] = [await scene.flows('flows'), await scene.queue('pages'), [] as string[]]
        let isBroken = true
        async function render(page: number): Promise<number> {
          calls.push(`page ${page}`)
          await sleep(page === 13 ? 1000 * ms : 10 * page)
          return page === 13 && isBroken ? decline() : page
        }
        pages.work({ ...QUIET, concurrency: 200 }, ({ payload }) => render(payload as number))
        flows.work(QUIET, async (job) => {
          const begin = (page: number) =>
            kind === 'step' ? job.step(`page ${page}`, pages, page) : job.run(`page ${page}`, () => render(page))
          await job.run('split', () => void calls.push('split'))
          try {
            return await Promise.all(numbers(200).map(begin))
          } finally {
            await job.run('remove files', () => void calls.push('remove files'))
          }
        })
        const { id, result } = await flows.add(null)
        await assert.rejects(result(), /page 13/)
        await assert.rejects(flows.retry(id), /retry it from that operation/)
        await sleep(5000)
        assert.equal(calls.splice(0).length, 202)
        assert.deepEqual(await preview(scene.client, id, 'page 13'), ['page 13', 'remove files'])
        isBroken = false
        await flows.retry(id, { from: 'page 13' })
        assert.deepEqual([await result(), calls], [numbers(200), ['page 13', 'remove files']])
      },
    )

for (const from of [undefined, 'fails'])
  workflowTest(
    `a retry ${from ? 'from the failure' : 'of the whole'} repeats what job.all has cancelled`,
    async (scene) => {
      const [flows, steps, calls] = [await scene.flows('flows'), await scene.queue('steps'), [] as string[]]
      let isBroken = true
      const work = (name: string, ifBroken: (context: { signal: AbortSignal }) => unknown) => {
        return (context: { signal: AbortSignal }) => calls.push(name) && (isBroken ? ifBroken(context) : name)
      }
      steps.work(work('step', hang))
      flows.work(QUIET, (job) =>
        job.all(
          () => job.run('done', () => calls.push('done') && 'done'),
          () => job.run('run', work('run', hang)),
          () => job.step('step', steps, null),
          () => job.waitFor('wait'),
          () =>
            job.run(
              'fails',
              work('fails', () => sleep(2000).then(decline)),
            ),
        ),
      )
      const { id, result } = await flows.add(null)
      await assert.rejects(result(), /declined/)
      assert.deepEqual(await preview(scene.client, id, 'fails'), ['fails', 'run', 'step', 'wait'])
      calls.length = 0
      isBroken = false
      await flows.retry(id, { from })
      await flows.signal(id, 'wait', 'signal')
      assert.deepEqual(await result(), ['done', 'run', 'step', 'signal', 'fails'])
      assert.deepEqual(calls.sort(), ['fails', 'run', 'step'])
    },
  )

for (const kind of ['step', 'run'])
  workflowTest(`of several ${kind}s with one name, a retry forgets the last`, async ({ flows, queue, client }) => {
    const [loops, steps, calls] = [await flows('flows'), await queue('steps'), [] as unknown[]]
    steps.work(({ payload }) => calls.push(payload))
    loops.work(async (job) => {
      for (const i of numbers(3))
        await (kind === 'step' ? job.step('turn', steps, i) : job.run('turn', () => calls.push(i)))
      return job.waitFor('end')
    })
    const { id, result } = await loops.add(null)
    await sleep(5000)
    assert.equal((await preview(client, id, 'turn')).length, 2)
    await loops.retry(id, { from: 'turn' })
    await loops.signal(id, 'end', 'over')
    assert.deepEqual([await result(), calls], ['over', [0, 1, 2, 2]])
  })

workflowTest('a forgotten wait needs a new signal, and a forgotten open step is dropped', async ({ flows, queue }) => {
  const [claims, payouts, paid] = [await flows('flows'), await queue('payouts'), [] as unknown[]]
  claims.work(async (job) => job.step('pay', payouts, await job.waitFor('amount')))
  const { id, result } = await claims.add(null)
  await claims.signal(id, 'amount', 1000)
  await sleep(5000)
  await claims.retry(id, { from: 'amount' })
  payouts.work(({ payload }) => paid.push(payload))
  await sleep(5000)
  await claims.signal(id, 'amount', 10)
  await result()
  assert.deepEqual(paid, [10])
})

workflowTest('no retry ships an order that a shield has refunded, but one may mend the refund', async ({ flows }) => {
  const [orders, effects, broken] = [await flows('flows'), [] as string[], new Set(['ship', 'refund'])]
  orders.work(QUIET, async (job) => {
    const run = (name: string) => job.run(name, () => (broken.has(name) ? decline() : void effects.push(name)))
    try {
      await run('charge')
      await run('ship')
    } catch (error) {
      await job.shield(() => run('refund'))
      throw error
    }
  })
  const { id, result } = await orders.add(null)
  const refusal = { reason: 'final', message: /job.shield may have undone earlier work; drop/ }
  await assert.rejects(result(), /refund/)
  broken.clear()
  await assert.rejects(orders.retry(id, { from: 'ship' }), refusal)
  await orders.retry(id, { from: 'refund' })
  await assert.rejects(result(), /ship/)
  for (const from of [undefined, 'ship', 'charge']) await assert.rejects(orders.retry(id, { from }), refusal)
  assert.deepEqual(effects, ['charge', 'refund'])
})

workflowTest('a forced retry makes the files again that a shield has removed', async ({ flows }) => {
  const [books, files] = [await flows('flows'), new Set<number>()]
  let isBroken = true
  books.work(QUIET, async (job) => {
    const render = (page: number) => (page === 13 && isBroken ? decline() : void files.add(page))
    try {
      await job.run('download', () => {})
      await job.all(...numbers(200).map((page) => () => job.run(`page ${page}`, () => render(page))))
      return await job.run('merge', () => files.size)
    } finally {
      await job.shield(() => job.run('remove files', () => files.clear()))
    }
  })
  const { id, result } = await books.add(null)
  await assert.rejects(result(), /page 13/)
  isBroken = false
  await assert.rejects(books.retry(id, { from: 'page 13' }), /force a retry from the first operation/)
  await books.retry(id, { from: 'download', force: true })
  assert.equal(await result(), 200)
})

for (const goesOn of [false, true])
  workflowTest(
    `no retry repeats a ${goesOn ? 'closed' : 'dead'} child whose own child has undone its work`,
    async ({ flows }) => {
      const [tours, trips, hotels] = [await flows('flows'), await flows('trips'), await flows('hotels')]
      hotels.work(QUIET, async (job) => {
        await job.run('charge', () => {})
        await job.run('book', decline).finally(() => job.shield(() => job.run('refund', () => {})))
      })
      trips.work(QUIET, (job) => job.step('hotel', hotels, null))
      tours.work(QUIET, async (job) => {
        await job.run('plan', () => {})
        await job.step('trip', trips, null).finally(() => goesOn && job.run('alert', () => {}))
      })
      const { id, result } = await tours.add(null)
      await assert.rejects(result(), /declined/)
      for (const from of ['trip', 'plan'])
        await assert.rejects(tours.retry(id, { from }), { reason: 'final', message: /job.shield may have undone/ })
    },
  )

workflowTest('a retry from a name without an outcome changes nothing', async ({ flows, cluster }) => {
  const orders = await flows('flows')
  orders.work((job: WorkflowContext) => job.run('book', () => 1).then(() => job.waitFor('paid')))
  const { id, result } = await orders.add(null)
  await sleep(1000)
  await assert.rejects(orders.retry(id, { from: 'bok' }), /has no operation with the name "bok"; nothing was changed/)
  await assert.rejects(orders.retry(id, { from: 'paid' }), /has no outcome of "paid" yet/)
  await assert.rejects(orders.retry(id, { from: '' }), { code: 'bad_request' })
  await assert.rejects(orders.retry([id] as never, { from: 'book' }), TypeError)
  await assert.rejects(orders.retry(id, { form: 'book' } as never), /form/)
  await orders.signal(id, 'paid')
  await result()
  for (const gone of [id, 'unknown']) await assert.rejects(orders.retry(gone, { from: 'book' }), { code: 'not_found' })
  assert.ok(cluster.log.lines.every(({ op }) => op !== 'rewind' && op !== 'retry'))
})
