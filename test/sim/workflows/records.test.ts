/** The rules of `client.workflow`, as docs/reference/workflows.md states them. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { CallError, FullClient, QueueSettings, WorkflowFunction } from '../../../src/client/client.ts'
import { decline, numbers, QUIET, workflowTest } from './scene.ts'

const DAY = 86_400_000
const codeOf = (error: CallError): string => error.code

/** Starts the workflow `a` with this handler. */
async function start(client: FullClient, handler: WorkflowFunction, settings: QueueSettings = {}) {
  const flows = client.workflow('flows')
  await flows.set({ backoffMs: 100, ...settings })
  const worker = flows.work(QUIET, handler)
  const { n } = await flows.start('a', 1)
  return { flows, worker, n, result: () => flows.result('a'), status: async () => (await flows.get('a'))! }
}

/** Wraps the function of a run, so that each call adds `name` to `calls`. */
const noting =
  <Value>(calls: string[], name: string, fn: () => Value) =>
  (): Value => {
    calls.push(name)
    return fn()
  }

workflowTest('a run is called once, and each execution gets the same value, of any size', async ({ client }) => {
  const values = [undefined, null, new Date(5), { list: [2n ** 60n, Buffer.of(1)] }, 'x'.repeat(400_000)]
  const seen: unknown[][] = []
  const calls: string[] = []
  const { result } = await start(client, async (job) => {
    const got = []
    for (const value of [...values, new URL('http://a/')])
      got.push(
        await job.run(
          'get',
          noting(calls, 'get', () => value),
        ),
      )
    seen.push(got)
    await job.sleep('pause', 1000)
  })
  await result()
  assert.equal(calls.length, 6)
  assert.deepEqual(seen, Array(2).fill([...values, 'http://a/']))
})

workflowTest('a failed run is called again with its id, and its worker is free meanwhile', async ({ client }) => {
  const calls: [id: string, attempt: number][] = []
  const { flows, result } = await start(
    client,
    async (job) => {
      const first = await job.run('charge', ({ id }) => id)
      const error = await job
        .run('charge', ({ id, attempt }) => {
          calls.push([id, attempt])
          throw Object.assign(new Error('no bank'), { code: 'DOWN' })
        })
        .catch((error: CallError) => error.message)
      await job.sleep('pause', 1)
      return [first === calls[0]![0], error]
    },
    { attempts: 3, backoffMs: 10_000 },
  )
  await sleep(2000)
  assert.deepEqual([(await flows.counts()).parked, calls.length], [1, 1])
  await flows.skipWait('a', 'charge')
  assert.deepEqual(await result(), [false, 'run_failed: run "charge" has failed: Error [DOWN]: no bank'])
  assert.deepEqual(
    calls,
    [1, 2, 3].map((attempt) => [calls[0]![0], attempt]),
  )
})

workflowTest('a run beyond the limit is not called, in any attempt', async ({ client }) => {
  let calls = 0
  const { flows, result } = await start(client, async (job) => {
    for (;;) await Promise.all(numbers(500).map(() => job.run('count', () => void calls++)))
  })
  await assert.rejects(result(), /at most 10000 runs; let it begin again/)
  await flows.retry('a')
  await assert.rejects(result(), /at most 10000 runs/)
  assert.equal(calls, 10_000)
})

workflowTest('the function of a run cannot begin an operation', async ({ client }) => {
  const { result } = await start(client, (job) =>
    job.run('outer', async () => {
      await sleep(1)
      return job.waitFor('inner').catch(String)
    }),
  )
  assert.match(String(await result()), /TypeError: the function of the run "outer" cannot begin the wait "inner"/)
})

workflowTest('a retry repeats the failure that a workflow has died of, and nothing else', async ({ client }) => {
  const calls: string[] = []
  let isDown = true
  const { flows, result } = await start(client, async (job) => {
    await job.run('first card', noting(calls, 'first', decline)).catch(() => {})
    await Promise.all([
      job.run(
        'second card',
        noting(calls, 'second', () => isDown && decline()),
      ),
      job.run('mail', () => sleep(500).then(() => calls.push('mail'))),
    ]).catch((cause) => Promise.reject(new Error('no money', { cause })))
  })
  await assert.rejects(result(), /no money/)
  isDown = false
  await flows.retry('a')
  await result()
  assert.deepEqual(calls, ['first', 'second', 'mail', 'second'])
})

workflowTest('a failure is final before its compensation has an effect', async ({ client }) => {
  const calls: string[] = []
  const finals: number[] = []
  async function undo(): Promise<string> {
    finals.push((await client.call('workflow:record', { queue: 'flows', id: 'a' })).final)
    return calls.push('undo') === 2 ? sleep(5000, 'late') : 'undone'
  }
  const { flows, result } = await start(
    client,
    (job) => job.run('charge', noting(calls, 'charge', decline)).catch(() => job.run('undo', undo)),
    { attempts: 1, timeoutMs: 1000 },
  )
  await assert.rejects(result(), /has not ended within 1000 ms/)
  await flows.retry('a')
  assert.equal(await result(), 'undone')
  assert.deepEqual(calls, ['charge', 'undo', 'undo'])
  assert.deepEqual(finals, [1, 1])
})

