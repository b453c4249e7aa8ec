/** When the library parks a job, and what its replays see. */
import '../../../sim/virtual/seam.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { transformSync } from 'esbuild'
import type { Queue, WorkflowJob } from '../../../src/client/client.ts'
import { numbers, workflowTest } from './scene.ts'

const wrapped = async <Value>(begin: () => Promise<Value>): Promise<Value> => await begin()
const returned = async <Value>(begin: () => Promise<Value>): Promise<Value> => begin()

workflowTest(
  'a sleep frees the slot, uses no attempt or time, and runs no catch',
  async ({ queue, fate, warnings }) => {
    const orders = await queue('orders', { attempts: 1, timeoutMs: 1000 })
    const signals: AbortSignal[] = []
    orders.work(async (job) => {
      signals.push(job.signal)
      await job.sleep('nap', signals.length === 1 ? 5000.5 : 1e9).catch(assert.fail)
      await job.sleep('nap', -1)
      await job.sleep('nap', 5000)
      return job.attempt
    })
    const order = await orders.add(null)
    await sleep(9000)
    assert.equal(await fate('orders', order.n), 'delayed 0')
    assert.equal(await order.result(), 1)
    assert.deepEqual(
      signals.map(({ aborted }) => aborted),
      [true, true, false],
    )
    assert.doesNotMatch(warnings(), /handler|attempt/)
  },
)

workflowTest('a job reminds after each time-out, until the first value of its signal comes', async ({ queue }) => {
  const orders = await queue('orders')
  const mails = await queue('mails')
  mails.work(() => {})
  orders.work(async (job) => {
    for (let round = 0; ; round++)
      try {
        return [round, await job.waitFor('approval', { timeoutMs: 2000 }), await job.waitFor('early')]
      } catch {
        await job.step(`remind ${round}`, mails, null)
      }
  })
  const order = await orders.add(null)
  assert.deepEqual(await orders.signal(order.n, 'early'), { duplicate: false })
  assert.deepEqual(await orders.signal(order.n, 'early', 2), { duplicate: true })
  await sleep(5500)
  await orders.signal(order.n, 'approval', { by: 2n ** 60n })
  assert.deepEqual(await order.result(), [2, { by: 2n ** 60n }, null])
  assert.equal((await mails.counts()).done, 2)
  await assert.rejects(orders.signal(order.n, 'approval'), { reason: 'not_open' })
})

workflowTest('a job that has died of a time-out waits anew after a retry', async ({ queue, fate }) => {
  const orders = await queue('orders')
  orders.work((job) => job.waitFor('approval', { timeoutMs: 2000 }))
  const order = await orders.add(null)
  await assert.rejects(order.result(), /wait_timeout/)
  assert.equal(await fate('orders', order.n), 'dead 1')
  await orders.retry(order.n)
  await sleep(1000)
  await orders.signal(order.n, 'approval', 'yes')
  assert.equal(await order.result(), 'yes')
})

/** The signal `first` comes after 1 s, and `second` after 4 s. A step sleeps for its payload. */
const RACES: Record<string, (job: WorkflowJob, steps: Queue) => Promise<unknown>> = {
  'two signals': (job) => Promise.race([job.waitFor('second'), job.waitFor('first')]),
  'a signal that never comes': (job) => Promise.race([job.waitFor('never'), job.waitFor('first')]),
  'async functions': (job) =>
    Promise.race(['never', 'second', 'first'].map((name) => wrapped(() => job.waitFor(name)))),
  'a sleep and a step': (job, steps) => Promise.race([job.sleep('limit', 4000), job.step('a', steps, 1000)]),
  'a sleep and a row of steps': (job, steps) =>
    Promise.race([job.sleep('limit', 4000), job.step('a', steps, 500).then(() => job.step('b', steps, 500))]),
  async 'waits that were begun earlier'(job) {
    const waits = [job.waitFor('second'), job.waitFor('first')]
    await sleep(300)
    return Promise.race(waits)
  },
  async 'an earlier async function'(job, steps) {
    const first = wrapped(() => job.waitFor('first'))
    await job.step('a', steps, 0)
    return Promise.race([job.waitFor('never'), first])
  },
  async 'one signal and each step of a loop'(job, steps) {
    const cancelled = job.waitFor('second')
    await Promise.race([cancelled, job.step('a', steps, 0)])
    await sleep(300)
    return Promise.race([cancelled, job.step('b', steps, 0)])
  },
}

