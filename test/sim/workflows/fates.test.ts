import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { askServer } from '../../../sim/amqp/cluster/compaction.ts'
import { type Job, JobError } from '../../../src/client/client.ts'
import { aborted } from '../../../src/platform/base/waiting.ts'
import { numbers, workflowTest } from './scene.ts'

const SMALL = { sizes: { ready: 3, tail: 2, load: 2 } }

workflowTest("the errors of a workflow's result name its id", async ({ client, cluster, queue }) => {
  const flows = client.workflow('flows')
  await flows.set()
  flows.work({ onError() {} }, ({ n }) => Promise.reject(new JobError(`job ${n} of queue "flows"`, { final: true })))
  const started = await flows.start('$& 17', null, { key: 'k' })
  const label = 'workflow "$& 17" of queue "flows"'
  const dead = { code: 'job_dead', description: `${label} is dead: job ${started.n} of queue "flows"` }
  await assert.rejects(started.result(), dead)
  await assert.rejects(flows.result('$& 17'), dead)
  await flows.drop('$& 17')
  await assert.rejects(started.result(), { code: 'job_dropped', message: `job_dropped: ${label} was dropped` })
  await askServer(cluster.servers[0]!, '(erase)', { kind: 'key', channel: 'flows', key: 'k' })
  await assert.rejects(started.result(), { code: 'not_found', description: `${label} was erased` })

  const plain = await queue('plain')
  const { n, result } = await plain.add(null, { dedupe: 'a' })
  await plain.drop(n)
  await assert.rejects(result(), { description: `job ${n} of queue "plain" was dropped` })
})

workflowTest(
  'a dead step ends its ancestors at once, and one retry of the first revives all',
  async ({ queue, fate, retry, story, messages, flows }) => {
    const [top, middle, cards] = [await flows('top'), await flows('middle'), await queue('cards')]
    const ran: unknown[] = []
    cards.work(({ payload }) =>
      ran.push(payload) === 2 ? Promise.reject(new JobError('declined', { final: true })) : payload,
    )
    middle.work(async (job) => [await job.step('a', cards, 'a'), await job.step('b', cards, 'b')])
    top.work((job) => job.step('pay', middle, null))
    const parent = await top.add(null)
    await sleep(1000)
    assert.equal(await fate('top', parent.n), 'dead 1')
    await assert.rejects(parent.result(), /step "pay".*step "b".*declined/)
    await retry('top', parent.n)
    assert.deepEqual(
      [await parent.result(), ran],
      [
        ['a', 'b'],
        ['a', 'b', 'b'],
      ],
    )
    const { history } = await story('cards', (await messages('cards'))[1]!.n)
    assert.deepEqual(
      history.map(({ event }) => event),
      ['failed', 'retried', 'done'],
    )
  },
)

workflowTest(
  'a step whose only worker has died in the last attempt ends its parent, and is retried with it',
  async ({ client, queue, retry, flows }) => {
    const [parents, steps] = [await flows('parents'), await queue('steps', { attempts: 1, leaseMs: 1000 })]
    parents.work((job) => job.step('a', steps, null))
    const parent = await parents.add(null)
    await client.call('queue.take', { queue: 'steps', wait_ms: 5000 })
    await assert.rejects(parent.result(), /the lease ran out/)
    await retry('parents', parent.n)
    steps.work(() => 'done')
    assert.equal(await parent.result(), 'done')
  },
)

for (const how of ['purged', 'deleted with its queue'])
  for (const backlog of [0, 10])
    workflowTest(
      `a step behind ${backlog} jobs that is ${how} ends its parent, whose retry adds it again`,
      async (scene) => {
        const { client, queue, fate, retry, flows } = scene
        const [parents, steps] = [await flows('parents'), await queue('steps')]
        for (const i of numbers(backlog)) await steps.add(i)
        parents.work((job) => job.step('a', steps, 'step'))
        const parent = await parents.add(null)
        await sleep(500)
        if (how === 'purged') await steps.purge()
        else await client.call('queue.delete', { queue: 'steps' }).then(() => steps.set({ from: 'last' }))
        steps.work(({ payload }) => payload)
        await sleep(5000)
        assert.equal(await fate('parents', parent.n), 'dead 1')
        await retry('parents', parent.n)
        assert.equal(await parent.result(), 'step')
      },
      SMALL,
    )

workflowTest('a parent whose step is erased diverges, and a retry runs nothing', async (scene) => {
  const [parents, steps] = [await scene.flows('parents'), await scene.queue('steps')]
  let runs = 0
  steps.work(() => ++runs)
  parents.work((job) => job.step('a', steps, null, { key: 'k' }).then(() => job.sleep('nap', 5000)))
  const { id } = await parents.add(null)
  await sleep(1000)
  await askServer(scene.cluster.servers[0]!, '(erase)', { kind: 'key', channel: 'steps', key: 'k' })
  await sleep(10_000)
  await parents.retry(id)
  await sleep(10_000)
  assert.match((await parents.get(id))!.error!, /was erased, or is lost; no retry can help, so drop the workflow/)
  assert.deepEqual([(await scene.counts('parents')).diverged, runs], [1, 1])
})

