/** What a cancellation leaves behind does not lead a later round or retry astray. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { CallError } from '../../../src/client/client.ts'
import { aborted } from '../../../src/platform/base/waiting.ts'
import { decline, numbers, QUIET, workflowTest } from './scene.ts'

const HOUR = 3_600_000

workflowTest('a workflow that swallows its cancellation does not begin again', async ({ flows }) => {
  const polls = await flows('polls')
  let executions = 0
  polls.work(QUIET, async (job) => {
    if (++executions > 10) return 'spins'
    await job.sleep('pause', HOUR).catch(() => {})
    return job.beginAgain(null)
  })
  const { id, result } = await polls.add(null)
  await sleep(1000)
  await polls.cancel(id)
  await assert.rejects(result(), { code: 'cancelled' })
})

workflowTest("a loser's clean-up does not end the round of its winner", async ({ flows }) => {
  const polls = await flows('polls')
  polls.work(QUIET, (job) => {
    const poll = () => job.sleep('pause', HOUR).finally(() => job.beginAgain(null))
    return job.race(poll, () => job.waitFor('stop'))
  })
  const { id, result } = await polls.add(null)
  await sleep(1000)
  await polls.signal(id, 'stop', 'stopped')
  assert.equal(await result(), 'stopped')
})

workflowTest('what a cancelled step returns is not its result', async ({ flows, queue }) => {
  const [books, pages] = [await flows('books'), await queue('pages')]
  let isBroken = true
  pages.work(QUIET, async (job) => {
    if (job.payload === 0) return sleep(500).then(() => (isBroken ? decline() : 'whole'))
    await Promise.race([sleep(30_000), aborted(job.signal)])
    return job.signal.aborted ? 'half' : 'whole'
  })
  books.work(QUIET, (job) => job.all(...numbers(2).map((page) => () => job.step(`page ${page}`, pages, page))))
  const { id, result } = await books.add(null)
  await assert.rejects(result(), { code: 'job_dead' })
  isBroken = false
  await books.retry(id)
  assert.deepEqual(await result(), ['whole', 'whole'])
})

workflowTest('only a retry from the failure begins cancelled children anew', async ({ flows }) => {
  const [books, chapters] = [await flows('books'), await flows('chapters')]
  let isBroken = true
  chapters.work(QUIET, async (job) => {
    await job.sleep('write', job.payload === 0 ? 1000 : 10_000)
    return job.run('print', () => (isBroken ? decline() : job.payload))
  })
  books.work(QUIET, (job) => job.all(...numbers(3).map((at) => () => job.step(`chapter ${at}`, chapters, at))))
  const { id, result } = await books.add(null)
  await assert.rejects(result(), { code: 'job_dead' })
  isBroken = false
  await assert.rejects(books.retry(id), /has cancelled the workflow .* retry it from that operation/)
  await books.retry(id, { from: 'chapter 0' })
  assert.deepEqual(await result(), [0, 1, 2])
})

workflowTest('a handler that hangs before its first operation fails', async ({ flows }) => {
  const orders = await flows('orders', { timeoutMs: 2000, attempts: 1 })
  const lock = Promise.withResolvers()
  orders.work(QUIET, () => lock.promise)
  const { result } = await orders.add(null)
  await assert.rejects(result(), /has awaited no operation for 2000 ms, from its beginning/)
  lock.resolve(null)
})

workflowTest('skipWait lets a deadline pass only by its name', async ({ flows }) => {
  const orders = await flows('orders')
  orders.work(QUIET, (job) => job.waitFor('approval'))
  const { id, result } = await orders.add(null, { deadlineMs: HOUR })
  await sleep(1000)
  await assert.rejects(orders.skipWait(id), { reason: 'not_waiting' })
  await orders.skipWait(id, 'deadline')
  await assert.rejects(result(), { code: 'cancelled' })
})

for (const place of ['shield', 'loser'])
  workflowTest(`a cancellation outlasts a caught failure of a ${place}`, async ({ flows }) => {
    const [orders, effects] = [await flows('orders'), [] as unknown[]]
    orders.work(QUIET, async (job) => {
      const notify = () => job.run('notify', () => sleep(3000).then(decline))
      const loser = () => job.waitFor('never').finally(notify)
      try {
        await (place === 'shield' ? job.shield(notify) : job.race(loser, () => job.sleep('limit', 100)))
      } catch (error) {
        if ((error as CallError).code !== 'run_failed') throw error
      }
      await job.run('ship', () => effects.push('ship'))
    })
    const { id, result } = await orders.add(null)
    await sleep(1000)
    await orders.cancel(id)
    await assert.rejects(result(), { code: 'job_dead' })
    assert.deepEqual(effects, [])
  })

for (const cause of ['request', 'deadline'])
  workflowTest(`a ${cause} ends the back-off of a handler`, async ({ flows }) => {
    const orders = await flows('orders', { attempts: 5, backoffMs: HOUR })
    let isDown = true
    orders.work(QUIET, async (job) => {
      await job.run('book', () => null)
      if (isDown) throw new Error('the bank is down')
      await job.waitFor('payment')
    })
    const { id } = await orders.add(null, cause === 'deadline' ? { deadlineMs: 5000 } : {})
    await sleep(2000)
    isDown = false
    if (cause === 'request') await orders.cancel(id)
    await sleep(10_000)
    assert.equal((await orders.get(id))!.cancelled, true)
  })
