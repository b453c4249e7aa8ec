/** Replays that give a step another payload, in a worker without `strictSteps`. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Requests } from '../../../src/client/calls/requests.ts'
import { CallError, type Job } from '../../../src/client/client.ts'
import { Steps } from '../../../src/client/queues/steps/steps.ts'
import { numbers, workflowTest } from './scene.ts'

workflowTest('a step with the time in its payload outlives a deployment', async ({ cluster, queue, warnings }) => {
  const [orders, payments, parcels] = [await queue('orders'), await queue('payments'), await queue('parcels')]
  let charges = 0
  payments.work(() => ++charges)
  const order = async (job: Job): Promise<unknown[]> => [
    await job.step('charge', payments, { cents: 990, at: Date.now() }),
    await job.step('ship', parcels, Date.now()),
  ]
  const [added, old] = [await orders.add(null), cluster.connect()]
  old.work('orders', order)
  await sleep(1000)
  await old.close()
  orders.work(order)
  await sleep(1000)
  parcels.work(() => 'shipped')
  assert.deepEqual([await added.result(), charges], [[1, 'shipped'], 1])
  assert.match(warnings(), /charge.*payload\.at/)
})

const TEXT = 'x'.repeat(400_000)

for (const [what, first, second, field] of [
  ['a long integer', { ids: [1, 2n ** 60n] }, { ids: [1, 2n ** 60n + 1n] }, 'payload.ids.1'],
  ['a missing field', { a: 1, b: null }, { a: 1 }, 'payload.b'],
  ['a date', { a: Buffer.of(1), at: new Date(1) }, { a: Buffer.of(1), at: new Date(2) }, 'payload.at'],
  ['a field of a large payload', { TEXT, a: 1 }, { TEXT, a: 2 }, 'payload.a'],
] as const)
  workflowTest(`the warning of a replay names ${what}`, async ({ queue, counts, warnings }) => {
    const [parents, steps] = [await queue('parents'), await queue('steps')]
    steps.work(() => 'stored')
    parents.work(async (job) => {
      if (job.attempt === 1) throw await job.step('a', steps, first)
      return job.step('a', steps, second)
    })
    assert.deepEqual([await (await parents.add(null)).result(), (await counts('steps')).done], ['stored', 1])
    assert.deepEqual(warnings().match(/payload\.[\w.]+/g), [field])
  })

workflowTest('changed, unchanged and new steps of one replay each get their own result', async ({ queue, counts }) => {
  const [parents, steps] = [await queue('parents'), await queue('steps')]
  steps.work(({ payload }) => payload)
  parents.work(async ({ attempt, step }) => {
    if (attempt === 1) throw await Promise.all(numbers(20).map((i) => step(`${i}`, steps, i)))
    return Promise.all(numbers(30).map((i) => step(`${i}`, steps, i < 20 && i % 3 > 0 ? -i : i)))
  })
  assert.deepEqual([await (await parents.add(null)).result(), (await counts('steps')).done], [numbers(30), 30])
})

workflowTest(
  'a replay gets its result after a vague refusal, and without the stored payload',
  async ({ client, queue }) => {
    const [parents, steps] = [await queue('parents', { attempts: 2 }), await queue('steps')]
    const vague = 'job 1 has its step "a" already with another payload or queue; a name must stand for the same'
    let requests = 0
    const call: Requests['call'] = async (service, ...rest) => {
      if (++requests === 1) throw new CallError('already_exists', vague, false)
      return service === 'history' ? { items: [] } : (client.call as Requests['call'])(service, ...rest)
    }
    steps.work(({ payload }) => payload)
    parents.work(async ({ attempt, step, n, lease, channel }) => {
      if (attempt === 1) throw await step('a', steps, 'first')
      const replay = new Steps(
        { queue: channel, channel, n, lease, inherit: {} },
        { call, warn() {}, strictSteps: false },
      )
      return replay.begin('a', 'steps', 'second', {})
    })
    assert.equal(await (await parents.add(null)).result(), 'first')
  },
)