workflowTest('a run that has lost a race is not tried again after its compensation', async ({ client }) => {
  const calls: string[] = []
  const { flows, result } = await start(
    client,
    async (job) => {
      const charge = job.run('charge', () => Promise.reject(new Error(`try ${calls.push('charge')}`)))
      await Promise.race([charge, job.waitFor('cancel')])
      await job.run('undo', () => calls.push('undo'))
      await job.sleep('pause', 60_000)
    },
    { backoffMs: 10_000 },
  )
  await sleep(1000)
  await flows.signal('a', 'cancel')
  await result()
  assert.deepEqual(calls, ['charge', 'undo'])
})

workflowTest('runs, steps and sleeps end in the same order in every replay', async ({ client, queue }) => {
  const slow = await queue('slow')
  slow.work({ concurrency: 20 }, ({ payload }) => sleep(payload as number))
  const orders: number[][] = []
  const { result } = await start(client, async (job) => {
    const order: number[] = []
    await job.all(
      ...numbers(30).map((i) => async () => {
        const ms = (i * 37) % 11
        if (i % 3 === 0) await job.run(`run ${i}`, () => sleep(ms))
        else await (i % 3 === 1 ? job.step(`step ${i}`, slow, ms) : job.sleep(`sleep ${i}`, ms))
        order.push(i)
        await job.run('shared name', () => i).then((value) => assert.equal(value, i))
      }),
    )
    orders.push(order)
    for (const _ of numbers(2)) await job.sleep('pause', 1000)
  })
  await result()
  assert.deepEqual(orders, Array(3).fill(orders[0]))
})

workflowTest('a workflow keeps its slot during a run, and its waits end there', async ({ client }) => {
  let executions = 0
  const { result } = await start(client, (job) => {
    executions++
    return Promise.race([
      job.run('slow', () => sleep(5000, 'run')),
      job.waitFor('go', { timeoutMs: 500 }).catch(codeOf),
    ])
  })
  assert.deepEqual([await result(), executions], ['wait_timeout', 1])
})

workflowTest('a wait that is not awaited yet, or has lost a race, parks nothing', async ({ client }) => {
  const { result } = await start(client, async (job) => {
    const cancel = job.waitFor('cancel')
    await sleep(3000)
    await Promise.race([cancel, job.run('work', () => 1)])
    await sleep(3000)
    return 'done'
  })
  assert.equal(await result(), 'done')
})

workflowTest('early signals are taken in their order, and a late one is refused', async ({ client }) => {
  const { flows, result } = await start(client, async (job) => {
    await job.sleep('pause', 1000)
    const got = [await job.waitFor('go'), ...(await Promise.all([job.waitFor('go'), job.waitFor('go')]))]
    got.push(await job.waitFor('go', { timeoutMs: DAY }).catch(codeOf))
    await job.sleep('end', DAY)
    return got
  })
  for (const value of [1, 2, undefined]) assert.equal((await flows.signal('a', 'go', value)).taken, false)
  await flows.skipWait('a', 'go')
  await sleep(1000)
  await assert.rejects(flows.signal('a', 'go', 4), { code: 'expired' })
  await flows.skipWait('a')
  assert.deepEqual(await result(), [1, 2, null, 'wait_timeout'])
  await assert.rejects(flows.signal('a', 'go'), { code: 'not_found' })
})

workflowTest('the retry of a workflow that has died of a time-out waits anew', async ({ client }) => {
  const { flows, result } = await start(client, (job) => job.waitFor('go', { timeoutMs: 5000 }))
  await assert.rejects(result(), /wait_timeout/)
  await flows.retry('a')
  await sleep(1000)
  assert.equal((await flows.signal('a', 'go', 7)).taken, true)
  assert.equal(await result(), 7)
})

workflowTest('a second start gives the first workflow, also after its end', async ({ client }) => {
  const { flows, n, result } = await start(client, (job) => [job.id, job.payload])
  assert.deepEqual(await result(), ['a', 1])
  const again = await flows.start('a', 2)
  assert.deepEqual([again.n, again.existed, await again.result()], [n, true, ['a', 1]])
  assert.equal(await flows.get('b'), undefined)
  await assert.rejects(flows.result('b'), { code: 'not_found' })
  await assert.rejects(flows.start(undefined as never, 1), /id must be a text/)
})

workflowTest('each round has its own payload, steps and ids of runs', async ({ client, queue }) => {
  const lengths = await queue('lengths')
  lengths.work(({ payload }) => String(payload).length)
  const ids = new Set<string>()
  const seen: unknown[] = []
  const payloads = ['x'.repeat(400_000), 'abc']
  const { result } = await start(client, async (job) => {
    const round = await job.run('count', ({ id }) => ids.add(id).size)
    const length = await job.step('measure', lengths, job.payload)
    await job.sleep('pause', 1000)
    seen.push(length)
    return round > 2 ? 'over' : job.beginAgain(payloads[round - 1])
  })
  assert.deepEqual([await result(), seen], ['over', [1, 400_000, 3]])
})

