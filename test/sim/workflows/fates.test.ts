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
  async ({ queue, fate, retry, story, messages }) => {
    const [top, middle, cards] = [await queue('top'), await queue('middle'), await queue('cards')]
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
  async ({ client, queue, retry }) => {
    const [parents, steps] = [await queue('parents'), await queue('steps', { attempts: 1, leaseMs: 1000 })]
    parents.work((job) => job.step('a', steps, null))
    const parent = await parents.add(null)
    await client.call('queue.take', { queue: 'steps', wait_ms: 5000 })
    await assert.rejects(parent.result(), /the lease ran out/)
    await retry('parents', parent.n)
    steps.work(() => 'done')
    assert.equal(await parent.result(), 'done')
  },
)

for (const how of ['has failed', 'has lost its worker'])
  workflowTest(`the retry of a step that ${how} completes its dead ancestors`, async ({ client, queue, retry }) => {
    const [top, middle] = [await queue('top'), await queue('middle')]
    const cards = await queue('cards', { attempts: 1, leaseMs: 1000 })
    middle.work((job) => job.step('charge', cards, null))
    top.work((job) => job.step('pay', middle, null))
    const parent = await top.add(null)
    const { lease, jobs } = await client.call('queue.take', { queue: 'cards', wait_ms: 5000 })
    const { n } = jobs[0]!
    if (how === 'has failed') await client.call('queue.finish', { queue: 'cards', lease, failed: [{ n, error: 'no' }] })
    await assert.rejects(parent.result(), { code: 'job_dead' })
    await retry('cards', n)
    cards.work(() => 'paid')
    assert.equal(await parent.result(), 'paid')
  })

for (const how of ['purged', 'erased', 'deleted with its queue'])
  for (const backlog of [0, 10])
    workflowTest(
      `a step behind ${backlog} jobs that is ${how} ends its parent, whose retry adds it again`,
      async (scene) => {
        const { cluster, client, queue, fate, retry, messages } = scene
        const [parents, steps] = [await queue('parents'), await queue('steps')]
        for (const i of numbers(backlog)) await steps.add(i)
        parents.work((job) => job.step('a', steps, 'step'))
        const parent = await parents.add(null)
        await sleep(500)
        const message = (await messages('steps')).at(-1)!.n
        if (how === 'purged') await steps.purge()
        else if (how === 'erased') await askServer(cluster.servers[0]!, '(erase)', { kind: 'message', message })
        else await client.call('queue.delete', { queue: 'steps' }).then(() => steps.set({ from: 'last' }))
        steps.work(({ payload }) => payload)
        await sleep(5000)
        assert.equal(await fate('parents', parent.n), 'dead 1')
        await retry('parents', parent.n)
        assert.equal(await parent.result(), 'step')
      },
      SMALL,
    )