workflowTest(
  'a race has one winner in all replays, and its loser does not park the work after it',
  async ({ queue }) => {
    const races = await queue('races')
    const steps = await queue('steps')
    const seen: string[] = []
    steps.work({ concurrency: 20 }, (job) => sleep(job.payload as number, 'first'))
    races.work({ concurrency: 20 }, async (job) => {
      const winner = await RACES[job.payload as string]!(job, steps)
      await sleep(400)
      await wrapped(() => sleep(400))
      seen.push(`${job.payload}: ${job.signal.aborted ? 'parked' : winner}`)
      await job.sleep('replay', 8000)
    })
    const names = Object.keys(RACES)
    const jobs = await races.addMany(names.map((payload) => ({ payload })))
    for (const [name, ms] of Object.entries({ first: 1000, second: 3000 })) {
      await sleep(ms)
      await Promise.all(jobs.map(({ n }) => races.signal(n, name, name)))
    }
    await sleep(3000)
    assert.equal((await races.counts()).delayed, names.length)
    await Promise.all(jobs.map((job) => job.result()))
    assert.deepEqual(new Set(seen), new Set(names.map((name) => `${name}: first`)))
  },
)

const JOINS: Record<string, (job: WorkflowJob) => Promise<unknown>> = {
  all: (job) => Promise.all([job.sleep('a', 500), job.waitFor('go')]),
  work: (job) => Promise.all([job.sleep('a', 500).then(() => sleep(500)), job.waitFor('go')]),
  nested: (job) => Promise.allSettled([Promise.any([wrapped(() => wrapped(() => job.waitFor('go')))]), 1, sleep(100)]),
  returned: async (job) => job.waitFor('go').finally(() => {}),
  'two helpers': (job) => wrapped(() => returned(() => returned(() => job.waitFor('go')))),
  async leftovers(job) {
    await Promise.race([new Promise(() => {}), sleep(100)])
    await null
    await job.waitFor('go')
  },
  async generator(job) {
    async function* values() {
      yield await sleep(100)
      yield await job.waitFor('go')
    }
    for await (const _ of values());
  },
  async inTurn(job) {
    const go = wrapped(() => job.waitFor('go'))
    await wrapped(() => job.sleep('a', 500))
    void job.waitFor('never')
    await go
  },
}

workflowTest('a job is parked again for the rest of what it awaits', async ({ queue, fate }) => {
  const joins = await queue('joins')
  joins.work((job) => JOINS[job.payload as string]!(job))
  for (const name of Object.keys(JOINS)) {
    const job = await joins.add(name)
    await sleep(2000)
    assert.equal(await fate('joins', job.n), 'delayed 0', name)
    await joins.signal(job.n, 'go')
    await job.result()
  }
})

/** `shared` was made outside the handler, as by a pool of connections. */
type Beside = (wait: () => Promise<unknown>, ask: () => Promise<unknown>, shared: Promise<unknown>) => Promise<unknown>

async function after(work: unknown, next: () => Promise<unknown>): Promise<void> {
  await work
  await next()
}

