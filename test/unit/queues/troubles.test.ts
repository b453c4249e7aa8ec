/** Each trouble shows within about a minute and ends with its cause, and a queue that works as it should has none. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { findDelayQueues } from '../../../src/server/queues/listeners/delay-queues.ts'
import { createWatch, LOOK_MS } from '../../../src/services/queues/troubles/watch.ts'
import { createBench, START } from './harness.ts'

const HOUR_MS = 3_600_000
type Held = { lease: number | null; jobs: { n: number }[] }

function watched(settings: Data = {}, isDelaying = false) {
  const bench = createBench()
  const call = (service: string, data: Data) => bench.call(service, { queue: 'q', ...data })
  assert.equal(call('queue.set', { lease_ms: HOUR_MS, ...settings }).code, undefined)
  const [queue, watch] = [bench.state.queues.byName.get('q')!, createWatch(() => isDelaying)]
  const take = (max = 1): Held => call('queue.take', { max, ...(queue.isWorkflow && { waits: true, workflow: true }) })
  const finish = ({ lease, jobs }: Held, failure?: Data): void =>
    lease && call('queue.finish', { lease, [failure ? 'failed' : 'done']: jobs.map(({ n }) => ({ n, ...failure })) })
  const troubles = () => watch.troublesOf(queue, bench.now)
  const add = (count: number, fields: Data = {}): void => {
    for (let i = 0; i < count; i++) bench.call('enqueue', { channel: 'q', payload: i, ...fields })
  }
  /** @returns all kinds that were seen meanwhile */
  const pass = (seconds: number, beforeLook: () => unknown = () => {}): string => {
    const kinds = new Set<string>()
    for (let ms = 0; ms < seconds * 1000; ms += LOOK_MS) {
      bench.now += LOOK_MS
      beforeLook()
      watch.look(bench.state.queues, bench.now)
      for (const { kind } of troubles()) kinds.add(kind)
    }
    return [...kinds].join()
  }
  const flow = (added: number, done: number, fields?: Data) => (): void => {
    add(added, fields)
    finish(take(done))
  }
  return { bench, queue, watch, call, add, take, finish, flow, pass, troubles }
}

test('a queue lacks a worker until one comes, and has dead jobs until they are gone', () => {
  const q = watched()
  q.add(2)
  assert.equal(q.pass(300), 'no_worker')
  assert.deepEqual(q.troubles(), [{ kind: 'no_worker', since: START }])
  const held = q.take(2)
  assert.equal(q.pass(30), '')
  q.finish(held, { error: 'no', final: true })
  assert.equal(q.pass(300), 'dead_jobs')
  q.call('queue.purge', {})
  assert.deepEqual([q.troubles(), q.watch.look(q.bench.state.queues, q.bench.now)], [[], false])
})

test('a restarted server knows since when jobs are dead, and since when a queue lacks a worker', () => {
  const q = watched()
  const afterRestart = () => {
    const restarted = createWatch(() => false)
    restarted.look(q.bench.state.queues, q.bench.now)
    return restarted.troublesOf(q.queue, q.bench.now + LOOK_MS)
  }
  q.add(3)
  const [first, second] = [0, 1].map((): Held => q.call('queue.take', { worker: 'gone' })) as [Held, Held]
  for (const held of [second, first]) {
    q.pass(10)
    q.finish(held, { error: 'no', final: true })
  }
  q.pass(600)
  const expected = [
    { kind: 'no_worker', since: START + 20_000 },
    { kind: 'dead_jobs', since: START + 10_000 },
  ]
  assert.deepEqual([q.troubles(), afterRestart()], [expected, expected])
  q.call('queue.drop', { jobs: [second.jobs[0]!.n] })
  assert.deepEqual(q.troubles(), [{ kind: 'dead_jobs', since: START + 20_000 }])
})

test('a job that is dead in its lease is dead since the end of that lease', () => {
  const q = watched({ attempts: 1, lease_ms: 1000 })
  q.add(1)
  q.take()
  q.pass(60)
  assert.deepEqual(q.troubles(), [{ kind: 'dead_jobs', since: START + 1000 }])
})

test('the death in a lease that a later event has ended is dated as a lower bound', () => {
  const q = watched({ attempts: 1, lease_ms: 1000 })
  q.add(1)
  q.take()
  q.pass(60)
  q.take()
  assert.deepEqual(q.troubles(), [{ kind: 'dead_jobs', since: START + 60_000, at_least: true }])
})

test('a restarted server knows only a lower bound for the absence of workers without a name', () => {
  const q = watched()
  q.add(2)
  q.pass(10)
  q.finish(q.take())
  q.pass(600)
  assert.deepEqual(q.troubles(), [{ kind: 'no_worker', since: START + 15_000 }])
  const restarted = createWatch(() => false)
  restarted.look(q.bench.state.queues, q.bench.now)
  const found = restarted.troublesOf(q.queue, q.bench.now + LOOK_MS)
  assert.deepEqual(found, [{ kind: 'no_worker', since: q.bench.now, at_least: true }])
})

test('a queue has a worker for as long as one without a name holds a lease', () => {
  const q = watched({ lease_ms: 32_000 })
  q.add(2)
  q.take()
  q.pass(120)
  assert.deepEqual(q.troubles(), [{ kind: 'no_worker', since: START + 30_000 }])
})

test('a backlog that grows for a minute is a trouble, and a burst is none', () => {
  const q = watched()
  assert.equal(q.pass(45, q.flow(30, 2)) + q.pass(120, q.flow(2, 2)), '')
  assert.equal(q.pass(75, q.flow(12, 2)), 'growing_backlog')
  q.pass(75, q.flow(0, 2))
  assert.deepEqual(q.troubles(), [])
})