workflowTest(
  'a step whose result is erased runs again only after a retry of its parent',
  async ({ cluster, queue, retry }) => {
    const [parents, steps] = [await queue('parents'), await queue('steps')]
    let runs = 0
    steps.work(() => ++runs)
    parents.work(async (job) => {
      if ((await job.step('a', steps, null, { key: 'k' })) === 2) return 'done'
      throw await askServer(cluster.servers[0]!, '(erase)', { kind: 'key', channel: 'steps', key: 'k' })
    })
    const parent = await parents.add(null)
    await assert.rejects(parent.result(), /expired: step "a"/)
    assert.equal(runs, 1)
    await retry('parents', parent.n)
    assert.equal(await parent.result(), 'done')
  },
)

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
      const { client, queue, drop, counts, messages, story } = scene
      const [top, middle, leaves] = [await queue('top'), await queue('middle'), await queue('leaves')]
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
  async ({ cluster, queue, counts }) => {
    const [parents, steps] = [await queue('parents'), await queue('steps')]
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
  async ({ cluster, client, queue, counts }) => {
    const [parents, steps] = [await queue('parents'), await queue('steps')]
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

workflowTest('a step that is added again waits for room like a new one', async ({ queue, retry, counts }) => {
  const [parents, steps] = [await queue('parents'), await queue('steps', { limit: 1 })]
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

workflowTest(
  'after the erasure of a finished step, a retry may add it with another payload',
  async ({ cluster, queue, retry, messages }) => {
    const [parents, steps] = [await queue('parents'), await queue('steps')]
    let runs = 0
    steps.work(({ payload }) => payload)
    parents.work({ strictSteps: true }, async (job) =>
      (await job.step('a', steps, ++runs)) === 1 ? assert.fail() : runs,
    )
    const parent = await parents.add(null)
    await assert.rejects(parent.result(), /step_changed/)
    await askServer(cluster.servers[0]!, '(erase)', { kind: 'message', message: (await messages('steps'))[0]!.n })
    await retry('parents', parent.n)
    assert.equal(await parent.result(), 3)
  },
)

/** How a handler may treat the promise of a step that dies, and whether it then gets the error. */
const USES: Record<string, [use: (step: Promise<unknown>) => unknown, isReceived: boolean]> = {
  ignores: [() => null, false],
  'only adds then to': [(step) => void step.then(() => null), false],
  'only adds finally to': [(step) => void step.finally(() => null), false],
  catches: [(step) => step.catch(() => null), true],
  'catches after finally': [(step) => step.finally(() => null).catch(() => null), true],
  'later awaits': [(step) => sleep(1000).then(() => Promise.allSettled([step])), true],
  'catches Promise.all of': [(step) => Promise.all([step, sleep(9000)]).catch(() => null), true],
  'catches another error of Promise.all of': [(step) => Promise.all([step, Promise.reject()]).catch(() => null), false],
  'catches a race that is won by': [(step) => Promise.race([step, sleep(9000)]).catch(() => null), true],
  'awaits a race that is lost by': [(step) => Promise.race([step, 'won']), false],
  'awaits, after it has lost a race,': [(step) => Promise.race([step, 'won']).then(() => step.catch(() => null)), true],
  'catches Promise.any of': [(step) => Promise.any([step, Promise.reject()]).catch(() => null), true],
  'gets another value from Promise.any of': [(step) => Promise.any([step, sleep(500)]), false],
}
for (const [name, [use, isReceived]] of Object.entries(USES))
  for (const isReplayed of [false, true])
    workflowTest(
      `a done parent that ${name} a dead step ${isReceived ? 'drops' : 'leaves'} it${isReplayed ? ' in a replay' : ''}`,
      async ({ queue, counts }) => {
        const [orders, mails] = [await queue('orders'), await queue('mails', { attempts: 1 })]
        mails.work(() => assert.fail('no mail server'))
        orders.work(async (job) => {
          await use(job.step('mail', mails, null))
          await (isReplayed ? job.sleep('night', 60_000) : sleep(1000))
        })
        await (await orders.add(null)).result()
        const { dead, dropped } = await counts('mails')
        assert.deepEqual([dead, dropped], isReceived ? [0, 1] : [1, 0])
      },
    )

workflowTest('of the steps that die together, each combinator passes on its own errors', async ({ queue, counts }) => {
  const [orders, mails] = [await queue('orders'), await queue('mails')]
  mails.work({ concurrency: 20, onError() {} }, () => Promise.reject(new JobError('no', { final: true })))
  orders.work(async (job) => {
    const pair = (name: string) => [1, 2].map((i) => job.step(`${name} ${i}`, mails, null))
    const fans = ['a', 'b', 'c'].map((name) => Promise.all(pair(name)))
    await Promise.allSettled([...fans, Promise.any(pair('any'))])
    await sleep(1000)
  })
  await (await orders.add(null)).result()
  const { dead, dropped } = await counts('mails')
  assert.deepEqual([dead, dropped], [3, 3 + 2])
})

workflowTest('a dead step stays if the attempt that is done has not asked for it', async ({ queue, counts }) => {
  const [orders, mails] = [await queue('orders'), await queue('mails', { attempts: 1 })]
  mails.work(() => assert.fail('no mail server'))
  orders.work(async (job) => {
    if (job.attempt > 1) return
    void job.step('mail', mails, null)
    await sleep(1000)
    assert.fail('the first attempt fails')
  })
  await (await orders.add(null)).result()
  assert.equal((await counts('mails')).dead, 1)
})

workflowTest('a done parent drops thousands of dead steps that it has awaited', async ({ queue, counts }) => {
  const [orders, mails] = [await queue('orders'), await queue('mails')]
  mails.work({ concurrency: 500, onError() {} }, () => Promise.reject(new JobError('no', { final: true })))
  orders.work(async (job) => {
    void job.step('unawaited', mails, null)
    await Promise.allSettled(numbers(3000).map((i) => job.step(`${i}`, mails, i)))
  })
  await (await orders.add(null)).result()
  const { dead, dropped } = await counts('mails')
  assert.deepEqual([dead, dropped], [1, 3000])
})

workflowTest('a program retries a step, waits, and retries its parent', async ({ queue, retry, story, messages }) => {
  const [orders, cards] = [await queue('orders'), await queue('cards', { attempts: 1 })]
  let charges = 0
  cards.work(() => (++charges === 1 ? assert.fail('declined') : 'paid'))
  orders.work((job) => job.step('charge', cards, null))
  const order = await orders.add(null)
  await assert.rejects(order.result(), { code: 'job_dead' })
  await retry('cards', (await messages('cards'))[0]!.n)
  await sleep(5000)
  await retry('orders', order.n)
  await sleep(5000)
  assert.deepEqual([await order.result(), charges], ['paid', 2])
  const { history } = await story('orders', order.n)
  assert.deepEqual(
    history.map(({ event }) => event),
    ['failed', 'retried', 'done'],
  )
})