workflowTest('a step may be another workflow, which is dropped with its parent', async ({ client }) => {
  const children = client.workflow<number, number>('children')
  await children.set()
  children.work(async (job) => (job.payload === 1 ? job.run('double', () => 2) : job.waitFor<number>('never')))
  const { flows, result } = await start(client, async (job) =>
    job.step('second', children, await job.step('first', children, 1)),
  )
  await sleep(2000)
  await flows.drop('a')
  await assert.rejects(result(), { code: 'job_dropped' })
  const { done, dropped } = await children.counts()
  assert.deepEqual([done, dropped], [1, 1])
})

workflowTest(
  'a step that is refused fails the attempt, and the handler cannot go on from that',
  async ({ client, queue }) => {
    const later = client.queue('later')
    const { status, result } = await start(client, (job) => job.step('work', later, 1).catch(() => 'caught'), {
      backoffMs: 5000,
    })
    await sleep(1000)
    assert.match((await status()).error!, /step "work": .*"later"/)
    ;(await queue('later')).work(() => 'worked')
    assert.equal(await result(), 'worked')
  },
)

const CHANGES: Record<string, (charge: () => number) => WorkflowFunction> = {
  renamed: (charge) => (job) => job.run('charge card', charge).then(() => job.waitFor('shipped')),
  inserted: (charge) => async (job) => {
    await job.sleep('cool off', DAY)
    await job.run('charge', charge)
  },
  removed: () => (job) => job.waitFor('shipped'),
  shortened: () => () => 'early',
}

for (const [change, handlerOf] of Object.entries(CHANGES))
  workflowTest(`a replay of ${change} code runs nothing, and goes on after a retry`, async ({ client, warnings }) => {
    let paid = 0
    const original: WorkflowFunction = async (job) => [
      await job.run('charge', () => ++paid),
      await job.waitFor('shipped'),
    ]
    const { flows, worker, status, result } = await start(client, original, { attempts: 1 })
    await sleep(1000)
    await worker.stop()
    const changed = flows.work(handlerOf(() => ++paid))
    await flows.signal('a', 'shipped', 'today')
    await sleep(10_000)
    const { state, error } = await status()
    assert.equal(state, 'delayed')
    assert.match(error!, /has left out the recorded run "charge"/)
    assert.match(warnings(), /cannot follow its record/)
    await changed.stop()
    flows.work(original)
    await flows.retry('a')
    assert.deepEqual([await result(), paid], [[1, 'today'], 1])
  })

workflowTest('progress stays while a workflow waits, and never goes back', async ({ client }) => {
  const { flows, status } = await start(client, async (job) => {
    job.progress(0)
    for (const turn of numbers(50)) {
      await job.run('think', () => job.progress(2 * turn + 1))
      if (turn < 49) job.progress(2 * turn + 2)
    }
    await job.waitFor('go')
    await job.run('slow', () => sleep(3000))
    await job.waitFor('end')
  })
  await sleep(5000)
  const seen = new Set([(await status()).progress])
  await flows.signal('a', 'go')
  for (const _ of numbers(500)) seen.add((await sleep(10).then(status)).progress)
  assert.deepEqual([...seen], [99])
})

workflowTest('a stop waits for the run that is under way, and starts no further one', async ({ client }) => {
  const calls: number[] = []
  const handler: WorkflowFunction = async (job) => {
    for (const i of numbers(3)) await job.run('work', () => sleep(5000, calls.push(i)))
    return job.attempt
  }
  const { flows, worker, result } = await start(client, handler)
  await sleep(1000)
  await worker.stop()
  assert.deepEqual(calls, [0])
  flows.work(handler)
  assert.deepEqual([await result(), calls], [1, [0, 1, 2]])
})

workflowTest('a drop aborts the signal of a run, and runs no catch', async ({ client }) => {
  const events: string[] = []
  const { flows, n } = await start(client, (job) =>
    job
      .run('work', ({ signal }) => once(signal, 'abort').then(() => Promise.reject(events.push('aborted'))))
      .catch(() => events.push('caught')),
  )
  await sleep(1000)
  assert.deepEqual(await flows.drop('a'), { leased: [n] })
  await sleep(10_000)
  assert.deepEqual(events, ['aborted'])
})

workflowTest('each kind of worker refuses the other kind of queue, and says why', async ({ client, queue }) => {
  await queue('plain')
  await client.workflow('flows').set()
  await assert.rejects(client.workflow('plain').set(), { code: 'already_exists' })
  await assert.rejects(client.workflow('plain').work(() => {}).done, { reason: 'wrong_kind' })
  await assert.rejects(client.queue('flows').work(() => {}).done, { reason: 'wrong_kind' })
})
