/** The invariants in src/client/closing/README.md. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Job, JobError, type Queue } from '../../../src/client/client.ts'
import { aborted, pause } from '../../../src/platform/base/waiting.ts'
import { workflowTest } from './scene.ts'

const LONG_MS = 20_000

/** The virtual `sleep` takes no signal. */
const obey = (ms: number, signal: AbortSignal): Promise<void> => pause(ms, signal).then(() => signal.throwIfAborted())

async function poll(signal: AbortSignal): Promise<void> {
  while (!signal.aborted) await sleep(500)
}

const CUT_SHORT: Record<string, (job: Job, idle: Queue) => Promise<unknown>> = {
  'throws on its signal': ({ signal }) => obey(LONG_MS, signal),
  'returns on its signal': ({ signal }) => aborted(signal),
  'polls its signal': ({ signal }) => poll(signal),
  'polls a derived signal': ({ signal }) => poll(AbortSignal.any([signal])),
  'derives a signal late': (job) => sleep(LONG_MS).then(() => poll(AbortSignal.any([job.signal]))),
  'checks its signal late': (job) => sleep(LONG_MS).then(() => job.signal.throwIfAborted()),
  'fails for good on its signal': ({ signal }) =>
    aborted(signal).then(() => Promise.reject(new JobError('no', { final: true }))),
  'awaits a result': async (_, idle) => (await idle.add(null)).result(),
  'catches the end of a late wait': (_, idle) =>
    sleep(LONG_MS).then(async () => (await idle.add(null)).result().catch(() => 'half')),
}

for (const [what, handler] of Object.entries(CUT_SHORT))
  workflowTest(`close gives back the job of a handler that ${what}`, async ({ cluster, queue, fate, messages }) => {
    const [mails, old] = [await queue('mails', { attempts: 1 }), cluster.connect()]
    await Promise.all([queue('idle'), queue('next')])
    old.work('mails', (job) => {
      job.send('next', null)
      return handler(job, old.queue('idle'))
    })
    const { n } = await mails.add(null)
    await sleep(100)
    await old.close()
    assert.deepEqual([await fate('mails', n), await messages('next')], ['waiting 0', []])
  })

for (const [when, ms] of Object.entries({ before: 10, after: LONG_MS }))
  workflowTest(`close gives back a job that joins another's wait ${when} its end`, async ({ cluster, queue, fate }) => {
    const [mails, old] = [await queue('mails', { attempts: 1 }), cluster.connect()]
    await queue('idle')
    const jobs = await mails.addMany(['begins', 'shares'].map((payload) => ({ payload })))
    const load = async () => (await old.queue('idle').add(null)).result()
    let shared: Promise<unknown> | undefined
    old.work('mails', { concurrency: 2 }, async ({ payload }) => {
      if (payload === 'shares') await sleep(ms)
      shared ??= load()
      try {
        return await shared
      } catch {
        return 'half'
      }
    })
    await sleep(100)
    await old.close()
    assert.deepEqual(await Promise.all(jobs.map(({ n }) => fate('mails', n))), ['waiting 0', 'waiting 0'])
  })

workflowTest('close keeps the outcomes of the handlers that do not notice it', async ({ cluster, queue, fate }) => {
  const [mails, old] = [await queue('mails', { attempts: 1 }), cluster.connect()]
  await queue('idle')
  const jobs = await mails.addMany(['returns', 'throws', 'waits'].map((payload) => ({ payload })))
  old.work('mails', { concurrency: 3 }, async ({ payload, signal }) => {
    if (payload === 'waits') return (await old.queue('idle').add(null)).result()
    signal.throwIfAborted()
    await obey(10, signal)
    await sleep(LONG_MS)
    return assert.equal(payload, 'returns')
  })
  await sleep(100)
  await old.close()
  assert.deepEqual(await Promise.all(jobs.map(({ n }) => fate('mails', n))), ['done 1', 'dead 1', 'waiting 0'])
})

workflowTest(
  'a handler keeps its lease while it cleans up, and a serial queue its order',
  async ({ cluster, queue }) => {
    const [mails, old] = [await queue('mails', { leaseMs: 3000, serial: true }), cluster.connect()]
    const seen: unknown[] = []
    const jobs = await mails.addMany([{ payload: 'a' }, { payload: 'b' }])
    old.work('mails', { concurrency: 2 }, async ({ signal }) => {
      await aborted(signal)
      seen.push(await sleep(LONG_MS, 'cleaned up'))
    })
    await sleep(100)
    mails.work(({ payload, attempt }) => seen.push(`${payload} ${attempt}`))
    await Promise.all([old.close(), jobs[1]!.result()])
    assert.deepEqual(seen, ['cleaned up', 'a 1', 'b 1'])
  },
)

