/** Priorities, the pace of a queue, time limits and purges, on one state. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { readHead } from '../../../src/core/records/head.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { nextChange } from '../../../src/services/queues/leasing.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { readItem } from '../../../src/store/files/item.ts'
import { createBench, START } from './harness.ts'

const queue = 'q'
const FIXTURE = join(import.meta.dirname, '../../../../test/vectors/queues-level-9.bin')

function withQueue(settings = {}, sizes = {}) {
  const bench = createBench(sizes)
  assert.equal(bench.call('queue.set', { queue, ...settings }).status, 'OK')
  const add = (more = {}): number => bench.call('enqueue', { channel: queue, payload: null, ...more }).n
  const addSome = (length: number, more = {}) => Array.from({ length }, () => add(more))
  const take = (max = 10) => {
    const { jobs, ...rest } = bench.call('queue.take', { queue, max })
    return { ...rest, numbers: jobs.map(({ n }: { n: number }) => n) }
  }
  const done = ({ lease, numbers }: { lease: number; numbers: number[] }, more = {}) => {
    bench.call('queue.finish', { queue, lease, done: numbers.map((n) => ({ n })), ...more })
    return numbers
  }
  const drain = (): number[] => {
    const taken = take(1)
    return taken.numbers.length === 0 ? [] : [...done(taken), ...drain()]
  }
  const view = () => bench.call('queues', {}).queues[0]
  const reload = () => {
    bench.state.queues = readQueues([Buffer.concat(encodeQueues(bench.state.queues))])
    bench.state.queues.uptime.provenAt = Number.POSITIVE_INFINITY
  }
  return { bench, add, addSome, take, done, drain, view, reload, state: () => bench.state.queues.byName.get(queue)! }
}

test('urgent jobs overtake a backlog, by priority and then by number, and run once', () => {
  const { add, addSome, drain, view, reload, state } = withQueue({}, { ready: 3 })
  const backlog = addSome(10)
  const [low, high, later] = [add({ priority: 1 }), add({ priority: 255 }), add({ priority: 1 })]
  const [last, urgentLast] = [add(), add({ priority: 1 })]
  assert.deepEqual([state().jobs.size, view().waiting], [7, 15])
  reload()
  assert.deepEqual(drain(), [high, low, later, urgentLast, ...backlog, last])
  assert.deepEqual([view().waiting, view().done, state().loaded], [0, 15, urgentLast])
})

test('an urgent job that comes due is not hidden by many others that do', () => {
  const { bench, add, addSome, take } = withQueue({}, { load: 2 })
  addSome(10, { delay_ms: 10 })
  const urgent = add({ priority: 1, delay_ms: 20 })
  bench.now += 20
  assert.deepEqual(take(1).numbers, [urgent])
})

test('a serial queue ignores priorities, however many urgent jobs lie behind its backlog', () => {
  const { addSome, drain } = withQueue({ serial: true }, { ready: 2, load: 2, entries: 100 })
  const all = [...addSome(5), ...addSome(5, { priority: 9 }), ...addSome(2), ...addSome(2, { priority: 1 })]
  assert.deepEqual(drain(), all)
})

test('pages list the urgent jobs behind a backlog, each once', () => {
  const { bench, addSome, take, done } = withQueue({}, { ready: 2 })
  const [backlog, urgent] = [addSome(4), addSome(3, { priority: 1 })]
  const list = (after = 0): number[] => {
    const { jobs, next } = bench.call('queue.jobs', { queue, limit: 2, after })
    return [...jobs.map(({ n }: { n: number }) => n), ...(next === null ? [] : list(next))]
  }
  assert.deepEqual(list(), [...backlog.slice(0, 2), ...urgent])
  take(3)
  done(take(2))
  assert.deepEqual(list(), [...backlog.slice(2), ...urgent])
})

test('without memory, an urgent job is refused, and an urgent follow-up waits like any other', () => {
  const { bench, add, addSome, take, done } = withQueue({}, { ready: 2, entries: 4 })
  addSome(4, { priority: 1 })
  const { code, reason } = bench.call('enqueue', { channel: queue, payload: 1, priority: 1 })
  assert.deepEqual([code, reason], ['full', 'no_memory'])
  assert.ok(add() > 0)
  done(take(1), { send: [{ channel: queue, payload: 1, priority: 5 }] })
  assert.match(bench.lines.at(-1)!, /"with"/)
  assert.doesNotMatch(bench.lines.at(-1)!, /priority/)
})

test('a batch counts its own jobs towards the memory, and a repeated dedupe once', () => {
  const { bench } = withQueue({ limit: 60 }, { entries: 50 })
  const send = (length: number, job: object) =>
    bench.call('enqueue', { channel: queue, jobs: Array(length).fill({ payload: 1, ...job }) })
  assert.deepEqual([send(51, { priority: 1 }).reason, send(100, { dedupe: 'same' }).status], ['no_memory', 'OK'])
})

test('servers whose times differ by more than a short window do not open it again', () => {
  const { bench, addSome, take } = withQueue({ rate: { max: 1, per_ms: 100 } })
  addSome(6)
  const taken = [100, 0, 100, 0].map((ms) => Object.assign(bench, { now: START + ms }) && take().numbers.length)
  assert.deepEqual(taken, [1, 0, 0, 0])
})

test('no window has more jobs than the rate allows, and the queue knows when the next may go', () => {
  const { bench, addSome, take, reload, state } = withQueue({ rate: { max: 3, per_ms: 1000 } })
  addSome(20)
  const at = (ms: number, max = 10) => {
    bench.now = START + ms
    return take(max).numbers.length
  }
  assert.deepEqual([at(0, 1), at(400), at(999)], [1, 2, 0])
  reload()
  bench.call('queue.set', { queue, rate: { max: 3, per_ms: 1000 } })
  assert.equal(nextChange(state(), bench.now), START + 1000)
  assert.deepEqual([at(1000), at(900), at(1399), at(1400)], [1, 0, 0, 2])
  assert.deepEqual([at(3_600_000, 3), at(2500)], [3, 3], 'a clock that was far ahead stops nothing')
  bench.call('queue.set', { queue, rate: { max: 0 } })
  assert.deepEqual([at(2500, 4), 'rate' in state().settings], [4, false])
})

test('the concurrency holds over all workers, and a dead one gives its places back', () => {
  const { bench, addSome, take, done } = withQueue({ concurrency: 3, lease_ms: 1000 })
  addSome(10)
  const first = take(2)
  assert.deepEqual([take().numbers.length, take().numbers.length], [1, 0])
  done(first)
  assert.equal(take().numbers.length, 2)
  bench.now += 1000
  assert.equal(take().numbers.length, 3)
})

test('no extension passes the time limit, and then the attempt has failed', () => {
  const { bench, add, take, reload, view } = withQueue({ timeout_ms: 2500, lease_ms: 2000, attempts: 1 })
  add()
  const { lease, deadline } = take()
  reload()
  bench.now += 1000
  assert.deepEqual([deadline, bench.call('queue.extend', { queue, lease }).until], [START + 2500, START + 2500])
  bench.now += 1500
  assert.deepEqual([bench.call('queue.extend', { queue, lease }).code, view().dead], ['lease_lost', 1])
})

test('with a time limit, each job of a serial queue has a lease to itself', () => {
  const { addSome, take } = withQueue({ timeout_ms: 1000, serial: true })
  const [first] = addSome(3)
  assert.deepEqual(take().numbers, [first])
})

test('with attempts 0, a job never dies, and needs no lease to itself', () => {
  const { bench, addSome, take, view } = withQueue({ attempts: 0, backoff_ms: 0, lease_ms: 1000 })
  addSome(2)
  for (let attempt = 0; attempt < 20; attempt++, bench.now += 1000) assert.equal(take().numbers.length, 2)
  assert.equal(view().dead, 0)
})

test('a purge closes all but the running jobs, also those in the files', () => {
  const { bench, add, addSome, take, done, drain, view } = withQueue({ lease_ms: 1000 }, { ready: 3, tail: 2 })
  addSome(2, { key: 'k' })
  addSome(20)
  take(1)
  bench.now += 500
  const running = take(1)
  add({ delay_ms: 9000 })
  add({ priority: 1 })
  bench.now += 600
  bench.call('queue.purge', { queue })
  const { waiting, delayed, leased, dropped } = view()
  assert.deepEqual([waiting, delayed, leased, dropped], [0, 0, 1, 23])
  const next = add()
  done(running)
  assert.deepEqual([drain(), view().done, bench.state.queues.entries], [[next], 2, 0])
})

test('the keys of a meta mislead no reader of its line', () => {
  const { bench, add, state } = withQueue()
  const meta = { a: 1, payload: { b: 2, message: ',"payload":' }, result: [{ payload: null }], key: 'k', priority: 9 }
  const n = add({ meta, payload: 'real', priority: 2 })
  const line = `{"n":${n},${bench.lines.at(-1)!.slice(1)}`
  const item = readItem(line, CATALOG.of('publications'))
  assert.deepEqual(JSON.parse(JSON.stringify([item.meta, item.payload])), [meta, 'real'])
  assert.deepEqual(readHead(n, 1, Buffer.from(line), 0, line.length).fields, { channel: queue, priority: 2 })
  assert.deepEqual([state().jobs.get(n)!.priority, state().jobs.get(n)!.key], [2, 0])
})

test('each limit is refused just above it, with the field that is wrong', () => {
  const { bench } = withQueue({ limit: 2000 })
  const job = { channel: queue, payload: 1 }
  const jobs = (length: number, payload: unknown = 1) => ({ channel: queue, jobs: Array(length).fill({ payload }) })
  const meta = (bytes: number) => ({ ...job, meta: { a: 'x'.repeat(bytes - '{"a":""}'.length) } })
  const extend = (...progress: unknown[]) => ({ queue, lease: 1, progress })
  for (const fine of [jobs(1000), meta(LIMITS.meta.bytes), { ...job, priority: 255 }])
    assert.equal(bench.call('enqueue', fine).status, 'OK')
  const cases: [string, object, RegExp][] = [
    ['enqueue', jobs(1001), /^too_large jobs: must have at most 1000 items/],
    ['enqueue', jobs(999), /^full 999 more open jobs would exceed the limit/],
    ['enqueue', jobs(3, 'x'.repeat(175_000)), /^too_large the jobs take \d+ bytes/],
    ['enqueue', jobs(0), /jobs: must not be empty/],
    ['enqueue', { ...jobs(1), key: 'k' }, /key: with jobs, it belongs into each/],
    ['enqueue', { channel: queue, jobs: [{ payload: 1 }, { payload: 1, delay: 5 }] }, /jobs.1: unknown field "delay"/],
    ['enqueue', { channel: queue, jobs: [{}] }, /jobs.0.payload.* is missing/],
    ['enqueue', { channel: queue }, /payload is missing/],
    ['enqueue', meta(LIMITS.meta.bytes + 1), /^too_large meta must have at most 16384 bytes/],
    ['enqueue', { ...job, meta: [] }, /meta: must be a map/],
    ['enqueue', { ...job, meta: { a: Buffer.of(1) } }, /meta must have only values that JSON has/],
    ['enqueue', { ...job, priority: 256 }, /priority: must be at most 255/],
    ['enqueue', { ...job, priority: 1, key: 'k' }, /priority: a job with a key/],
    ['queue.set', { queue, timeout_ms: 999 }, /timeout_ms: must be 0 or at least 1000/],
    ['queue.set', { queue, timeout_ms: LIMITS.timeoutMs.most + 1 }, /timeout_ms: must be at most/],
    ['queue.set', { queue, rate: { max: 1 } }, /rate: needs per_ms/],
    ['queue.set', { queue, rate: { max: 1, perMs: 1 } }, /unknown field "perMs"/],
    ['queue.extend', extend({ n: 1, value: 'x'.repeat(1023) }), /^too_large progress.0.value: .* 1024 bytes/],
    ['queue.extend', extend({ n: 1, value: '\x7f'.repeat(200) }), /^too_large progress.0.value: .* got 1202/],
    ['queue.extend', extend(...Array(251).fill({ n: 1, value: 1 })), /^too_large progress: must have at most 250/],
  ]
  const lines = bench.lines.length
  for (const [service, request, refusal] of cases) {
    const { code, description } = bench.call(service, { ...request })
    assert.match(`${code} ${description}`, refusal)
  }
  assert.equal(bench.lines.length, lines)
})

test('a stored state with priorities, a rate and a time limit is read, and written alike', () => {
  const { bench, add, addSome, take, done, drain } = withQueue(
    { timeout_ms: 5000, concurrency: 9, rate: { max: 2, per_ms: 1000 } },
    { ready: 2 },
  )
  const backlog = addSome(4)
  const urgent = [add({ priority: 200 }), add({ priority: 3 }), add({ priority: 1, delay_ms: 500 })]
  const first = take(1)
  const bytes = Buffer.concat(encodeQueues(bench.state.queues))
  assert.deepEqual(bytes, readFileSync(FIXTURE))
  bench.state.queues = readQueues([readFileSync(FIXTURE)])
  assert.deepEqual([...done(first), ...drain()], urgent.slice(0, 2))
  bench.now += 1000
  assert.deepEqual(drain(), [urgent[2], backlog[0]])
})

test('under a rate, jobs that would run one after the other are leased one at a time', () => {
  const rate = { max: 10, per_ms: 1000 }
  const taken = (settings: object, request: object): number => {
    const bench = createBench()
    bench.call('queue.set', { queue, ...settings })
    for (const payload of [1, 2, 3]) bench.call('enqueue', { channel: queue, payload })
    return bench.call('queue.take', { queue, max: 10, ...request }).jobs.length
  }
  assert.deepEqual([taken({ rate }, { sequential: true }), taken({ rate, serial: true }, {})], [1, 1])
  assert.deepEqual([taken({}, { sequential: true }), taken({ rate }, {})], [3, 3])
})
