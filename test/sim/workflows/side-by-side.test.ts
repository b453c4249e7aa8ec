/**
 * What a handler may await beside a sleep or wait. clients/python/tests/test_workflow_side_by_side.py has the rule for
 * tasks and threads.
 */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { FullWorkflowContext, Workflow } from '../../../src/client/client.ts'
import { workflowTest } from './scene.ts'

const DEADLINE_MS = 10_000

function toolsOf(job: FullWorkflowContext, effects: string[]) {
  const effect = (name: string) => job.run(name, () => void effects.push(name))
  const [approval, deadline] = [() => job.waitFor('approval'), () => job.sleep('deadline', DEADLINE_MS)]
  async function shipOnApproval(): Promise<string> {
    await approval()
    await effect('ship')
    return 'shipped'
  }
  async function book(): Promise<void> {
    await effect('hotel')
    await effect('flight')
  }
  return { job, effect, approval, deadline, shipOnApproval, book }
}

type Handler = (tools: ReturnType<typeof toolsOf>) => Promise<unknown>

const STOPPED: Record<string, Handler> = {
  'an async function that waits, against a sleep': ({ shipOnApproval, deadline }) =>
    Promise.race([shipOnApproval(), deadline()]),
  'an async function with runs, against a wait': ({ book, approval }) => Promise.race([book(), approval()]),
  'the same in Promise.all': ({ book, approval }) => Promise.all([book(), approval()]),
  'a flag that a wait sets': ({ effect, approval }) => {
    void approval().then(() => {})
    return effect('announce')
  },
  'a combinator within an async function': ({ job, effect, approval, deadline }) => {
    const ship = async () => Promise.all([approval(), job.waitFor('paid')]).then(() => effect('ship'))
    return Promise.race([ship(), deadline()])
  },
  'job.all against a sleep': ({ job, book, deadline }) => Promise.race([job.all(book), deadline()]),
  'a wait in job.all, against an async function': ({ job, book, approval }) =>
    Promise.race([job.all(approval), book()]),
  'such a race within a branch': ({ job, book, deadline }) => job.all(() => Promise.race([book(), deadline()])),
  'an async function that was called before job.race': ({ job, shipOnApproval, deadline }) => {
    const shipping = shipOnApproval()
    return job.race(() => shipping, deadline)
  },
  'an async function that a winner has left behind': async ({ job, book, deadline }) => {
    await job.race(() => void book())
    await deadline()
  },
}

const ALLOWED: Record<string, [effects: string[], handler: Handler]> = {
  'operations themselves in one combinator': [
    ['mail'],
    async ({ effect, approval, deadline }) => {
      await Promise.race([approval(), deadline()])
      await Promise.any([approval().catch(String), deadline().then(() => 'late')])
      await Promise.all([deadline(), effect('mail')])
    },
  ],
  'async functions with only runs, and then a sleep': [
    ['hotel', 'hotel', 'flight', 'flight'],
    ({ book, deadline }) => Promise.all([book(), book()]).then(deadline),
  ],
  'the same within a branch': [
    ['hotel', 'hotel', 'flight', 'flight'],
    ({ job, book, approval }) => job.race(() => Promise.all([book(), book()]), approval),
  ],
  'a sleep that is awaited only later': [
    ['hotel', 'flight'],
    async ({ book, deadline }) => {
      const later = deadline()
      await book()
      await later
    },
  ],
}

async function play(flows: Workflow, handler: Handler): Promise<string[]> {
  const effects: string[] = []
  const worker = flows.work((job) => handler(toolsOf(job, effects)))
  await sleep(2000)
  await worker.stop()
  return effects
}

for (const [shape, handler] of Object.entries(STOPPED))
  workflowTest(`a handler is stopped before any effect, also after a retry: ${shape}`, async (scene) => {
    const flows = await scene.flows('flows')
    const { id } = await flows.add(null)
    for (const _ of [1, 2]) {
      assert.deepEqual(await play(flows, handler), [])
      const { diverged, error } = (await flows.get(id))!
      assert.equal(diverged, true)
      assert.match(error!, /^the handler awaits .+ beside the (sleep|wait) ".+ job\.race or job\.all, as in /)
      await flows.retry(id)
    }
  })

for (const [shape, [expected, handler]] of Object.entries(ALLOWED))
  workflowTest(`a handler may await ${shape}`, async (scene) => {
    const [flows, effects] = [await scene.flows('flows'), [] as string[]]
    flows.work((job) => handler(toolsOf(job, effects)))
    await (await flows.add(null)).result()
    assert.deepEqual(effects, expected)
  })

workflowTest('a loser that begins an operation in a callback is stopped before that', async (scene) => {
  const [flows, effects] = [await scene.flows('flows'), [] as string[]]
  flows.work(async (job) => {
    const { effect, approval, deadline } = toolsOf(job, effects)
    await Promise.race([deadline().then(() => effect('refund')), approval()])
    await job.run('ship', () => sleep(2 * DEADLINE_MS))
  })
  const { id } = await flows.add(null)
  await flows.signal(id, 'approval')
  await sleep(3 * DEADLINE_MS)
  assert.deepEqual(effects, [])
  assert.match((await flows.get(id))!.error!, /from the sleep "deadline" to the run "refund" in a lost race/)
})

/** Both leave the same record, so the first can stand for a worker of 0.5.0 that runs the second. */
const mended: Handler = ({ job, effect, shipOnApproval, deadline }) =>
  effect('charge').then(() => job.race(shipOnApproval, deadline))
const careless: Handler = ({ effect, shipOnApproval, deadline }) =>
  effect('charge').then(() => Promise.race([shipOnApproval(), deadline()]))

for (const [title, first, second] of [
  ['a stopped workflow goes on with mended code', careless, mended],
  ['a workflow that 0.5.0 has parked in such a race goes on with its code', mended, careless],
] as const)
  workflowTest(title, async (scene) => {
    const flows = await scene.flows('flows')
    const { id } = await flows.add(null)
    assert.deepEqual(await play(flows, first), ['charge'])
    if (first === careless) await flows.retry(id)
    await flows.signal(id, 'approval')
    assert.deepEqual([await play(flows, second), (await flows.get(id))!.result], [['ship'], 'shipped'])
  })
