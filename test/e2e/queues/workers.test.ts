/** `client.work`, `client.result` and long polls, with a real cluster. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { after, before, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type CallError, type Client, connect, type Job, JobError } from '../../../src/client/client.ts'
import { renewers } from '../../../src/client/queues/renewer/renewer.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'

let cluster: Cluster
let client: Client

const join = (): Client => connect({ broker: `tcp://127.0.0.1:${cluster.config.brokerPort}` })

before(async () => {
  cluster = await startCluster()
  await cluster.ready
  client = withFreshReads(join())
})
after(async () => {
  await client.close()
  await cluster.stop()
})

/** A client whose workers end with the test. */
function workerClient(t: TestContext): Client {
  const own = join()
  t.after(() => own.close(0))
  return own
}

/** Makes a queue with a job for each payload, in this order. @returns the jobs' numbers */
async function fill(queue: string, payloads: unknown[], settings: object = {}): Promise<number[]> {
  await client.call('queue.set', { queue, ...settings })
  const numbers: number[] = []
  for (const payload of payloads) numbers.push((await client.call('enqueue', { channel: queue, payload })).n)
  return numbers
}

const jobOf = (queue: string, n: number) => client.call('queue.job', { queue, n })
const countsOf = async (queue: string) => (await client.call('queues', {})).queues.find((one) => one.queue === queue)!
const payloadsIn = async (channel: string): Promise<unknown[]> =>
  (await client.call('history', { channel, limit: 1000 })).items.map((item) => (item as Partial<Job>).payload)
const endOf = (queue: string, n: number): Promise<unknown> =>
  client.result(queue, n).catch((error: CallError) => error.message)

function gate(): { opened: Promise<void>; open(): void } {
  let open = (): void => {}
  return { opened: new Promise((resolve) => (open = resolve)), open: () => open() }
}

test('a waiting worker gets a job, and its result and follow-up reach those who wait for them', async (t) => {
  await fill('mails', [])
  await fill('bills', [])
  const seen: Job<{ to: string }>[] = []
  workerClient(t).work<{ to: string }, object>('mails', { name: 'mail-1' }, async (job) => {
    seen.push(job)
    job.send('bills', { mailed: job.n }, { key: 'k' })
    return { sent: job.payload.to, big: 2n ** 60n }
  })
  const { n } = await client.call('enqueue', { channel: 'mails', payload: { to: 'ana' }, key: 'a' }, { id: 'mail-1' })
  assert.equal((await client.result<{ sent: string }>('mails', n)).sent, 'ana')
  const [job] = seen
  assert.deepEqual([seen.length, job!.n, job!.id, job!.attempt, job!.key], [1, n, 'mail-1', 1, 'a'])
  assert.ok(job!.lease > n)
  assert.throws(() => job!.send('bills', 1), /after its handler has ended/)
  assert.deepEqual(await payloadsIn('bills'), [{ mailed: n }])
  assert.equal((await jobOf('mails', n)).history.at(-1)!.worker, 'mail-1')
})

test('a throw is a failure, and a JobError can make it final or set the delay', async (t) => {
  const [again, final, later, odd] = await fill('failing', ['again', 'final', 'later', 'odd'], { backoff_ms: 1 })
  const errors: unknown[] = []
  workerClient(t).work(
    'failing',
    { concurrency: 4, onError: (error) => errors.push(error) },
    ({ payload, attempt }) => {
      if (payload === 'final') throw new JobError('no such address', { final: true })
      if (payload === 'later') throw new JobError('rate limit', { delayMs: 3_600_000 })
      if (attempt === 1) throw payload === 'odd' ? Object.create(null) : new Error('not yet')
      return attempt
    },
  )
  assert.deepEqual([await client.result('failing', again!), await client.result('failing', odd!)], [2, 2])
  await assert.rejects(client.result('failing', final!), { code: 'job_dead', message: /no such address/ })
  const delayed = await jobOf('failing', later!)
  assert.deepEqual([delayed.state, delayed.error, errors.length], ['delayed', 'rate limit', 4])
  const waiting = endOf('failing', later!)
  await client.call('queue.drop', { queue: 'failing', jobs: [later!] })
  assert.match(String(await waiting), /^job_dropped/)
})

