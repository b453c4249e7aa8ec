/** No stored event marks the time-out of a wait, so a workflow's timeline infers it. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { FullClient, WorkflowContext, WorkflowFunction } from '../../../src/client/client.ts'
import type { TimelineEvent } from '../../../src/services/queues/reads/job-history.ts'
import { numbers, workflowTest } from './scene.ts'

const SECOND = 1000
const DAY = 86_400_000

const tolerate = (job: WorkflowContext, name: string, timeoutMs: number) =>
  job.waitFor(name, { timeoutMs }).catch(() => 'late')

async function start(client: FullClient, handler: WorkflowFunction) {
  const flows = client.workflow('flows')
  await flows.set({ attempts: 2, backoffMs: 60 * SECOND })
  const { n, result } = await flows.start('a', 1)
  flows.work({ onError() {} }, handler)
  async function events(after = 0): Promise<TimelineEvent[]> {
    const page = (await client.call('queue.job', { queue: 'flows', n, timeline_after: after })).timeline!
    return [...page.events, ...(page.next === null ? [] : await events(page.next))]
  }
  const rows = async () =>
    (await events()).map(({ kind, name = '', error }) => `${error === 'wait_timeout' ? 'timeout' : kind} ${name}`)
  await sleep(SECOND)
  return { flows, result, events, rows }
}

workflowTest('only a wait without a signal before its deadline has timed out', async ({ client }) => {
  const { flows, result, events, rows } = await start(client, async (job) => {
    const got = [await tolerate(job, 'a', 5 * SECOND), await tolerate(job, 'b', 0), await tolerate(job, 'b', 0)]
    got.push(await tolerate(job, 'c', 5 * SECOND))
    await job.sleep('pause', 20 * SECOND)
    await Promise.race([tolerate(job, 'lost', DAY), job.sleep('short', 1)])
    return got
  })
  await flows.signal('a', 'b', 2)
  await flows.signal('a', 'a', 1)
  await sleep(10 * SECOND)
  await flows.signal('a', 'c', 3)
  assert.deepEqual(await result(), [1, 2, 'late', 'late'])
  assert.deepEqual(await rows(), [
    ...['wait a', 'signal b', 'signal a', 'wait b', 'wait b', 'timeout b', 'wait c', 'timeout c'],
    ...['sleep pause', 'signal c', 'wait lost', 'sleep short'],
  ])
  const [begun, ended] = (await events()).filter(({ kind, name }) => kind === 'wait' && name === 'c')
  assert.equal(ended!.timestamp, begun!.until)
})

workflowTest('a retry waits anew, and a skip ends only the first deadline', async ({ client }) => {
  const { flows, result, rows } = await start(client, (job) =>
    Promise.all([
      job.waitFor('go', { timeoutMs: DAY }),
      job.sleep('pause', DAY / 2),
      job.run('flaky', ({ attempt }) => assert.equal(attempt, 2)),
    ]),
  )
  for (const _ of ['flaky', 'pause']) await flows.skipWait('a').then(() => sleep(SECOND))
  assert.ok(!(await rows()).includes('timeout go'))
  await flows.skipWait('a')
  await assert.rejects(result(), /wait_timeout/)
  await flows.retry('a')
  await flows.skipWait('a', 'go')
  await assert.rejects(result(), /wait_timeout/)
  assert.deepEqual(
    (await rows()).filter((row) => row.endsWith('go')),
    ['wait go', 'timeout go', 'wait go', 'timeout go'],
  )
})

workflowTest('a signal from an earlier round prevents a time-out', async ({ client }) => {
  const { flows, result, rows } = await start(client, async (job) => {
    if (job.payload === 1) {
      await Promise.race([tolerate(job, 'go', DAY), job.waitFor('next')])
      await job.sleep('pause', 5 * SECOND)
      return job.beginAgain(2)
    }
    const got = [await tolerate(job, 'go', SECOND), await tolerate(job, 'go', SECOND), await tolerate(job, 'go', 0)]
    await job.waitFor('end')
    return got
  })
  await flows.signal('a', 'next')
  await sleep(SECOND)
  for (const value of [1, 2]) await flows.signal('a', 'go', value)
  await sleep(20 * SECOND)
  await flows.signal('a', 'other')
  const round = ['again ', 'wait go', 'wait go', 'wait go', 'timeout go', 'wait end', 'signal other']
  assert.deepEqual(await rows(), round)
  await flows.signal('a', 'end')
  assert.deepEqual(await result(), [1, 2, 'late'])
  const all = await rows()
  assert.deepEqual(all.slice(all.indexOf('again ')), [...round, 'signal end'])
})

workflowTest('a signal that is passed on to a newer wait prevents its time-out', async ({ client }) => {
  const { flows, result, rows } = await start(client, async (job) => {
    const hidden = async () => await tolerate(job, 'go', DAY)
    await Promise.race([hidden(), job.sleep('short', 1)])
    await job.sleep('pause', 5 * SECOND)
    const got = await tolerate(job, 'go', SECOND)
    await job.sleep('long', 10 * SECOND)
    return got
  })
  await flows.signal('a', 'go', 1)
  assert.equal(await result(), 1)
  assert.deepEqual(
    (await rows()).filter((row) => row.endsWith('go')),
    ['wait go', 'signal go', 'wait go'],
  )
})

workflowTest('pages lose no time-out', async ({ client }) => {
  const { result, rows } = await start(client, async (job) => {
    for (const index of numbers(30)) await tolerate(job, `${index}`, (index % 2) * 50)
  })
  await result()
  assert.deepEqual(
    await rows(),
    numbers(30).flatMap((index) => [`wait ${index}`, `timeout ${index}`]),
  )
})
