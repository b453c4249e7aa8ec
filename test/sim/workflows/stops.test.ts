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

workflowTest('a stop parks a workflow that awaits a step, and runs no catch', async ({ flows, queue, fate }) => {
  const [parents, steps] = [await flows('parents'), await queue('steps')]
  const seen: string[] = []
  const worker = parents.work((job) => job.step('a', steps, null).catch(() => seen.push('refund')))
  const { n } = await parents.add(null)
  await sleep(100)
  await worker.stop()
  assert.deepEqual([await fate('parents', n), seen], ['delayed 0', []])
})

workflowTest('a stop gives back a parent whose steps wait for room', async ({ queue, fate, flows }) => {
  const [parents, steps] = [await flows('parents'), await queue('steps', { limit: 1 })]
  const worker = parents.work((job) => void numbers(2).map((i) => job.step(`${i}`, steps, i)))
  const { n } = await parents.add(null)
  await sleep(100)
  await worker.stop()
  assert.equal(await fate('parents', n), 'waiting 0')
})

workflowTest('workflows that are steps of each other need only one slot each', async ({ flows }) => {
  const both = [await flows('a'), await flows('b')]
  const roots = await Promise.all(both.map((one) => one.add('root')))
  for (const [i, one] of both.entries())
    one.work((job) => (job.payload === 'root' ? job.step('x', both[1 - i]!, 'leaf') : i))
  assert.deepEqual(await Promise.all(roots.map((root) => root.result())), [1, 0])
})