test('an outcome that is refused fails its own job with the reason, and no other of the lease', async (t) => {
  const kinds = ['good', 'large', 'good', 'nowhere', 'function', 'deep', 'many', 'delay', 'good']
  await fill('outputs', [])
  const numbers = await fill('refused', kinds, { attempts: 2, backoff_ms: 1 })
  const leases = new Set<number>()
  const runs: unknown[] = []
  workerClient(t).work('refused', { concurrency: 20, onError() {} }, (job) => {
    if (job.attempt === 1) leases.add(job.lease)
    runs.push(job.payload)
    job.send(job.payload === 'nowhere' ? 'no-such-channel' : 'outputs', job.n)
    if (job.payload === 'many') for (let i = 0; i < 1000; i++) job.send('outputs', i)
    if (job.payload === 'delay') throw new JobError('too soon', { delayMs: -1 })
    if (job.payload === 'deep') return JSON.parse(`${'['.repeat(30)}${']'.repeat(30)}`)
    return job.payload === 'large' ? 'x'.repeat(17 << 20) : job.payload === 'function' ? () => {} : 'fine'
  })
  const ends = await Promise.all(numbers.map((n) => endOf('refused', n)))
  const reasons = [
    /^fine$/,
    /at most 16777216 bytes/,
    /^fine$/,
    /no channel "no-such-channel"/,
    /no value for a function/,
    /deep|levels/,
  ]
  reasons.push(/at most 1000/, /too soon/, /^fine$/)
  for (const [index, end] of ends.entries()) assert.match(String(end), reasons[index]!)
  assert.deepEqual([leases.size, runs.filter((kind) => kind === 'good').length], [1, 3])
  assert.deepEqual((await payloadsIn('outputs')).sort(), numbers.filter((_, i) => kinds[i] === 'good').sort())
})

test('a job that is lost meanwhile does not waste the work on the others of its lease', async (t) => {
  const numbers = await fill('joint', [0, 1, 2, 3, 4])
  const { opened, open } = gate()
  const lost: [string, number][] = []
  let runs = 0
  const onError = (error: unknown, { n }: Job) => lost.push([(error as CallError).code, n])
  const worker = workerClient(t).work('joint', { concurrency: 5, onError }, () => {
    runs++
    return opened
  })
  await waitFor(() => runs === 5, 'all jobs run')
  await client.call('queue.drop', { queue: 'joint', jobs: [numbers[2]!] })
  open()
  await worker.stop()
  assert.deepEqual([(await countsOf('joint')).done, runs, lost], [4, 5, [['lease_lost', numbers[2]]]])
})

test('a lease is extended while its job runs, and the signal is aborted when it is lost', async (t) => {
  const [n] = await fill('slow', [1], { lease_ms: 1000 })
  let job: Job | undefined
  workerClient(t).work('slow', { onError() {} }, (given) => {
    job = given
    return once(given.signal, 'abort')
  })
  await waitFor(() => job !== undefined, 'the job runs')
  const first = (await jobOf('slow', n!)).until!
  await waitFor(async () => ((await jobOf('slow', n!)).until ?? 0) > first + 600, 'several extensions')
  assert.equal(job!.signal.aborted, false)
  await client.call('queue.drop', { queue: 'slow', jobs: [n!] })
  await waitFor(() => job!.signal.aborted, 'the signal')
  assert.equal(job!.signal.reason.code, 'lease_lost')
})

test('a serial queue runs one job after the other, and goes on at a job that has failed or was refused', async (t) => {
  await fill('ordered', [])
  const numbers = await fill('serial', [0, 1, 2, 3, 4, 5], { serial: true, backoff_ms: 1 })
  const runs: string[] = []
  let running = 0
  let key: string | undefined = 'k'.repeat(200)
  workerClient(t).work<number>('serial', { concurrency: 10, onError() {} }, async (job) => {
    runs.push(`${job.payload}.${job.attempt}${running++ > 0 ? ' overlaps' : ''}`)
    await null
    running--
    if (job.payload === 1 && job.attempt === 1) throw new Error('once')
    job.send('ordered', job.payload, job.payload === 3 ? { key } : {})
  })
  assert.match(String(await endOf('serial', numbers[3]!)), /^job_dead.*at most 128 characters/)
  key = undefined
  await client.call('queue.retry', { queue: 'serial', jobs: [numbers[3]!] })
  await client.result('serial', numbers.at(-1)!)
  // The jobs after the refused one may have run before the refusal arrived.
  assert.match(runs.join(' '), /^0.1 1.1 1.2 2.1 3.1 (4.1 (5.1 )?)?3.1 4.1 5.1$/)
  assert.deepEqual(await payloadsIn('ordered'), [0, 1, 2, 3, 4, 5])
})

