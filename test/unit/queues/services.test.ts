import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_LINE_BYTES } from '../../../src/core/writes/repair.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { createApplication, NO_HOST } from '../../../src/services/index.ts'
import type { Kit } from '../../../src/services/kit.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench, START } from './harness.ts'

const queue = 'q'

function withQueue(settings = {}, sizes = {}) {
  const bench = createBench(sizes)
  assert.equal(bench.call('queue.set', { queue, ...settings }).status, 'OK')
  const add = (more = {}): number => bench.call('enqueue', { channel: queue, payload: null, ...more }).n
  const take = (max = 10) => {
    const { lease, jobs } = bench.call('queue.take', { queue, max })
    return { lease, numbers: jobs.map(({ n }: { n: number }) => n) }
  }
  const finish = (lease: number, more: object) => bench.call('queue.finish', { queue, lease, ...more })
  const counts = () => {
    const { waiting, delayed, leased, dead } = bench.call('queues', {}).queues[0]
    return [waiting, delayed, leased, dead]
  }
  return { bench, add, take, finish, counts }
}

test('a take says when the next job did not fit into its lease', () => {
  const { bench, add } = withQueue()
  for (let i = 0; i < 5; i++) add({ payload: 'x'.repeat(100_000) })
  const takes = [10, 1, 10].map((max) => bench.call('queue.take', { queue, max }))
  assert.deepEqual(
    takes.map(({ jobs, full = false }) => [jobs.length, full]),
    [
      [3, true],
      [1, false],
      [1, false],
    ],
  )
})

test('the back-off doubles, and a job is dead after about three hours by default', () => {
  const { bench, add, take, finish, counts } = withQueue()
  const n = add()
  for (let attempt = 1; attempt < 15; attempt++) {
    finish(take().lease, { failed: [{ n, error: 'no' }] })
    const pause = bench.call('queue.job', { queue, n }).due - bench.now
    const least = Math.min(1000 * 2 ** (attempt - 1), 3_600_000)
    assert.ok(pause >= least && pause <= 1.25 * least, `attempt ${attempt}: ${pause}`)
    bench.now += pause - 1
    assert.deepEqual(take().numbers, [])
    bench.now++
  }
  finish(take().lease, { failed: [{ n, error: 'no' }] })
  assert.deepEqual(counts(), [0, 0, 0, 1])
  assert.ok(bench.now - START > 3 * 3_600_000 && bench.now - START < 4 * 3_600_000)
})

test('a late finish counts until somebody else has taken the job, and is all or nothing', () => {
  const { bench, add, take, finish, counts } = withQueue({ backoff_ms: 0 })
  const [a, b, c] = [add(), add(), add()]
  const slow = take()
  bench.now += 30_000
  assert.deepEqual(counts(), [3, 0, 0, 0])
  assert.deepEqual(take(1).numbers, [a])
  assert.equal(finish(slow.lease, { done: [{ n: a }, { n: b }] }).code, 'lease_lost')
  assert.deepEqual(counts(), [2, 0, 1, 0])
  assert.equal(finish(slow.lease, { done: [{ n: b }], released: [c] }).status, 'OK')
  assert.deepEqual(bench.call('queue.take', { queue }).jobs, [{ n: c, attempt: 1 }])
})

test('an idle queue makes no events, and neither does a paused one', () => {
  const { bench, add, take } = withQueue()
  add({ delay_ms: 5000 })
  const { length } = bench.lines
  assert.deepEqual(take().numbers, [])
  bench.call('queue.set', { queue, paused: true })
  bench.call('queue.set', { queue, attempts: 3 })
  bench.now += 5000
  assert.deepEqual(take().numbers, [])
  assert.equal(bench.lines.length, length + 2)
  bench.call('queue.set', { queue, paused: false })
  assert.equal(take().numbers.length, 1)
})

test('a queue at its limit refuses enqueue and publish, but takes follow-ups', () => {
  const { bench, add, take, finish, counts } = withQueue({ limit: 2 })
  const [n] = [add(), add()]
  assert.equal(bench.call('enqueue', { channel: queue, payload: 1 }).code, 'full')
  assert.match(bench.call('publish', { user: 'ana', channel: queue, message: 'a' }).description, /reached its limit/)
  assert.equal(bench.apply('publications', { channel: queue, limited: true, payload: 1 }), 'full')
  finish(take(1).lease, { done: [{ n }], send: [1, 2].map((payload) => ({ channel: queue, payload })) })
  assert.deepEqual(counts(), [3, 0, 0, 0])
})

test('a lease ends before its lines would not fit into a reply', () => {
  const { add, take } = withQueue()
  for (let i = 0; i < 3; i++) add({ payload: 'x'.repeat(150_000) })
  assert.deepEqual([take().numbers.length, take().numbers.length], [2, 1])
})

test('a backlog takes no more memory than a few jobs, and is counted', () => {
  const { bench, add, counts } = withQueue({}, { ready: 10, tail: 5 })
  for (let i = 0; i < 500; i++) add()
  assert.equal(bench.state.queues.entries, 10)
  assert.ok(bench.state.queues.channels.get(queue)!.tail.length <= 10)
  assert.deepEqual(counts(), [500, 0, 0, 0])
})

