/** Common ways to combine steps and stops. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { JobError } from '../../../src/client/client.ts'
import { numbers, workflowTest } from './scene.ts'

workflowTest('a replay may begin its steps in another order, while one still runs', async ({ queue }) => {
  const [parents, steps, ran] = [await queue('parents'), await queue('steps'), [] as unknown[]]
  steps.work({ concurrency: 3 }, ({ payload }) => ran.push(payload) && sleep(Number(payload), payload))
  parents.work(async (job) => {
    const step = (ms: number) => job.step(`${ms}`, steps, ms)
    if (job.attempt === 1) throw await Promise.race([9000, 100, 200].map(step))
    return Promise.all([200, 100, 9000].map(step))
  })
  assert.deepEqual(await (await parents.add(null)).result(), [200, 100, 9000])
  assert.deepEqual(ran, [9000, 100, 200])
})

workflowTest('a race of steps has the same winner in a replay', async ({ queue }) => {
  const [parents, steps, winners] = [
    await queue('parents', { backoffMs: 20_000 }),
    await queue('steps'),
    [] as unknown[],
  ]
  steps.work({ concurrency: 3 }, ({ payload }) => sleep(payload === 'slow' ? 3000 : 100, payload))
  parents.work(async (job) => {
    winners.push(await Promise.race(['slow', 'fast'].map((name) => job.step(name, steps, name))))
    if (job.attempt === 1) throw new Error('once more')
  })
  await (await parents.add(null)).result()
  assert.deepEqual(winners, ['fast', 'fast'])
})

workflowTest('a parent that tolerates failures ends when the step of a step is dead', async ({ queue }) => {
  const [top, middle, leaves] = [await queue('top'), await queue('middle'), await queue('leaves', { attempts: 2 })]
  leaves.work(({ payload }) => (payload === 0 ? Promise.reject(new Error('no')) : payload))
  middle.work((job) => job.step('leaf', leaves, job.payload))
  top.work((job) => Promise.all(numbers(2).map((i) => job.step(`${i}`, middle, i).catch(({ code }) => code))))
  assert.deepEqual(await (await top.add(null)).result(), ['job_dead', 1])
})

workflowTest('the drop of a dead parent ends its dead step, and the one that still runs', async (scene) => {
  const [parents, steps] = [await scene.queue('parents'), await scene.queue('steps')]
  steps.work({ concurrency: 2 }, ({ payload }) =>
    payload === 0 ? Promise.reject(new JobError('no', { final: true })) : sleep(20_000),
  )
  parents.work((job) => Promise.all(numbers(2).map((i) => job.step(`${i}`, steps, i))))
  const parent = await parents.add(null)
  await assert.rejects(parent.result(), { code: 'job_dead' })
  await scene.drop('parents', parent.n)
  await sleep(30_000)
  const { dropped, dead, done } = await scene.counts('steps')
  assert.deepEqual({ dropped, dead, done }, { dropped: 2, dead: 0, done: 0 })
})

workflowTest('during a close, a handler can add jobs, and its failure is stored', async (scene) => {
  const [files, rows, old] = [await scene.queue('files'), await scene.queue('rows'), scene.cluster.connect()]
  old.work('files', async (job) => {
    await sleep(45_000)
    await old.queue('rows').add(1)
    await old.queue('rows').addMany([{ payload: 2 }])
    void job.step('last', rows, 3)
    throw new Error('bad row')
  })
  const { n } = await files.add(null)
  await sleep(100)
  await old.close()
  const { history } = await scene.story('files', n)
  assert.match(String(history[0]?.error), /bad row/)
  assert.deepEqual([history.length, (await scene.counts('rows')).waiting], [1, 3])
})