test('jobs that are meant to wait raise no alarm', () => {
  for (const [settings, fields] of [
    [{ paused: true }],
    [{ rate: { max: 1, per_ms: 100_000 } }],
    [{}, { delay_ms: HOUR_MS }],
  ]) {
    const q = watched(settings)
    assert.equal(q.pass(150, q.flow(10, 1, fields)), '', JSON.stringify(settings))
  }
  const delaying = watched({}, true)
  assert.equal(
    delaying.pass(150, () => delaying.add(10)),
    '',
  )
})

test('a backlog grows behind the leased jobs of its key too, unless it is not due', () => {
  for (const per_key of [0, 2]) {
    const q = watched({ per_key })
    let held = q.take()
    const work = (count: number, fields: Data) => (): void => {
      q.add(count, fields)
      q.add(1)
      q.finish(held)
      held = q.take(5)
    }
    assert.equal(q.pass(150, work(10, { key: 'later', delay_ms: HOUR_MS })), '')
    assert.equal(q.pass(75, work(12, { key: 'one' })), 'growing_backlog')
  }
})

test('a hung worker is found beside one that keeps up, and at once after a restart', () => {
  const q = watched()
  q.add(1)
  const { lease, jobs } = q.take()
  assert.deepEqual([q.pass(55, q.flow(1, 1)), q.pass(5, q.flow(1, 1))], ['', 'old_lease'])
  assert.equal(q.watch.leaseAgeOf(q.queue, q.bench.now), 60_000)
  const restarted = createWatch(() => false)
  restarted.look(q.bench.state.queues, q.bench.now)
  restarted.noteTaken(q.queue.leases.get(lease!)!, START)
  assert.deepEqual(restarted.troublesOf(q.queue, q.bench.now), [{ kind: 'old_lease', since: START, job: jobs[0]!.n }])
  q.add(1)
  assert.equal(q.pass(65), 'old_lease,no_progress')
})

test('a queue whose attempts all fail makes no progress', () => {
  const q = watched({ attempts: 0, backoff_ms: 0 })
  q.add(1)
  assert.equal(
    q.pass(65, () => q.finish(q.take(), { error: 'no' })),
    'no_progress',
  )
})

test('a long job is no trouble within its time limit, with progress, or where jobs are that long', () => {
  const [limited, reporting, slow] = [watched({ timeout_ms: HOUR_MS }), watched(), watched()]
  for (const q of [limited, reporting, slow]) q.add(5)
  limited.take()
  const { lease, jobs } = reporting.take()
  const report = () => reporting.call('queue.extend', { lease, progress: [{ n: jobs[0]!.n, value: 1 }] })
  assert.equal(limited.pass(300) + reporting.pass(300, report), '')
  const alarms = [200, 200, 200, 500].map((seconds) => {
    const [held, kinds] = [slow.take(), slow.pass(seconds)]
    slow.finish(held)
    return kinds !== ''
  })
  assert.deepEqual(alarms, [true, true, false, true])
})

test('an AMQP delay queue has a dead-letter exchange, and a TTL of its own or of its first message', async () => {
  const q = watched()
  q.add(1)
  const delays = async (given: Data, meta?: Data): Promise<boolean> => {
    const routes = new Map([['r', { n: 1, channel: 'q', json: JSON.stringify({ settings: { arguments: given } }) }]])
    const isDelaying = findDelayQueues(
      { routes, routeBytes: 1 },
      () => START,
      async () => meta,
    )
    await isDelaying(q.queue)
    return isDelaying(q.queue)
  }
  const [exchange, ttl] = [{ 'x-dead-letter-exchange': '' }, { 'x-message-ttl': 5 }]
  const found = [delays({ ...exchange, ...ttl }), delays(exchange, { expiration: '5' }), delays(exchange), delays(ttl)]
  assert.deepEqual(await Promise.all(found), [true, true, false, false])
})

test('a job that workers ask past for a minute is untaken', () => {
  const q = watched({ attempts: 2, lease_ms: 1000, backoff_ms: 0 })
  q.add(1)
  const { jobs } = q.take()
  const askBusily = () => q.call('queue.take', { busy: true })
  assert.doesNotMatch(q.pass(55, askBusily), /untaken_job/)
  q.pass(20, askBusily)
  assert.equal(q.troubles().find(({ kind }) => kind === 'untaken_job')?.job, jobs[0]!.n)
  q.finish(q.take())
  assert.deepEqual(q.troubles(), [])
})

test('a waiting parent is no trouble by itself, but no progress for the jobs behind it', () => {
  const q = watched({ workflow: true })
  q.call('queue.set', { queue: 'steps' })
  q.add(1)
  const { lease, jobs } = q.take()
  const { n } = jobs[0]!
  q.call('step:add', { n, lease, to: 'steps', jobs: [{ dedupe: `${n}/q/s`, payload: 0 }] })
  assert.equal(q.pass(120), '')
  q.add(1)
  assert.deepEqual([q.pass(55), q.pass(10)], ['', 'untaken_job,no_progress'])
})

test('the jobs of a held key raise no alarm, even in a busy queue', () => {
  const q = watched({ per_key: 2 })
  q.add(5, { key: 'held' })
  const { lease, jobs } = q.take()
  q.call('queue.finish', { lease, postponed: [{ n: jobs[0]!.n, delay_ms: HOUR_MS, whole_key: true }] })
  assert.equal(q.pass(120), '')
  q.add(40)
  assert.equal(q.pass(120, q.flow(15, 1, { key: 'held' })), '')
})
