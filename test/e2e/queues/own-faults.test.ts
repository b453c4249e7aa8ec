/** A job pays only for its own faults, and its worker says what they were. The tests share one cluster. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { after, before, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { connect, type FullClient, type Handler, type Job, JobError } from '../../../src/client/client.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { watch } from '../processes/broker-harness.ts'

let cluster: Cluster
let client: FullClient
let broker: string

before(async () => {
  cluster = await startCluster({ servers: 1 })
  await cluster.ready
  broker = `tcp://127.0.0.1:${cluster.config.brokerPort}`
  client = connect({ broker })
})
after(async () => {
  await client.close(0)
  await cluster.stop()
})

/** Makes a queue with these jobs. @returns a function that waits until all are done or dead */
async function fill(queue: string, payloads: unknown[], settings: object = {}) {
  await client.call('queue.set', { queue, backoff_ms: 0, ...settings })
  const numbers: number[] = []
  for (const payload of payloads) numbers.push((await client.call('enqueue', { channel: queue, payload })).n)
  return () => Promise.all(numbers.map((n) => client.call('queue.job', { queue, n, wait_ms: 30_000 })))
}

function work(t: TestContext, queue: string, handler: Handler<number>): void {
  const worker = client.work(queue, { concurrency: 8, onError() {} }, handler)
  t.after(() => worker.stop(0))
}

/** Runs a worker's process, again whenever it ends. @returns its standard error so far */
function supervise(t: TestContext, ...queues: string[]): () => string {
  const program = fileURLToPath(new URL('../../support/programs/crashing-worker-main.js', import.meta.url))
  let child: ChildProcess
  let errors = ''
  const start = (): void => {
    child = spawn(process.execPath, [program, broker, ...queues]).on('exit', start)
    child.stderr!.on('data', (bytes) => (errors += bytes))
  }
  start()
  t.after(() => void child.off('exit', start).kill())
  return () => errors
}

const block = (ms: number): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

let shared: Promise<void> | undefined
const BLOCKING = {
  'at once': () => block(300),
  'after a promise': () => Promise.resolve().then(() => block(300)),
  'after one promise that they share': async () => {
    shared ??= sleep(300).then(async () => {
      client.call('queue.take', { queue: 'after one promise that they share', wait_ms: 4000 }).catch(() => {})
      await sleep(50)
    })
    await shared
    return block(500)
  },
  'after a timer': () => sleep(50).then(() => block(300)),
}
for (const [when, handler] of Object.entries(BLOCKING))
  test(`handlers that block ${when} keep their lease, although together they take longer`, async (t) => {
    const ends = await fill(when, Array(8).fill(0), { lease_ms: 2000 })
    let runs = 0
    // The rival's request waits in the broker while this process is blocked.
    await client.call('queue.set', { queue: when, paused: true })
    work(t, when, () => {
      runs++
      return handler()
    })
    await sleep(100)
    const over = new AbortController()
    const rival = client
      .call('queue.take', { queue: when, max: 8, wait_ms: 30_000 }, { signal: over.signal })
      .catch(() => {})
    await sleep(100)
    await client.call('queue.set', { queue: when, paused: false })
    const jobs = await ends()
    over.abort()
    await rival
    assert.deepEqual([runs, jobs.map(({ attempt }) => attempt)], [8, Array(8).fill(1)])
  })

/** Runs a worker whose handler prints each payload. With "blocks", it blocks its thread until `unblock`. */
function startBlocking(t: TestContext, kind: 'queue' | 'workflow', queue: string) {
  const program = fileURLToPath(new URL('../../support/programs/blocking-worker-main.js', import.meta.url))
  const { child, output } = watch(spawn(process.execPath, [program, broker, kind, queue]))
  t.after(() => child.kill('SIGKILL'))
  const printed = (text: string) => waitFor(() => output().includes(text), output)
  return { child, output, printed, unblock: () => child.stdin!.write('\n') }
}