test('a worker with a concurrency of 1 holds one job at a time', async (t) => {
  const numbers = await fill('single', [1, 2, 3, 4])
  workerClient(t).work('single', async () => (await countsOf('single')).leased)
  assert.deepEqual(await Promise.all(numbers.map((n) => client.result('single', n))), [1, 1, 1, 1])
})

test('many jobs are taken and finished in few requests, and no more run at once than allowed', async (t) => {
  await fill('many', [])
  for (let round = 0; round < 6; round++)
    await Promise.all(Array.from({ length: 250 }, (_, payload) => client.call('enqueue', { channel: 'many', payload })))
  const leases = new Set<number>()
  let [runs, running, most] = [0, 0, 0]
  const worker = workerClient(t).work('many', { concurrency: 1000 }, async ({ lease }) => {
    leases.add(lease)
    most = Math.max(most, ++running)
    await sleep(1)
    running--
    runs++
  })
  await waitFor(() => runs === 1500, 'all jobs have run')
  await worker.stop()
  assert.deepEqual([(await countsOf('many')).done, runs], [1500, 1500])
  assert.ok(most <= 1000 && leases.size < 100, `${most} at once, in ${leases.size} leases`)
})

test('a stop lets running handlers end, and gives back the other jobs without using up an attempt', async (t) => {
  const numbers = await fill('stopping', [0, 1, 2], { serial: true })
  const { opened, open } = gate()
  let runs = 0
  const own = workerClient(t)
  const worker = own.work('stopping', { concurrency: 3 }, async () => {
    runs++
    await opened
    return (await own.call('users', {})).users
  })
  await waitFor(() => runs === 1, 'a job runs')
  const closed = own.close(Number.POSITIVE_INFINITY)
  open()
  await Promise.all([closed, worker.done])
  const jobs = await Promise.all(numbers.map((n) => jobOf('stopping', n)))
  assert.deepEqual(
    jobs.map(({ state, attempt }) => `${state} ${attempt}`),
    ['done 1', 'waiting 0', 'waiting 0'],
  )
  assert.throws(() => own.work('stopping', {}, () => {}), /closed/)
})

test('the jobs of a take that is under way at a stop or an abort are given back', async (t) => {
  const [n] = await fill('under-way', [0])
  const own = workerClient(t)
  await own.call('queues', {})
  const releases = async () => (await jobOf('under-way', n!)).history.filter(({ event }) => event === 'released').length
  const worker = own.work('under-way', {}, () => assert.fail('it must not run'))
  // The worker asks in the next turn, and its take is sent in the one after that.
  await new Promise((resolve) => setImmediate(() => setImmediate(() => resolve(worker.stop()))))
  assert.deepEqual([(await jobOf('under-way', n!)).state, await releases()], ['waiting', 1])

  const controller = new AbortController()
  const taking = own.call('queue.take', { queue: 'under-way', wait_ms: 30_000 }, { signal: controller.signal })
  setImmediate(() => controller.abort())
  await assert.rejects(taking, { name: 'AbortError' })
  await own.close()
  assert.deepEqual([(await jobOf('under-way', n!)).attempt, await releases()], [0, 2])
})

test('when the grace of a stop is over, running jobs are aborted and given back', async (t) => {
  const [n] = await fill('stuck', [0])
  let job: Job | undefined
  const worker = workerClient(t).work('stuck', {}, (given) => {
    job = given
    return new Promise(() => {})
  })
  await waitFor(() => job !== undefined, 'the job runs')
  await worker.stop(10)
  assert.equal(job!.signal.aborted, true)
  await waitFor(async () => (await jobOf('stuck', n!)).state === 'waiting', 'the job is free')
})

test('a stop does not give back a running job that has died with its lease', async (t) => {
  await fill('obituaries', [])
  const [n] = await fill('blocking', [0], { attempts: 1, lease_ms: 1000, dead_to: 'obituaries' })
  const isReported = (): boolean =>
    readFileSync(`${cluster.dataDir}/server-1/publications.jsonl`).includes('obituaries')
  let job: Job | undefined
  t.mock.method(renewers, 'open', () => null)
  const worker = workerClient(t).work('blocking', {}, (given) => {
    job = given
    // Without its renewer, a blocked worker is like a frozen one.
    for (const end = Date.now() + 30_000; !isReported() && Date.now() < end;)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100)
    return new Promise(() => {})
  })
  await waitFor(() => job?.signal.aborted, 'the worker learns of the loss', 60_000)
  await worker.stop(0)
  assert.equal((await jobOf('blocking', n!)).state, 'dead')
})