workflowTest(
  'close names a job that runs again although its handler has returned',
  async ({ cluster, queue, warnings }) => {
    const [mails, old] = [await queue('mails'), cluster.connect()]
    old.work('mails', ({ signal }) => aborted(signal))
    const { n } = await mails.add(null)
    await sleep(100)
    await old.close()
    assert.match(warnings(), new RegExp(`"n":${n},.*so its job will run again`))
  },
)

workflowTest('a workflow that is cut short adds no step', async ({ cluster, flows, queue, fate, messages }) => {
  const [orders, refunds, old] = [await flows('orders'), await queue('refunds'), cluster.connect()]
  old.workflow('orders').work(({ signal, step }) => obey(LONG_MS, signal).catch(() => step('refund', refunds, null)))
  const { n } = await orders.add(null)
  await sleep(100)
  await old.close()
  assert.deepEqual([await fate('orders', n), await messages('refunds')], ['waiting 0', []])
})

workflowTest('handlers that close their client wait for the others, and are done', async ({ cluster, queue }) => {
  const [mails, old] = [await queue('mails'), cluster.connect()]
  const jobs = await mails.addMany(['closes', 'closes', 'works'].map((payload) => ({ payload })))
  const ended: unknown[] = []
  old.work('mails', { concurrency: 3 }, async ({ payload, attempt }) => {
    await sleep(100)
    await (payload === 'closes' ? old.close() : sleep(LONG_MS))
    ended.push(payload)
    return attempt
  })
  await sleep(1000)
  await old.close()
  assert.deepEqual(ended, ['works', 'closes', 'closes'])
  assert.deepEqual(await Promise.all(jobs.map((job) => job.result())), [1, 1, 1])
})

workflowTest('a handler that stops its worker waits for the others, and is done', async ({ cluster, queue, fate }) => {
  const [mails, old] = [await queue('mails'), cluster.connect()]
  const jobs = await mails.addMany(['stops', 'works'].map((payload) => ({ payload })))
  const ended: unknown[] = []
  const worker = old.work('mails', { concurrency: 2 }, async ({ payload }): Promise<void> => {
    await sleep(100)
    await (payload === 'stops' ? worker.stop() : sleep(LONG_MS))
    ended.push(payload)
  })
  await sleep(2 * LONG_MS)
  assert.deepEqual([ended, await fate('mails', jobs[0]!.n)], [['works', 'stops'], 'done 1'])
  await old.close()
})

workflowTest('a close that a handler does not await resolves after its outcome', async ({ cluster, queue, fate }) => {
  const [mails, old] = [await queue('mails'), cluster.connect()]
  const { n } = await mails.add(null)
  await new Promise((resolve) => old.work('mails', () => sleep(1000, resolve(old.close()))))
  assert.equal(await fate('mails', n), 'done 1')
})

for (const how of ['a stop', 'a close with a limit'])
  workflowTest(`${how} waits without a signal`, async ({ cluster, queue, fate }) => {
    const [mails, old] = [await queue('mails'), cluster.connect()]
    const worker = old.work('mails', ({ signal }) => obey(LONG_MS, signal))
    const { n } = await mails.add(null)
    await sleep(100)
    await (how === 'a stop' ? worker.stop() : old.close(2 * LONG_MS))
    assert.equal(await fate('mails', n), 'done 1')
    await old.close()
  })

workflowTest('an RPC call that close cuts short goes to another worker', async ({ cluster, client }) => {
  const old = cluster.connect()
  await old.serve('slow', {}, (_, { signal }) => aborted(signal).then(() => 'half')).ready
  const reply = client.call('slow', {}, { deadlineMs: LONG_MS })
  await sleep(100)
  client.serve('slow', {}, () => 'whole')
  await old.close()
  assert.equal((await reply).result, 'whole')
})

workflowTest('an RPC handler that closes its client still replies', async ({ cluster, client }) => {
  const old = cluster.connect()
  await old.serve('quit', {}, () => old.close().then(() => 'bye')).ready
  assert.equal((await client.call('quit', {})).result, 'bye')
  await old.close()
})