const BESIDE: Record<string, Beside> = {
  'after the wait': (wait, ask) => Promise.all([wait(), after(sleep(900), ask)]),
  'before the wait': (wait, ask) => Promise.all([sleep(900).then(ask), wrapped(wait)]),
  'for each item': (wait, ask) => Promise.all([after(sleep(10), wait), after(sleep(900), () => after(ask(), wait))]),
  'in a race': (wait, ask) => after(Promise.race([sleep(900), wait()]), () => after(ask(), wait)),
  'a shared promise': (wait, ask, shared) => Promise.all([wait(), after(shared, ask)]),
  // biome-ignore lint/suspicious/noThenProperty: query builders are such objects
  'a thenable': (wait, ask) => Promise.all([wait(), after({ then: (go: () => void) => setTimeout(go, 900) }, ask)]),
  async 'awaited later'(wait, ask) {
    const asked = after(sleep(900), ask)
    await wait()
    await asked
  },
}

for (const plainJobs of [0, 120])
  workflowTest(`work beside a wait ends before parking, after ${plainJobs} plain jobs`, async ({ queue, fate }) => {
    const orders = await queue('orders', { attempts: 1 })
    const mails = await queue('mails')
    let shared: Promise<unknown>
    mails.work(() => {})
    await orders.addMany(numbers(plainJobs).map(() => ({ payload: 'plain' })))
    orders.work({ concurrency: 40 }, (job) => {
      const ask = () => job.step('ask', mails, null)
      return BESIDE[job.payload as string]?.(() => job.waitFor('go'), ask, shared)
    })
    for (const [index, name] of Object.keys(BESIDE).entries()) {
      shared = sleep(900)
      const order = await orders.add(name)
      await sleep(3000)
      assert.deepEqual(
        [name, (await mails.counts()).done, await fate('orders', order.n)],
        [name, index + 1, 'delayed 0'],
      )
      await orders.signal(order.n, 'go')
      await order.result()
    }
  })

workflowTest('endless work that is not awaited only delays parking', async ({ queue, fate }) => {
  const orders = await queue('orders')
  orders.work((job) => {
    void wrapped(() => new Promise(() => {}))
    return job.waitFor('go')
  })
  const order = await orders.add(null)
  await sleep(32_000)
  assert.equal(await fate('orders', order.n), 'delayed 0')
})

workflowTest('a wait that is not awaited parks nothing, and still ends', async ({ queue }) => {
  const orders = await queue('orders')
  let runs = 0
  orders.work((job) => {
    runs++
    void job.waitFor('never')
    return new Promise((resolve) => job.sleep('nap', 2000).then(resolve))
  })
  await (await orders.add(null)).result()
  assert.equal(runs, 1)
})

workflowTest('with park, quick steps cost no replay, and many parents do not each linger', async ({ queue }) => {
  const parents = await queue('parents')
  const steps = await queue('steps')
  let runs = 0
  steps.work({ concurrency: 10 }, () => {})
  parents.work({ park: true }, async (job) => {
    runs++
    if (job.payload === 'slow') return job.step('a', steps, null, { delayMs: 10_000 })
    for (const i of numbers(5)) await job.step(`row ${i}`, steps, null)
    return Promise.all(numbers(50).map((i) => job.step(`fan ${i}`, steps, null)))
  })
  await (await parents.add('quick')).result()
  assert.equal(runs, 1)
  const slow = await parents.addMany(numbers(40).map(() => ({ payload: 'slow' })))
  await sleep(4000)
  assert.equal((await parents.counts()).delayed, 40)
  await Promise.all(slow.map((job) => job.result()))
  assert.equal(runs, 81)
})

workflowTest('a parked job keeps its position in a serial queue', async ({ queue }) => {
  const orders = await queue('orders', { serial: true })
  const jobs = await orders.addMany(numbers(3).map((payload) => ({ payload })))
  const begun: unknown[] = []
  orders.work({ concurrency: 3 }, (job) => begun.push(job.payload) && job.payload === 1 && job.sleep('nap', 1000))
  await jobs[2]!.result()
  assert.deepEqual(begun, [0, 1, 1, 2])
})