test('a missing queue, a missing job and wrong arguments are clear errors', async (t) => {
  const own = workerClient(t)
  const missing = { code: 'not_found', message: /there is no queue "nowhere"/ }
  await assert.rejects(own.work('nowhere', {}, () => {}).done, missing)
  await assert.rejects(own.result('nowhere', 1), missing)
  await fill('deleted', [])
  await assert.rejects(own.result('deleted', 1), { code: 'not_found' })
  const failed = assert.rejects(own.work('deleted', {}, () => {}).done, { code: 'not_found' })
  await client.call('queue.delete', { queue: 'deleted' })
  await failed
  for (const concurrency of [0, 1.5, Number.NaN])
    assert.throws(() => own.work('q', { concurrency }, () => {}), TypeError)
  assert.throws(() => own.work('q', {} as never), /needs a queue and a handler/)
  // Options after the handler must not be ignored in silence.
  assert.throws(() => own.work('q', (() => {}) as never, { concurrency: 2 } as never), /needs a queue and a handler/)
})

const parked = async (): Promise<number> => {
  const metrics = await (await fetch(new URL('/metrics', cluster.healthUrl('broker')))).text()
  return Number(/^compasso_queue_length\{.*queue="parked".*\} (\d+)/m.exec(metrics)![1])
}
const untilParked = (count: number) => waitFor(async () => (await parked()) === count, `${count} parked requests`)

test('takes of one turn wait alone in the broker, beyond their deadline, until they are aborted or closed', async (t) => {
  await fill('idle', [])
  const own = workerClient(t)
  const controller = new AbortController()
  const take = (signal?: AbortSignal) =>
    own.call('queue.take', { queue: 'idle', wait_ms: 30_000 }, { signal, deadlineMs: 0 })
  const aborted = assert.rejects(take(controller.signal), { name: 'AbortError' })
  const closed = assert.rejects(take(), { code: 'unavailable', message: /closed/ })
  await untilParked(2)
  controller.abort()
  await untilParked(1)
  await Promise.all([aborted, closed, own.close(Number.POSITIVE_INFINITY)])
  await untilParked(0)
  assert.deepEqual((await client.call('queue.take', { queue: 'idle', wait_ms: 50 })).jobs, [])
  await assert.rejects(client.call('queue.take', { queue: 'idle', wait_ms: 30_001 }), /wait_ms/)
})

test('over HTTP, more takes can wait than large calls have turns, and a closed request gets no job', async () => {
  await fill('curl', [])
  const take = { jsonrpc: '2.0', id: 1, method: 'queue.take', params: { queue: 'curl', wait_ms: 30_000 } }
  const post = async (body: object, signal: AbortSignal | null = null) => {
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body), signal }
    return (await fetch(`http://127.0.0.1:${cluster.config.httpPort}/rpc`, init)).json()
  }
  const controller = new AbortController()
  const closed = Promise.allSettled(Array.from({ length: 20 }, () => post(take, controller.signal)))
  await untilParked(20)
  const open = post(take) as Promise<{ result: { jobs: Job[] } }>
  await untilParked(21)
  const [inBatch] = (await post([take])) as { result: { jobs: Job[] } }[]
  assert.deepEqual(inBatch!.result.jobs, [])
  controller.abort()
  await closed
  await untilParked(1)
  const [n] = await fill('curl', ['mine'])
  const [job] = (await open).result.jobs
  assert.deepEqual([job!.n, job!.payload, job!.attempt], [n, 'mine', 1])
  assert.deepEqual((await jobOf('curl', n!)).history, [])
})

test('a worker and a wait for a result outlast the broker and a server', async (t) => {
  await fill('survived', [])
  const [first] = await fill('outage', ['first'])
  const { opened, open } = gate()
  let runs = 0
  workerClient(t).work('outage', { concurrency: 2 }, async (job) => {
    runs++
    await opened
    job.send('survived', job.payload)
    return job.payload
  })
  const result = client.result('outage', first!)
  await waitFor(() => runs === 1, 'the job runs')
  cluster.kill('broker')
  cluster.kill('server-2')
  open()
  assert.equal(await result, 'first')
  const { n } = await client.call('enqueue', { channel: 'outage', payload: 'second' }, { deadlineMs: 60_000 })
  assert.equal(await client.result('outage', n), 'second')
  assert.deepEqual(await payloadsIn('survived'), ['first', 'second'])
})