test('a delayed job is refused when its queue has as many as it may', () => {
  const { bench, add } = withQueue({}, { entries: 3, load: 1 })
  bench.state.queues.accepted = 3
  for (let i = 0; i < 3; i++) add({ delay_ms: 1000 })
  assert.equal(bench.call('enqueue', { channel: queue, payload: 1, delay_ms: 1000 }).code, 'full')
  assert.equal(bench.state.queues.entries + bench.state.queues.packed, 3)
})

test('a job that comes due is handed out although the queue is always well stocked', () => {
  const { bench, add, take } = withQueue({}, { ready: 10 })
  const n = add({ delay_ms: 1000 })
  for (let i = 0; i < 20; i++) add()
  bench.now += 1000
  assert.deepEqual(take(1).numbers, [n])
})

test('a serial queue has one lease at a time', () => {
  const { add, take, finish } = withQueue({ serial: true, backoff_ms: 0 })
  const [a, b] = [add(), add()]
  const { lease } = take()
  finish(lease, { failed: [{ n: a, error: 'no' }] })
  assert.deepEqual(take().numbers, [])
  finish(lease, { released: [b] })
  assert.deepEqual(take().numbers, [a, b])
})

test('pages list every open job once, however many were closed between them', () => {
  const { bench, add } = withQueue()
  const open: number[] = []
  for (let i = 0; i < 4000; i++) {
    const n = add()
    if (i % 16 === 0) open.push(n)
    else bench.call('queue.drop', { queue, jobs: [n] })
  }
  const listed: number[] = []
  for (let after = 0; after !== null;) {
    const { jobs, next } = bench.call('queue.jobs', { queue, after })
    listed.push(...jobs.map(({ n }: { n: number }) => n))
    after = next
  }
  assert.deepEqual(listed, open)
})

test('the largest finish has a line that other servers take, whatever its id', () => {
  const { bench, add, take, finish } = withQueue()
  const numbers = [add(), add(), add()]
  const { lease } = take()
  const sized = (last: number) => numbers.map((n, index) => ({ n, result: 'x'.repeat(index < 2 ? 250_000 : last) }))
  let last = 24_300
  while (finish(lease, { done: sized(last) }).code === 'too_large') last -= 10
  const body = bench.lines.at(-1)!.replace(/^.*?,"op"/, ',"op"')
  const most = Number.MAX_SAFE_INTEGER
  const head = { clock: most, origin: `server-9999@${most}`, seq: most, id: '世'.repeat(64), time: START }
  assert.ok(last < 24_300 && Buffer.byteLength(JSON.stringify(head) + body) <= MAX_LINE_BYTES)
})

test('a queue can become serial and parallel again', () => {
  const { bench, add, take, finish } = withQueue()
  const numbers = [add({ key: 'k' }), add({ key: 'k' }), add()]
  bench.call('queue.set', { queue, serial: true })
  const run = take()
  assert.deepEqual(run.numbers, numbers)
  finish(run.lease, { released: numbers })
  bench.call('queue.set', { queue, serial: false })
  assert.deepEqual(take().numbers, [numbers[0], numbers[2]])
})

test('due may be given in milliseconds, in seconds or as ISO text', () => {
  const { bench, add } = withQueue()
  const due = START + 60_000
  for (const form of [due, due / 1000, new Date(due).toISOString()])
    assert.equal(bench.call('queue.job', { queue, n: add({ due: form }) }).due, due)
})

test('each limit is taken, and refused just above with its cause', () => {
  const { bench, add, take } = withQueue()
  const n = add()
  const { lease } = take()
  const job = { channel: queue, payload: 1 }
  const text = (length: number) => 'x'.repeat(length)
  const sending = (count: number) => ({ queue, lease, done: [{ n }], send: Array(count).fill(job) })
  const cases: [string, (extra: number) => object, RegExp][] = [
    ['queue.finish', (extra) => sending(1000 + extra), /^send: must have at most 1000 items/],
    ['enqueue', (extra) => ({ ...job, key: text(128 + extra) }), /^key: .* 128/],
    ['enqueue', (extra) => ({ ...job, dedupe: text(128 + extra) }), /^dedupe: .* 128/],
    ['enqueue', (extra) => ({ ...job, delay_ms: LIMITS.delayMs + extra }), /^delay_ms: must be at most/],
    ['enqueue', (extra) => ({ ...job, due: START + LIMITS.delayMs + extra }), /^due: .* 400 days/],
    ['enqueue', (extra) => ({ ...job, payload: text(LIMITS.payloadBytes - 2 + extra) }), /^payload must .* 262144/],
    ['queue.take', (extra) => ({ queue, max: 1000 + extra }), /^max: .* 1000/],
    ['queue.take', (extra) => ({ queue, wait_ms: 30_000 + extra }), /^wait_ms: .* 30000/],
    ['queue.set', (extra) => ({ queue, lease_ms: 1000 - extra }), /^lease_ms: .* 1000/],
    ['queue.set', (extra) => ({ queue, lease_ms: 12 * 3_600_000 + extra }), /^lease_ms: must be at most/],
  ]
  for (const [service, data, cause] of cases) {
    assert.match(bench.call(service, { ...data(1) }).description, cause)
    assert.equal(bench.call(service, { ...data(0) }).status, 'OK', `${cause}`)
  }
  for (let i = 1; i < LIMITS.queues; i++) assert.equal(bench.call('queue.set', { queue: `q${i}` }).status, 'OK')
  assert.match(bench.call('queue.set', { queue: 'one more' }).description, /at most 10000 queues/)
})

