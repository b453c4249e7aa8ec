/** Cancellations, deadlines and retries that meet each other, or come at an awkward moment. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { CallError } from '../../../src/client/client.ts'
import { decline, hang, numbers, QUIET, workflowTest } from './scene.ts'

const HOUR = 3_600_000

const codeOf = (error: unknown): string => (error as CallError).code

workflowTest('a loop of short runs and steps is cancelled at any moment', async ({ flows, queue }) => {
  const [loops, chores] = [await flows('loops'), await queue('chores')]
  chores.work({ concurrency: 10 }, () => sleep(3))
  loops.work(async (job) => {
    for (const i of numbers(50)) {
      await job.run(`run ${i}`, () => sleep(3))
      await job.step(`step ${i}`, chores, null)
    }
  })
  for (const ms of numbers(30)) {
    const { id, result } = await loops.add(null)
    await sleep(20 + ms)
    await loops.cancel(id)
    await assert.rejects(result(), { code: 'cancelled' })
  }
})

workflowTest('a child that is being started when its parent is cancelled leaves nothing behind', async ({ flows }) => {
  const [trips, hotels, booked] = [await flows('trips'), await flows('hotels'), new Set<unknown>()]
  hotels.work(async (job) => {
    try {
      await job.run('book', () => void booked.add(job.payload))
      await job.waitFor('never')
    } finally {
      await job.run('release', () => void booked.delete(job.payload))
    }
  })
  trips.work((job) => job.step('hotel', hotels, job.payload))
  for (const ms of numbers(25)) {
    const { id, result } = await trips.add(ms)
    await sleep(ms)
    await trips.cancel(id)
    await assert.rejects(result(), { code: 'cancelled' })
    assert.deepEqual([[...booked], await hotels.list()], [[], []])
  }
})

workflowTest('a time limit inside a shield ends only its own race', async ({ flows }) => {
  const [orders, effects] = [await flows('orders'), [] as unknown[]]
  orders.work(async (job) => {
    await job.shield(async () => {
      const first = await job.race(
        () => job.waitFor('receipt'),
        () => job.sleep('limit', 5000).then(() => 'limit'),
      )
      const second = await job.waitFor('receipt', { timeoutMs: 5000 }).catch(codeOf)
      await job.run('note', () => effects.push(first, second))
    })
    await job.run('ship', () => effects.push('ship'))
  })
  const { id, result } = await orders.add(null)
  await sleep(1000)
  await orders.cancel(id)
  await assert.rejects(result(), { code: 'cancelled' })
  assert.deepEqual(effects, ['limit', 'wait_timeout'])
})

for (const failing of ['run', 'step'])
  for (const cause of ['request', 'deadline'])
    workflowTest(`a ${cause} ends the long back-off of a ${failing}`, async ({ flows, queue }) => {
      const settings = { attempts: 5, backoffMs: HOUR }
      const [orders, charges, effects] = [
        await flows('orders', settings),
        await queue('charges', settings),
        [] as string[],
      ]
      const charge = (): never => {
        throw new Error('the bank is down')
      }
      charges.work(QUIET, charge)
      orders.work(QUIET, async (job) => {
        await job.run('book', () => effects.push('book'))
        await (failing === 'step' ? job.step('charge', charges, null) : job.run('charge', charge)).finally(() =>
          job.run('release', () => effects.push('release')),
        )
      })
      const { id, result } = await orders.add(null, cause === 'deadline' ? { deadlineMs: 5000 } : {})
      await sleep(2000)
      if (cause === 'request') await orders.cancel(id)
      await assert.rejects(result(), { code: 'cancelled' })
      assert.deepEqual(effects, ['book', 'release'])
    })

for (const cause of ['request', 'deadline'])
  workflowTest(`a child that a ${cause} cancels does not cancel its parent`, async ({ flows }) => {
    const [trips, hotels] = [await flows('trips'), await flows('hotels')]
    hotels.work((job) => job.waitFor('never'))
    trips.work(async (job) => {
      const code = await job.step('hotel', hotels, null, cause === 'deadline' ? { deadlineMs: 2000 } : {}).catch(codeOf)
      await job.sleep('replay', 1000)
      return code
    })
    const { result } = await trips.add(null)
    await sleep(1000)
    if (cause === 'request') await hotels.cancel((await hotels.list())[0]!.id!)
    assert.equal(await result(), 'job_dropped')
  })

workflowTest('a child that is cancelled just before its parent cleans up once, and first', async ({ flows }) => {
  const [trips, hotels, effects] = [await flows('trips'), await flows('hotels'), [] as string[]]
  hotels.work((job) =>
    job.waitFor('never').finally(() => job.run('release', () => sleep(2000).then(() => effects.push('release')))),
  )
  trips.work((job) => job.step('hotel', hotels, null).finally(() => job.run('refund', () => effects.push('refund'))))
  const { id, result } = await trips.add(null)
  await sleep(1000)
  await hotels.cancel((await hotels.list())[0]!.id!)
  await trips.cancel(id)
  await assert.rejects(result(), { code: 'cancelled' })
  assert.deepEqual(effects, ['release', 'refund'])
})

for (const beginsAgain of [false, true])
  for (const options of [{}, { timeoutMs: HOUR }])
    workflowTest(
      `losing waits ${'timeoutMs' in options ? 'with' : 'without'} a time-out lose no signal${beginsAgain ? ' over rounds' : ''}`,
      async ({ flows }) => {
        const inboxes = await flows('inboxes')
        inboxes.work(async (job) => {
          const got = [...(job.payload as number[])]
          while (got.length < 30) {
            const value = await job.race(
              () => job.sleep('tick', 10),
              () => job.waitFor<number>('even', options),
              () => job.waitFor<number>('odd', options),
            )
            if (value !== undefined) got.push(value)
            if (beginsAgain) return job.beginAgain(got)
          }
          return got
        })
        const { id, result } = await inboxes.add([])
        for (const i of numbers(30)) {
          await inboxes.signal(id, i % 2 ? 'odd' : 'even', i)
          await sleep(i % 3 ? 0 : 2 * i)
        }
        const byName = (values: unknown) => Object.groupBy(values as number[], (i) => i % 2)
        assert.deepEqual(byName(await result()), byName(numbers(30)))
      },
    )

workflowTest('clean-ups that overlap have the same order in each replay', async ({ flows, queue }) => {
  const [agents, tools, orders] = [await flows('agents'), await queue('tools'), [] as string[]]
  tools.work(hang)
  agents.work(async (job) => {
    const order: string[] = []
    const closing = (name: string, ms: number, work: () => Promise<unknown>) => () =>
      work().finally(async () => {
        order.push(`${name} stops`)
        order.push(`${name} has ${await job.run('close', () => sleep(ms, name))}`)
      })
    await job.race(
      closing('run', 30, () => job.run('tool', hang)),
      closing('step', 10, () => job.step('tool', tools, null)),
      closing('wait', 20, () => job.waitFor('never')),
      () => job.run('quick', () => sleep(100)),
    )
    orders.push(order.join(', '))
    await job.sleep('replay', 1000)
  })
  await (await agents.add(null)).result()
  const expected = 'run stops, step stops, wait stops, step has step, wait has wait, run has run'
  assert.deepEqual([orders.length > 1, [...new Set(orders)]], [true, [expected]])
})

workflowTest('a run is tried again after its time limit, and its late value does not count', async ({ flows }) => {
  const quotes = await flows('quotes')
  quotes.work(QUIET, async (job) => {
    const value = await job.run('quote', ({ attempt }) => sleep(attempt === 1 ? 3500 : 1500, attempt), {
      attempts: 2,
      timeoutMs: 2000,
    })
    await job.sleep('replay', 1000)
    return value
  })
  assert.equal(await (await quotes.add(null)).result(), 2)
})

for (const from of [undefined, 'pay'])
  workflowTest(
    `a retry${from ? ' from a run' : ''} finds the result of a child that ended while its parent was dead`,
    async ({ flows }) => {
      const [trips, hotels, effects] = [await flows('trips'), await flows('hotels'), [] as string[]]
      let isDown = true
      hotels.work((job) => job.sleep('queue', 5000).then(() => job.run('book', () => effects.push('book') && 'room')))
      trips.work(QUIET, (job) =>
        Promise.all([
          job.step('hotel', hotels, null),
          job.run('pay', () => sleep(100).then(() => (isDown ? decline() : 'paid'))),
        ]),
      )
      const { id, result } = await trips.add(null)
      await assert.rejects(result(), { code: 'job_dead' })
      await sleep(10_000)
      isDown = false
      await (from ? trips.retry(id, { from }) : trips.retry(id))
      assert.deepEqual([await trips.result(id), effects], [['room', 'paid'], ['book']])
    },
  )

workflowTest('a parent does not notice that its open child is retried from a run', async ({ flows }) => {
  const [trips, hotels] = [await flows('trips'), await flows('hotels')]
  let quotes = 0
  hotels.work(async (job) => {
    const quote = await job.run('quote', () => ++quotes)
    await job.sleep('think', 5000)
    return quote
  })
  trips.work((job) => job.step('hotel', hotels, null))
  const { result } = await trips.add(null)
  await sleep(1000)
  await hotels.retry((await hotels.list())[0]!.id!, { from: 'quote' })
  assert.equal(await result(), 2)
})

workflowTest('a deadline outlasts a retry from a run', async ({ flows }) => {
  const [orders, effects] = [await flows('orders'), [] as string[]]
  orders.work(async (job) => {
    await job.run('quote', () => effects.push('quote'))
    await job.sleep('think', 8000)
    await job.run('ship', () => effects.push('ship'))
  })
  const { id, result } = await orders.add(null, { deadlineMs: 10_000 })
  await sleep(5000)
  await orders.retry(id, { from: 'quote' })
  await assert.rejects(result(), { code: 'cancelled' })
  assert.deepEqual(effects, ['quote', 'quote'])
})

workflowTest('a cancelled parent waits for a child that has begun again', async ({ flows }) => {
  const [plans, polls, effects] = [await flows('plans'), await flows('polls'), [] as string[]]
  polls.work(async (job) => {
    await job.sleep('pause', 300).catch(async (error) => {
      await job.run('stop', () => effects.push('child'))
      throw error
    })
    return job.beginAgain(null)
  })
  plans.work((job) => job.step('poll', polls, null).finally(() => job.run('stop', () => effects.push('parent'))))
  const { id, result } = await plans.add(null)
  await sleep(2000)
  await plans.cancel(id)
  await assert.rejects(result(), { code: 'cancelled' })
  assert.deepEqual(effects, ['child', 'parent'])
})
