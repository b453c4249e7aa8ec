/** Common ways to combine steps and stops. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { JobError } from '../../../src/client/client.ts'
import { numbers, workflowTest } from './scene.ts'

workflowTest('a parent that tolerates failures ends when the step of a step is dead', async ({ queue, flows }) => {
  const [top, middle, leaves] = [await flows('top'), await flows('middle'), await queue('leaves', { attempts: 2 })]
  leaves.work(({ payload }) => (payload === 0 ? Promise.reject(new Error('no')) : payload))
  middle.work((job) => job.step('leaf', leaves, job.payload))
  top.work((job) => Promise.all(numbers(2).map((i) => job.step(`${i}`, middle, i).catch(({ code }) => code))))
  assert.deepEqual(await (await top.add(null)).result(), ['job_dead', 1])
})

workflowTest('the drop of a dead parent ends its dead step, and the one that still runs', async (scene) => {
  const [parents, steps] = [await scene.flows('parents'), await scene.queue('steps')]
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
  const [files, old] = [await scene.queue('files'), scene.cluster.connect()]
  await scene.queue('rows')
  old.work('files', async () => {
    await sleep(45_000)
    await old.queue('rows').add(1)
    await old.queue('rows').addMany([{ payload: 2 }])
    throw new Error('bad row')
  })
  const { n } = await files.add(null)
  await sleep(100)
  await old.close()
  const { history } = await scene.story('files', n)
  assert.match(String(history[0]?.error), /bad row/)
  assert.deepEqual([history.length, (await scene.counts('rows')).waiting], [1, 2])
})