test('a handler that blocks its thread', { concurrency: true }, async (t) => {
  const LEASE_MS = 3000
  const made = async (name: string, attempts: number) => {
    const queue = client.queue(name)
    await queue.set({ leaseMs: LEASE_MS, attempts, backoffMs: 0 })
    return queue
  }
  const rival = (queue: string, wait_ms: number, more = {}) => client.call('queue.take', { queue, wait_ms, ...more })
  await Promise.all([
    t.test('keeps its lease, and its process ends after close', async (t) => {
      const { n, result } = await (await made('blocked', 1)).add('blocks')
      const worker = startBlocking(t, 'queue', 'blocked')
      await worker.printed('blocks')
      assert.deepEqual((await rival('blocked', 2 * LEASE_MS)).jobs, [])
      assert.equal((await client.queue('blocked').get(n))?.state, 'leased')
      worker.unblock()
      assert.equal(await result(), 'blocks')
      worker.child.kill('SIGTERM')
      assert.deepEqual([await once(worker.child, 'close'), worker.output()], [[0, null], 'blocks\n'])
    }),
    t.test('keeps the lease of a workflow', async (t) => {
      const flows = client.workflow('blocked flows')
      await flows.set({ leaseMs: LEASE_MS, attempts: 1 })
      const flow = await flows.start('one', 'blocks')
      const worker = startBlocking(t, 'workflow', flows.name)
      await worker.printed('blocks')
      assert.deepEqual((await rival(flows.name, 2 * LEASE_MS, { waits: true, workflow: true })).jobs, [])
      worker.unblock()
      assert.deepEqual([await flow.result(), worker.output()], ['blocks', 'blocks\n'])
    }),
    t.test('loses its lease when its process is frozen', async (t) => {
      await (await made('frozen', 2)).add('blocks')
      const worker = startBlocking(t, 'queue', 'frozen')
      await worker.printed('blocks')
      assert.deepEqual((await rival('frozen', 1.5 * LEASE_MS)).jobs, [])
      worker.child.kill('SIGSTOP')
      assert.equal((await rival('frozen', 30_000)).jobs[0]?.attempt, 2)
    }),
    t.test('costs no attempt of a job that an earlier take leases meanwhile', async (t) => {
      const [beside, unread] = [await made('beside the unread', 1), await made('unread', 1)]
      const worker = startBlocking(t, 'queue', `${unread.name},${beside.name}`)
      await (await unread.add('first')).result()
      await beside.add('blocks')
      await worker.printed('blocks')
      const { n } = await unread.add('second')
      const { jobs, lease } = await rival(unread.name, 30_000)
      assert.deepEqual([jobs[0]?.n, jobs[0]?.attempt], [n, 1])
      await client.call('queue.finish', { queue: unread.name, lease: lease!, done: [{ n }] })
      worker.unblock()
      await (await unread.add('third')).result()
      assert.equal(worker.output(), 'first\nblocks\nthird\n')
    }),
    t.test('costs no attempt of a job that a finish has taken', async (t) => {
      const queue = await made('unread finish', 1)
      const [first, { n }] = [await queue.add('ends first'), await queue.add('second')]
      const worker = startBlocking(t, 'queue', queue.name)
      await first.result()
      const { jobs, lease } = await rival(queue.name, 30_000)
      const { history } = await client.call('queue.job', { queue: queue.name, n })
      assert.deepEqual([jobs[0]?.n, jobs[0]?.attempt, history.map(({ event }) => event)], [n, 1, ['released']])
      await client.call('queue.finish', { queue: queue.name, lease: lease!, done: [{ n }] })
      worker.unblock()
      await (await queue.add('third')).result()
      assert.equal(worker.output(), 'ends first\nblocks\nthird\n')
    }),
  ])
})

test('a job that crashes its worker takes no others with it, also from another queue', async (t) => {
  const settings = { lease_ms: 1500, attempts: 2 }
  const ends = [await fill('crash', ['good', 'bad', 'good'], settings), await fill('beside', ['good'], settings)]
  supervise(t, 'crash', 'beside')
  const jobs = (await Promise.all(ends.map((end) => end()))).flat()
  assert.deepEqual(
    jobs.map(({ state }) => state),
    ['done', 'dead', 'done', 'done'],
  )
})

test('a handler runs once if its result or a follow-up cannot be stored', async (t) => {
  const handlers = [
    () => new Response('sent'),
    () => 'x'.repeat(17 << 20),
    (job: Job) => job.send('unstorable', () => {}),
    (job: Job) => job.send('unstorable', 1, { due: new Date('never') }),
    (job: Job) => job.send('unstorable', 1, { delay_ms: 5000 } as never),
  ]
  const ends = await fill('unstorable', [...handlers.keys()], { attempts: 3 })
  work(t, 'unstorable', (job) => handlers[job.payload]!(job))
  for (const { state, attempt, error } of await ends()) {
    assert.deepEqual([state, attempt], ['dead', 1], error)
    assert.match(error!, /^the handler has run, but .* cannot be stored: ./)
  }
})

test('results and follow-ups are stored as they were when they were handed over, and delays are rounded', async (t) => {
  const ends = await fill('reused', [1, 2, 3], { attempts: 2 })
  await client.call('channel', { channel: 'sent' })
  const value = { of: 0 }
  work(t, 'reused', ({ payload, send }) => {
    value.of = -payload
    send('sent', value, { delayMs: 1234.5 })
    value.of = payload
    return value
  })
  assert.deepEqual(
    (await ends()).map(({ result }) => result),
    [{ of: 1 }, { of: 2 }, { of: 3 }],
  )
  const { items } = await client.call('history', { channel: 'sent' })
  assert.deepEqual(
    items.map((item) => (item as Partial<Job>).payload),
    [{ of: -1 }, { of: -2 }, { of: -3 }],
  )
})

test('a stored error names its class and its cause, whatever delay it asks for', async (t) => {
  const cases: [unknown, RegExp][] = [
    [{ status: 429, message: 'quota is used up' }, /quota is used up/],
    [new TypeError('fetch failed', { cause: new Error('ECONNREFUSED') }), /^TypeError: fetch failed.*ECONNREFUSED/],
    [new AggregateError([new RangeError('one'), new Error('two')]), /^AggregateError.*RangeError: one.*two/],
    ...[-5, Number.NaN, 1e18].map((delayMs): [unknown, RegExp] => [new JobError('later', { delayMs }), /^later$/]),
  ]
  const ends = await fill('errors', [...cases.keys()], { attempts: 1 })
  work(t, 'errors', ({ payload }) => Promise.reject(cases[payload]![0]))
  for (const [index, { error }] of (await ends()).entries()) assert.match(error!, cases[index]![1])
})

test('a worker without a log reports a failure on standard error', async (t) => {
  await fill('typos', ['typo'], { attempts: 1 })
  const errors = supervise(t, 'typos')
  await waitFor(() => /has failed.*typos.*TypeError: Cannot read/.test(errors()), errors)
})
