import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { numbers, workflowTest } from './scene.ts'

workflowTest(
  'close waits for a long handler, which may still make calls, and says what it waits for',
  async ({ cluster, queue, warnings }) => {
    const [mails, old] = [await queue('mails'), cluster.connect()]
    old.work('mails', () => sleep(60_000).then(() => old.call('channels', {}).then(() => 'by the old worker')))
    const job = await mails.add(null)
    await sleep(100)
    mails.work(() => 'again')
    await old.close()
    assert.equal(await job.result(), 'by the old worker')
    assert.match(warnings(), /close\(\) is waiting/)
  },
)

workflowTest(
  'a second close with a limit gives running jobs back, with a warning',
  async ({ cluster, queue, fate, warnings }) => {
    const [mails, old] = [await queue('mails'), cluster.connect()]
    old.work('mails', () => new Promise(() => {}))
    const { n } = await mails.add(null)
    await sleep(100)
    await Promise.all([old.close(), old.close(0)])
    assert.equal(await fate('mails', n), 'waiting 0')
    assert.match(warnings(), /running jobs are given back/)
  },
)

workflowTest('close waits for a long call of an RPC worker', async ({ cluster, client }) => {
  const old = cluster.connect()
  await old.serve('slow', {}, () => sleep(20_000, { by: 'the old worker' })).ready
  const reply = client.call('slow', {}, { deadlineMs: 60_000 })
  await sleep(100)
  await old.close()
  assert.equal((await reply).by, 'the old worker')
})

workflowTest('a stop gives back a parent when it only waits, and runs no catch', async ({ cluster, queue, fate }) => {
  const [parents, steps, old] = [await queue('parents'), await queue('steps'), cluster.connect()]
  const seen: string[] = []
  const worker = old.work('parents', async (job) => {
    const step = job.step('a', steps, null).catch(() => seen.push('refund'))
    await sleep(10_000)
    seen.push(job.signal.aborted ? 'interrupted' : 'worked')
    await step
  })
  const parent = await parents.add(null)
  await sleep(100)
  await worker.stop()
  await old.close()
  assert.deepEqual([await fate('parents', parent.n), seen], ['waiting 0', ['worked']])
})

workflowTest('a stop gives back a parent whose steps wait for room', async ({ queue, fate }) => {
  const [parents, steps] = [await queue('parents'), await queue('steps', { limit: 1 })]
  const worker = parents.work((job) => void numbers(2).map((i) => job.step(`${i}`, steps, i)))
  const { n } = await parents.add(null)
  await sleep(100)
  await worker.stop()
  assert.equal(await fate('parents', n), 'waiting 0')
})

for (const [what, settings, concurrency, key, expected, why] of [
  ['enough places', {}, 2, undefined, 'done 1', /^$/],
  ['one place in the worker', {}, 1, undefined, 'done 2', /"a" → "b" → "a".*for a place/],
  ['one place in the queue', { concurrency: 1 }, 9, undefined, 'done 2', /for a place/],
  ['a rate', { rate: { max: 1, perMs: 20_000 } }, 2, undefined, 'done 1', /^$/],
  ['one key', {}, 9, 'k', 'dead 1', /the same key/],
  ['a serial queue', { serial: true }, 9, undefined, 'dead 1', /a serial queue/],
] as const)
  workflowTest(`a cycle of queues with ${what} ends as ${expected}`, async ({ queue, fate, story }) => {
    const [a, b] = [await queue('a', { ...settings, backoffMs: 1000 }), await queue('b')]
    a.work({ concurrency }, (job) => (job.payload === 'root' ? job.step('out', b, null) : sleep(10_000)))
    b.work((job) => job.step('back', a, 'leaf', { key }))
    const { n } = await a.add('root', { key })
    await sleep(40_000)
    assert.equal(await fate('a', n), expected)
    assert.match((await story('a', n)).history[0]!.error ?? '', why)
  })

workflowTest("two parents that need each other's places are told, and end", async ({ queue, warnings }) => {
  const queues = [await queue('a', { backoffMs: 1000 }), await queue('b', { backoffMs: 1000 })]
  const roots = await Promise.all(queues.map((one) => one.add('root')))
  for (const [i, one] of queues.entries())
    one.work((job) => (job.payload === 'root' ? job.step('x', queues[1 - i]!, 'leaf') : i))
  assert.deepEqual(await Promise.all(roots.map((root) => root.result())), [1, 0])
  assert.match(warnings(), /deadlock/)
})

workflowTest('the job of a worker that has died does not hide a deadlock', async ({ client, queue, story }) => {
  const [a, b] = [await queue('a', { leaseMs: 1000, backoffMs: 1000 }), await queue('b')]
  await a.add('abandoned')
  await client.call('queue.take', { queue: 'a' })
  a.work((job) => (job.payload === 'root' ? job.step('out', b, null) : 'done'))
  b.work((job) => job.step('back', a, 'leaf'))
  const root = await a.add('root')
  assert.equal(await root.result(), 'done')
  assert.match((await story('a', root.n)).history[0]!.error!, /deadlock/)
})

for (const [what, settings, key] of [
  ['a key', {}, 'k'],
  ['a serial queue', { serial: true }, undefined],
] as const)
  workflowTest(`a parent that holds ${what} survives a deadlock that a free place ends`, async ({ queue }) => {
    const [a, b] = [await queue('a', settings), await queue('b', { backoffMs: 1000 })]
    const roots = [await a.add('root', { key }), await b.add('root')]
    a.work((job) => (job.payload === 'root' ? job.step('x', b, 'leaf') : 'a'))
    b.work((job) => (job.payload === 'root' ? sleep(1000).then(() => job.step('x', a, 'leaf', { key })) : 'b'))
    assert.deepEqual(await Promise.all(roots.map((root) => root.result())), ['b', 'a'])
  })

workflowTest(
  'a step with a priority gets the place that a deadlock frees, ahead of other parents',
  async ({ queue }) => {
    const [a, b] = [await queue('a', { backoffMs: 1000 }), await queue('b')]
    const roots = await a.addMany(numbers(4).map(() => ({ payload: 'root' })))
    a.work((job) => (job.payload === 'root' ? job.step('out', b, null).then(() => job.attempt) : null))
    b.work((job) => job.step('back', a, 'leaf', { priority: 1 }))
    assert.deepEqual(await Promise.all(roots.map((root) => root.result())), [2, 2, 2, 2])
  },
)