workflowTest('bad arguments are refused by name', async ({ queue }) => {
  const orders = await queue('orders', { attempts: 1 })
  orders.work(async (job) => {
    await assert.rejects(job.sleep(1000 as never, 1), /needs a name/)
    await assert.rejects(job.sleep('a', Number.NaN), /milliseconds up to \d+, got NaN/)
    await assert.rejects(job.waitFor('a', { timeout: 1 } as never), /no option "timeout"/)
    assert.throws(() => job.postpone(Number.POSITIVE_INFINITY), /got Infinity/)
  })
  await (await orders.add(null)).result()
})

workflowTest('the worker warns of a forgotten await, and of a job that it cannot park', async ({ queue, warnings }) => {
  const orders = await queue('orders')
  orders.work(({ payload, waitFor }) =>
    payload ? void waitFor('approval') : new Promise((resolve, reject) => waitFor('approval').then(resolve, reject)),
  )
  await (await orders.add(true)).result()
  assert.match(warnings(), /without awaiting/)
  await orders.add(false)
  await sleep(65_000)
  assert.match(warnings(), /is not parked/)
})

type Handler = (job: WorkflowJob) => Promise<unknown>

function compiledForEs2016(source: string): Handler {
  const { code } = transformSync(`module.exports = ${source}`, { target: 'es2016', format: 'cjs', minify: true })
  const module = { exports: undefined as Handler | undefined }
  new Function('module', code)(module)
  return module.exports!
}

const HIDDEN: Record<string, [Handler, RegExp]> = {
  'is compiled for ES2016': [compiledForEs2016("async (job) => { await job.waitFor('go') }"), /ES2017 or later/],
  'is compiled for ES2016, and works first': [
    compiledForEs2016("async (job) => { await null; await Promise.all([job.waitFor('go')]) }"),
    /ES2017 or later/,
  ],
  'wraps its wait': [(job) => new Promise((done, fail) => job.waitFor('go').then(done, fail)), /inside a new Promise/],
  'wraps its wait with one callback': [(job) => new Promise((done) => job.waitFor('go').then(done)), /new Promise/],
}

for (const [name, [handler, cause]] of Object.entries(HIDDEN))
  workflowTest(`a handler that ${name} is named at its first wait, once`, async ({ queue, fate, warnings }) => {
    const orders = await queue('orders')
    orders.work({ concurrency: 2 }, handler)
    const jobs = await orders.addMany([{ payload: 1 }, { payload: 2 }])
    await sleep(1000)
    assert.equal(warnings().match(/is not parked/g)?.length, 1)
    assert.match(warnings(), cause)
    for (const job of jobs) {
      assert.equal(await fate('orders', job.n), 'leased 1')
      await orders.signal(job.n, 'go')
      await job.result()
    }
  })

const PARKING_LATER: Record<string, Handler> = {
  beside: (job) => Promise.all([job.waitFor('go'), sleep(20_000)]),
  async 'awaited later'(job) {
    const work = sleep(20_000)
    const approval = wrapped(() => job.waitFor('go'))
    approval.catch(() => {})
    await work
    await approval
  },
  async 'made by a generator'(job) {
    function* waits() {
      yield job.waitFor('go')
    }
    const all = Promise.all(waits())
    await sleep(20_000)
    await all
  },
  'resolved with the wait': (job) => Promise.all([new Promise((done) => done(job.waitFor('go'))), sleep(20_000)]),
}

workflowTest('work beside a wait causes no warning if the job parks after it', async ({ queue, warnings }) => {
  const orders = await queue('orders')
  const names = Object.keys(PARKING_LATER)
  orders.work({ concurrency: names.length }, (job) => PARKING_LATER[job.payload as string]!(job))
  await orders.addMany(names.map((payload) => ({ payload })))
  await sleep(22_000)
  assert.equal((await orders.counts()).parked, names.length)
  assert.doesNotMatch(warnings(), /is not parked/)
})
