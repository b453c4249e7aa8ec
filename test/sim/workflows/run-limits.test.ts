/** The limits of a run, and of a handler outside its operations; and what a failure keeps of its error. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { CallError, RunFailure, WorkflowContext } from '../../../src/client/client.ts'
import { hang, numbers, QUIET, workflowTest } from './scene.ts'

workflowTest("the queue's time limit applies to each run, and not to their sum", async ({ flows }) => {
  const [mailings, sent] = [await flows('mailings', { timeoutMs: 4000 }), [] as number[]]
  mailings.work(async (job) => {
    for (const to of numbers(8)) await job.run(`mail ${to}`, () => sleep(1500, sent.push(to)))
  })
  await (await mailings.add(null)).result()
  assert.deepEqual(sent, numbers(8))
})

for (const [manner, fn] of Object.entries({ heeds: hang, ignores: () => new Promise<never>(() => {}) }))
  workflowTest(`a run that hangs and ${manner} its signal fails, and reaches the catch`, async ({ flows }) => {
    const [trips, attempts] = [await flows('trips', { timeoutMs: 3000, attempts: 2 }), [] as number[]]
    trips.work(QUIET, (job) =>
      job
        .run('charge', (run) => attempts.push(run.attempt) && fn(run))
        .catch(({ code, originalCode }: RunFailure) => [code, originalCode]),
    )
    assert.deepEqual(
      [await (await trips.add(null)).result(), attempts],
      [
        ['run_failed', 'timeout'],
        [1, 2],
      ],
    )
  })

workflowTest("the options of a run replace the queue's settings", async ({ flows }) => {
  const [trips, calls] = [await flows('trips', { attempts: 1, timeoutMs: 1000 }), [] as number[]]
  trips.work(QUIET, async (job) => [
    await job.run('long', () => sleep(5000, 'long'), { timeoutMs: 6000 }),
    await job.run('endless', () => sleep(5000, 'endless'), { timeoutMs: 0 }),
    await job.run('short', ({ signal }) => sleep(500, 'short', { signal }), { timeoutMs: 100 }).catch(() => 'cut'),
    await job
      .run('flaky', () => Promise.reject(calls.push(Date.now())), { attempts: 3, backoffMs: 20_000 })
      .catch(({ code }: CallError) => code),
  ])
  const { result } = await trips.add(null)
  await sleep(25_000)
  assert.deepEqual([calls.length, (await trips.counts()).parked], [1, 1])
  assert.deepEqual([await result(), calls.length], [['long', 'endless', 'cut', 'run_failed'], 3])
})

workflowTest('bad options of a run are refused before its function is called', async ({ flows }) => {
  const trips = await flows('trips')
  const bad = [{ attempts: -1 }, { backoffMs: 1.5 }, { timeoutMs: '1' }, { retries: 1 }] as never[]
  trips.work((job) =>
    Promise.all(bad.map((options) => job.run('a', () => 'called', options).catch(({ name }) => name))),
  )
  assert.deepEqual(await (await trips.add(null)).result(), Array(4).fill('TypeError'))
})

workflowTest('a limiter that all workflows of a process share survives failed runs', async ({ flows }) => {
  const syncs = await flows('syncs', { backoffMs: 1000 })
  const waiting: (() => void)[] = []
  let [places, failures] = [2, 2]
  async function limit(task: () => Promise<unknown>): Promise<unknown> {
    if (places > 0) places--
    else await new Promise<void>((go) => waiting.push(go))
    return task().finally(() => (waiting.length > 0 ? waiting.shift()!() : places++))
  }
  const callApi = () => (failures-- > 0 ? Promise.reject(new Error('HTTP 503')) : 'synced')
  syncs.work({ ...QUIET, concurrency: 5 }, (job) => limit(() => job.run('call', callApi)))
  const started = await Promise.all(numbers(4).map((i) => syncs.add(i)))
  assert.deepEqual([await Promise.all(started.map(({ result }) => result())), places], [Array(4).fill('synced'), 2])
})

for (const timeoutMs of [undefined, 3000])
  workflowTest(
    `a handler that hangs outside any operation fails after ${timeoutMs ?? 'the default'} ms`,
    async (scene) => {
      const syncs = await scene.flows('syncs', { attempts: 1, ...(timeoutMs && { timeoutMs }) })
      syncs.work(QUIET, (job) => job.run('load', () => 1).then(() => new Promise(() => {})))
      const named = new RegExp(`awaited no operation for ${timeoutMs ?? 60_000} ms, after the run "load"`)
      await assert.rejects((await syncs.add(null)).result(), named)
    },
  )

workflowTest('a run that takes long is shown while it is under way', async ({ flows }) => {
  const orders = await flows('orders')
  orders.work((job) => job.run('charge', () => sleep(3000)).then(() => sleep(3000)))
  const { id } = await orders.add(null)
  const running = async () => (await sleep(2000).then(() => orders.get(id)))!.running?.map(({ name }) => name)
  assert.deepEqual([await running(), await running()], [['charge'], undefined])
})

const DATA = { 'small data': { limit: 5 }, 'data that is too large': 'x'.repeat(100_000), 'a function as data': hang }

for (const [what, data] of Object.entries(DATA))
  workflowTest(`an error with ${what} keeps what it can through runs, steps and children`, async (scene) => {
    const [trips, legs] = [await scene.flows('trips', { attempts: 1 }), await scene.flows('legs', { attempts: 1 })]
    const cards = await scene.queue('cards', { attempts: 1 })
    const refuse = () => Promise.reject(Object.assign(new RangeError('no'), { code: 'OVER_LIMIT', data }))
    const ways: Record<string, (job: WorkflowContext) => Promise<unknown>> = {
      run: (job) => job.run('run', refuse),
      step: (job) => job.step('step', cards, null),
      handler: refuse,
    }
    const seen: unknown[] = []
    cards.work(QUIET, refuse)
    legs.work(QUIET, (job) => ways[job.payload as string]!(job))
    trips.work(QUIET, async (job) => {
      const children = Object.keys(ways).map((way) => job.step(`child ${way}`, legs, way))
      const outcomes = await Promise.allSettled([ways.run!(job), ways.step!(job), ...children])
      const errors = outcomes.map((outcome) => (outcome as { reason: RunFailure }).reason)
      seen.push(errors.map((error) => [error.code, error.originalName, error.originalCode, error.data]))
      await job.sleep('replay', 1000)
    })
    await (await trips.add(null)).result()
    const kept = ['RangeError', 'OVER_LIMIT', what === 'small data' ? data : undefined]
    assert.deepEqual(seen, Array(2).fill([['run_failed', ...kept], ...Array(4).fill(['job_dead', ...kept])]))
  })