test('a wrong request changes nothing and names its cause', () => {
  const { bench, add, take, counts } = withQueue()
  bench.call('channel', { channel: 'plain' })
  const n = add()
  const { lease } = take()
  const done = { queue, lease, done: [{ n }] }
  const large = { channel: queue, payload: 'x'.repeat(200_000) }
  const cases: [string, object, string, RegExp][] = [
    ['enqueue', { channel: 'plain', payload: 1 }, 'not_found', /"plain" has no queue/],
    ['enqueue', { channel: queue }, 'bad_request', /^payload is missing/],
    ['enqueue', { channel: queue, payload: 1, due: START, delay_ms: 1 }, 'bad_request', /either delay_ms or due/],
    ['enqueue', { channel: queue, payload: 1, due: 'soon' }, 'bad_request', /^due: must be a time/],
    ['queue.set', { queue, channel: 'plain' }, 'already_exists', /exists on another channel/],
    ['queue.set', { queue, serial: 'yes' }, 'bad_request', /^serial: must be true or false/],
    ['enqueue', { channel: queue, payload: 1, delay: 5 }, 'bad_request', /unknown field "delay"; there .*delay_ms/],
    ['queue.finish', { ...done, done: [{ n, reslt: 1 }] }, 'bad_request', /^done.0: unknown field "reslt"/],
    ['queue.take', { queue: 'other' }, 'not_found', /no queue "other"/],
    ['queue.finish', { queue, lease }, 'bad_request', /at least one job/],
    ['queue.finish', { ...done, released: [n] }, 'bad_request', /only once/],
    ['queue.finish', { ...done, done: [n] }, 'bad_request', /^done.0: must be a map \{n, result\}/],
    ['queue.finish', { ...done, send: [{ channel: 'x', payload: 1 }] }, 'unknown_channel', /^send.0.channel/],
    ['queue.finish', { ...done, send: [large, large, large] }, 'too_large', /at most 524288/],
    ['queue.drop', { queue, jobs: [n, n + 99] }, 'not_found', /is not open; nothing was changed/],
    ['queue.job', { queue }, 'bad_request', /either n or dedupe/],
  ]
  for (const [service, data, code, cause] of cases) {
    const refusal = bench.call(service, { ...data })
    assert.equal(refusal.code, code, `${cause}`)
    assert.match(refusal.description, cause)
  }
  assert.equal(bench.call('queue.set', { queue: 'new', from: 999 }).code, 'bad_request')
  assert.deepEqual(counts(), [0, 0, 1, 0])
  bench.call('queue.finish', { queue, lease, failed: [{ n, error: 'e'.repeat(5000) }] })
  assert.equal(JSON.parse(bench.lines.at(-1)!).failed[0].error.length, LIMITS.errorLength)
})

test('an event with any body neither throws nor spoils the state', () => {
  const { bench, add, take } = withQueue({}, { ready: 4, tail: 2 })
  const odd = [null, -1, 0, 1.5, 3, 9, 2 ** 53, '', queue, true, {}, [], [null], [3], [3, 3], [{ n: 3 }], [[1, 2, 3]]]
  for (let i = 0; i < 12; i++) add({ key: `k${i % 5}` })
  const { lease } = take(2)
  const fields = 'now lease max worker done failed released jobs from to since messages channel attempts'.split(' ')
  for (const op of ['take', 'extend', 'load', 'finish', 'retry', 'drop', 'set', 'other'])
    for (const field of fields)
      for (const value of odd) {
        const usual = { now: START, lease, max: 1, since: 1, from: 0, to: 12, messages: [] }
        const before = JSON.stringify(bench.state.queues)
        const code = bench.apply('queues', { op, queue, ...usual, [field]: value })
        const after = JSON.stringify(bench.state.queues)
        if (code !== null) assert.equal(after, before)
        assert.equal(JSON.stringify(readQueues([Buffer.concat(encodeQueues(bench.state.queues))])), after)
      }
})

test('a plug-in with one of the names switches queues off', () => {
  const plugin = ({ statelessService, z }: Kit) => ({
    services: [
      statelessService({ name: 'enqueue', summary: 'Mine.', schema: z.object({}), answer: () => ({ data: {} }) }),
    ],
  })
  const app = createApplication(NO_HOST, [{ file: 'mine.mjs', sha256: '', exports: { plugin } }])
  assert.equal(app.services.get('enqueue')!.summary, 'Mine.')
  assert.deepEqual([app.services.has('queue.take'), app.logs.includes('queues'), app.watch], [false, false, undefined])
  assert.deepEqual(app.switchedOff, ['queues are switched off, because a plug-in has the service enqueue'])
})