for (const action of ['drop', 'retry'] as const)
  workflowTest(`a ${action} signals only its own job in a long, shared lease`, async (scene) => {
    const [shared, jobs] = [await scene.queue('shared', { leaseMs: 3_600_000 }), [] as Job[]]
    const [first] = await shared.addMany([{ payload: 1 }, { payload: 2 }])
    shared.work({ concurrency: 2 }, (job) => new Promise(() => jobs.push(job)))
    await sleep(5000)
    await scene[action]('shared', first!.n)
    await sleep(2100)
    assert.deepEqual(
      jobs.map(({ signal }) => signal.aborted),
      [true, false],
    )
    assert.ok(scene.cluster.log.lines.every(({ op }) => op !== 'extend'))
  })

for (const how of ['drop', 'purge', 'deletion'])
  workflowTest(
    `the ${how} of a parent ends its steps at any depth, running or in the backlog`,
    async (scene) => {
      const { client, queue, drop, counts, messages, story, flows } = scene
      const [top, middle, leaves] = [await flows('top'), await flows('middle'), await queue('leaves')]
      const ran: Job[] = []
      leaves.work((job) => ran.push(job) && aborted(job.signal))
      middle.work(async (job) => {
        await Promise.allSettled(numbers(20).map((i) => job.step(`${i}`, leaves, i)))
        await job.step('later', leaves, 'later')
      })
      const worker = top.work((job) => job.step('a', middle, null))
      const { n } = await top.add(null)
      await sleep(500)
      if (how === 'drop') await drop('top', n)
      else
        await worker.stop(0).then(() => client.call(how === 'purge' ? 'queue.purge' : 'queue.delete', { queue: 'top' }))
      await sleep(5000)
      const [{ dropped, done, waiting }, steps] = [await counts('leaves'), await messages('leaves')]
      assert.deepEqual([dropped, done, waiting, steps.length], [20, 0, 0, 20])
      assert.deepEqual(
        ran.map(({ signal }) => signal.aborted),
        [true],
      )
      for (const step of [steps[0]!, steps[19]!]) assert.equal((await story('leaves', step.n)).state, 'dropped')
    },
    SMALL,
  )

workflowTest(
  'the erasure of a finished parent ends a running step that it has not awaited',
  async ({ cluster, queue, counts, flows }) => {
    const [parents, steps] = [await flows('parents'), await queue('steps')]
    steps.work(() => sleep(1000, 'secret'))
    parents.work((job) => void job.step('a', steps, null))
    await (await parents.add(null, { key: 'ana' })).result()
    await sleep(500)
    await askServer(cluster.servers[0]!, '(erase)', { kind: 'key', channel: 'parents', key: 'ana' })
    await sleep(5000)
    assert.equal((await counts('steps')).dropped, 1)
    assert.doesNotMatch(JSON.stringify(cluster.log.lines), /secret/)
  },
)

workflowTest(
  "the erasure of a parent ends its step in a second queue of the step's channel",
  async ({ cluster, client, queue, counts, flows }) => {
    const [parents, steps] = [await flows('parents'), await queue('steps')]
    steps.work(() => null)
    parents.work((job) => job.step('a', steps, null))
    await (await parents.add(null, { key: 'ana' })).result()
    await client.call('queue.set', { queue: 'audit', channel: 'steps' })
    client.work('audit', () => sleep(3000, 'secret'))
    await sleep(2000)
    assert.equal((await counts('audit')).leased, 1)
    await askServer(cluster.servers[0]!, '(erase)', { kind: 'key', channel: 'parents', key: 'ana' })
    await sleep(5000)
    assert.equal((await counts('audit')).dropped, 1)
    assert.doesNotMatch(JSON.stringify(cluster.log.lines), /secret/)
  },
)

workflowTest('a step that is added again waits for room like a new one', async ({ queue, retry, counts, flows }) => {
  const [parents, steps] = [await flows('parents'), await queue('steps', { limit: 1 })]
  parents.work((job) => job.step('a', steps, null))
  const parent = await parents.add(null)
  await sleep(500)
  await steps.purge()
  await assert.rejects(parent.result(), /job_dropped/)
  await steps.add('another')
  await retry('parents', parent.n)
  await sleep(1000)
  assert.equal((await counts('steps')).waiting, 1)
  steps.work(() => 'done')
  assert.equal(await parent.result(), 'done')
})

workflowTest('a done parent drops thousands of dead steps', async ({ queue, counts, flows }) => {
  const [orders, mails] = [await flows('orders'), await queue('mails')]
  mails.work({ concurrency: 500, onError() {} }, () => Promise.reject(new JobError('no', { final: true })))
  orders.work(async (job) => {
    void job.step('unawaited', mails, null)
    await Promise.allSettled(numbers(3000).map((i) => job.step(`${i}`, mails, i)))
  })
  await (await orders.add(null)).result()
  const { dead, dropped } = await counts('mails')
  assert.deepEqual([dead, dropped], [0, 3001])
})
