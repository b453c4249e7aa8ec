/** Plain queues have no steps, sleeps and waits. A program that uses them does nothing more, and gets the upgrade step. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Queue, WorkflowContext } from '../../../src/client/client.ts'
import { workflowTest } from './scene.ts'

const UPGRADE_STEP = /was removed.*stop the queue's workers.*compasso queue convert NAME.*client\.workflow.*job\.run/

type Sender = { signal(n: number, name: string, value?: unknown): Promise<unknown> }
type Handler = (job: WorkflowContext, cards: Queue, effects: unknown[]) => unknown

const HANDLERS: Record<string, Handler> = {
  async 'one approval pays nothing'(job, _, effects) {
    for (const amount of [100, 1_000_000]) effects.push(await job.waitFor('approval').then(() => amount))
  },
  async 'one order charges no card'(job, cards, effects) {
    try {
      await job.step('first', cards, 'first')
    } catch {
      effects.push('refund')
      await cards.add('second')
    }
  },
  'a step without await completes no job': ({ step }, cards) => void step('first', cards, 'first'),
  'a sleep does not end': (job, _, effects) => job.sleep('nap', 1).finally(() => effects.push('woken')),
  'the signal of a handler fails its job': (job, cards, effects) =>
    (cards as unknown as Sender).signal(job.n, 'go').catch(() => effects.push('refund')),
}

for (const [title, handler] of Object.entries(HANDLERS))
  workflowTest(title, async ({ queue, fate, messages }) => {
    const [orders, cards] = [await queue('orders', { attempts: 5 }), await queue('cards')]
    const [effects, errors, signals] = [[] as unknown[], [] as unknown[], [] as AbortSignal[]]
    orders.work({ onError: (error) => errors.push(error) }, (job) => {
      signals.push(job.signal)
      return job.payload === 'next' ? 'done' : handler(job as never, cards, effects)
    })
    const order = await orders.add(null)
    await assert.rejects(order.result(), { code: 'job_dead', message: UPGRADE_STEP })
    assert.deepEqual([errors.length, signals[0]!.aborted], [1, true])
    assert.equal(await (await orders.add('next')).result(), 'done')
    await sleep(60_000)
    assert.deepEqual([await fate('orders', order.n), effects, await messages('cards')], ['dead 1', [], []])
  })

workflowTest('the jobs behind such a job in a serial lease do not run', async ({ queue, fate }) => {
  const orders = await queue('orders', { serial: true })
  const jobs = await orders.addMany([{ payload: 'first' }, { payload: 'second' }])
  const begun: unknown[] = []
  orders.work({ concurrency: 2, onError() {} }, (job) => {
    begun.push(job.payload)
    void (job as unknown as WorkflowContext).sleep('nap', 1)
  })
  await sleep(5000)
  assert.deepEqual([begun, await fate('orders', jobs[0]!.n)], [['first'], 'dead 1'])
})

workflowTest('a step after the end of its job is logged', async ({ queue, warnings }) => {
  const orders = await queue('orders')
  orders.work((job) => void sleep(1000).then(() => (job as unknown as WorkflowContext).step('late', orders, null)))
  await (await orders.add(null)).result()
  await sleep(2000)
  assert.match(warnings(), UPGRADE_STEP)
})

workflowTest('a worker may have the removed options turned off', async ({ queue }) => {
  const orders = await queue('orders')
  orders.work({ park: false, strictSteps: false } as object, () => 'done')
  assert.equal(await (await orders.add(null)).result(), 'done')
})

workflowTest('a removed option or a signal names the upgrade step', async ({ client, queue }) => {
  const orders = await queue('orders')
  for (const options of [{ park: true }, { strictSteps: true }] as object[]) {
    assert.throws(() => orders.work(options, () => {}), UPGRADE_STEP)
    assert.throws(() => client.work('orders', options, () => {}), UPGRADE_STEP)
  }
  await assert.rejects((orders as unknown as Sender).signal(1, 'go'), UPGRADE_STEP)
})
