/** Terms, their leases, routes, and channels that programs delete. The simulator tests them under faults. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { createApplication, NO_HOST, type State } from '../../../src/services/index.ts'
import type { Kit } from '../../../src/services/kit.ts'
import { restoreState, stateBytes } from '../../../src/services/snapshot.ts'
import { readStorage } from '../../../src/services/storage/snapshot.ts'
import { app, createBench } from './harness.ts'

const queue = 'q'
const HOUR = 3_600_000
const DELETABLE = { queue, keep_ms: HOUR, deletable: true }

/** A queue with six jobs, and the active listener `a`. */
function withListener(level?: number) {
  const bench = createBench({}, level)
  const { call } = bench
  call('queue.set', { queue })
  const jobs: number[] = Array.from({ length: 6 }, (_, payload) => call('enqueue', { channel: queue, payload }).n)
  const hold = (name: string) => call('listener.hold', { name, address: `${name}:5672` })
  const take = (more: object): number[] =>
    call('queue.take', { queue, max: 2, ...more }).jobs.map(({ n }: { n: number }) => jobs.indexOf(n))
  return { bench, call, jobs, hold, take, term: hold('a').term as number }
}

test('another listener gets the term only after a challenge has gone unanswered for 2 s', () => {
  const { bench, call, hold, term } = withListener()
  const after = (ms: number) => {
    bench.now += ms
    return hold('b').held
  }
  assert.deepEqual(hold('b'), { status: 'OK', held: false, term, name: 'a', address: 'a:5672', challenged: true })
  const events = bench.lines.length
  assert.deepEqual([after(1999), bench.lines.length], [false, events], 'a repeated challenge makes no event')
  assert.equal(call('listener.hold', { term }).challenged, false)
  assert.deepEqual([after(60_000), after(1999), after(1)], [false, false, true])
  assert.deepEqual(call('listener', {}), {
    term: bench.lines.length,
    name: 'b',
    address: 'b:5672',
    challenged: false,
    level: bench.state.level,
  })
})

test('a listener with the same name gets a new term at once, and so does any after a release', () => {
  const { call, hold, term } = withListener()
  assert.deepEqual([hold('a').held, hold('a').term], [true, term + 2])
  call('listener.hold', { term: term + 2, release: true })
  assert.deepEqual([call('listener', {}).term, hold('b').held], [null, true])
})

test("a job that a listener gives back has its old place, also if the next server's clock is behind", () => {
  const { bench, call, take, term, jobs } = withListener()
  take({ term })
  call('queue.finish', { queue, term, failed: [{ n: jobs[0], error: 'requeued', delay_ms: 0 }] })
  bench.now -= 5
  assert.deepEqual(take({ term }), [0, 2])
})

test('every write of an old term is refused, also if its server did not know of the new term', () => {
  const { bench, call, hold, take, term, jobs } = withListener()
  call('queue.set', { ...DELETABLE, queue: 'gone' })
  call('queue.delete', { queue: 'gone' })
  take({ term })
  const writes = Object.entries({
    enqueue: { channel: queue, jobs: [{ payload: 1 }] },
    'queue.set': { queue: 'new' },
    'queue.take': { queue },
    'queue.finish': { queue, done: [{ n: jobs[0] }] },
    'queue.purge': { queue },
    'queue.delete': { queue },
    'channel.delete': { channel: 'gone' },
    'routes.set': { routes: [{ name: 'x', value: 1 }] },
    'listener.hold': { release: true },
  })
  const events = writes.map(([name, data]) => bench.prepare(name, { ...data, term }))
  hold('a')
  const before = stateBytes(bench.state)
  for (const [name, data] of writes) assert.equal(call(name, { ...data, term }).code, 'lease_lost', name)
  for (const { log, body } of events) assert.equal(bench.apply(log, body), 'lease_lost', `${body.op}`)
  assert.deepEqual(stateBytes(bench.state), before)
})

test("one finish names jobs of several leases of the term, but none of a worker's", () => {
  const { call, take, term, jobs } = withListener()
  assert.deepEqual([take({ term }), take({}), take({ term })].flat(), [0, 1, 2, 3, 4, 5])
  const finish = (...indexes: number[]) =>
    call('queue.finish', { queue, term, done: indexes.map((index) => ({ n: jobs[index] })) })
  assert.deepEqual([finish(0, 2).code, finish(0, 5).status, finish(0).code], ['lease_lost', 'OK', 'lease_lost'])
  assert.match(call('queue.finish', { queue, done: [{ n: jobs[1] }] }).description, /lease: is missing/)
})

test('the jobs of a term are ready in their old places when the next term begins, without a back-off', () => {
  const { call, hold, take, term } = withListener()
  assert.deepEqual([take({ term }), take({})].flat(), [0, 1, 2, 3])
  const { jobs } = call('queue.take', { queue, max: 10, term: hold('a').term })
  assert.deepEqual(
    jobs.map(({ attempt }: { attempt: number }) => attempt),
    [2, 2, 1, 1],
  )
})

test("a renewal extends the term's leases and no others, and without it workers get the jobs", () => {
  const { bench, call, take, term } = withListener()
  call('queue.set', { queue, backoff_ms: 0 })
  assert.deepEqual([take({ term }), take({ max: 4 })].flat(), [0, 1, 2, 3, 4, 5])
  bench.now += 20_000
  call('listener.hold', { term })
  bench.now += 29_999
  assert.deepEqual(take({ max: 10 }), [2, 3, 4, 5])
  bench.now += 1
  assert.deepEqual(take({ max: 10 }), [0, 1])
})

test('a take with upto ends before the first later job', () => {
  const { take, jobs } = withListener()
  assert.deepEqual([take({ max: 10, upto: jobs[2] }), take({ upto: jobs[2] })], [[0, 1, 2], []])
})

test('routes are read in pages, and a state keeps them with the term and its leases', () => {
  const { bench, call, take, term } = withListener()
  const value = { text: 'é'.repeat(10_000) }
  const names = Array.from({ length: 30 }, (_, i) => `route ${i}`)
  for (let at = 0; at < names.length; at += 5)
    call('routes.set', { term, routes: names.slice(at, at + 5).map((name) => ({ name, value })) })
  call('routes.set', { term, routes: [{ name: 'route 0' }, { name: 'route 1', value: 1 }] })
  take({ term })
  const restored = app.create() as State
  restoreState(stateBytes(bench.state), restored)
  assert.equal(JSON.stringify(restored.queues), JSON.stringify(bench.state.queues))
  Object.assign(bench.state, restored)
  const pages = [call('routes', {})]
  while (pages.at(-1).next !== null) pages.push(call('routes', { after: pages.at(-1).next }))
  assert.equal(pages.length, 4)
  assert.deepEqual(
    pages.flatMap(({ routes }) => routes.map((route: { name: string; value: unknown }) => [route.name, route.value])),
    [...names.slice(2).map((name) => [name, value]), ['route 1', 1]],
  )
  assert.equal(call('queue.finish', { queue, term, released: [3] }).status, 'OK')
})

test('routes beyond a limit are refused together, and one that is removed makes room', () => {
  const { bench, call, term } = withListener()
  const set = (...routes: object[]) => call('routes.set', { term, routes }).code
  assert.equal(set({ name: 'a', value: 'x'.repeat(LIMITS.routes.value.bytes) }), 'too_large')
  assert.equal(set(...['a', 'b', 'c', 'd', 'e'].map((name) => ({ name, value: 'x'.repeat(30_000) }))), 'too_large')
  bench.state.routeBytes = LIMITS.routes.bytes - 3
  assert.equal(set({ name: 'a', value: 1 }, { name: 'b', value: 1 }), 'full')
  assert.deepEqual([set({ name: 'a', value: 1 }), set({ name: 'b', value: 1 })], [undefined, 'full'])
  assert.equal(set({ name: 'b', value: 1 }, { name: 'a' }), undefined)
})

test('a deleted channel leaves no name, policy or route in the state', () => {
  const { bench, call, term } = withListener()
  const channel = 'short-lived'
  call('queue.set', { ...DELETABLE, queue: channel, keep_bytes: 1 << 20 })
  call('routes.set', { term, channel, routes: [{ name: 'x', value: { queue: channel } }] })
  assert.match(call('channel.delete', { channel }).description, /has a queue/)
  call('queue.delete', { queue: channel })
  const { log, body } = bench.prepare('queue.set', { queue: channel })
  assert.equal(call('channel.delete', { channel }).status, 'OK')
  assert.equal(bench.apply(log, body), 'unavailable', 'the compaction would delete this queue again')
  bench.cut()
  assert.deepEqual([stateBytes(bench.state).includes(channel), bench.state.routeBytes], [false, 0])
  assert.equal(call('channel.delete', { channel }).code, 'unknown_channel')
})

test("a program deletes no channel that was made otherwise, or to which an operator's policy applies", () => {
  const cases = [
    [{ queue, keep_ms: HOUR }, null],
    [DELETABLE, { channel: queue, ms: HOUR }],
    [DELETABLE, { default: true, ms: HOUR }],
  ] as const
  for (const [settings, policy] of cases) {
    const { call } = createBench()
    call('queue.set', settings)
    if (policy !== null) call('(keep)', policy)
    call('queue.delete', { queue })
    assert.equal(call('channel.delete', { channel: queue }).reason, 'operator_only')
  }
})

test("only a listener deletes a listener's channel, also when no route names it", () => {
  const { bench, call, term } = withListener(12)
  const policy = { keep_ms: 24 * HOUR, keep_bytes: 100_000_000, deletable: true }
  call('queue.set', { queue: 'amqp', ...policy, term })
  call('queue.set', { queue: 'native', ...policy })
  for (const queue of ['amqp', 'native']) call('queue.delete', { queue })
  assert.equal(call('channel.delete', { channel: 'amqp' }).reason, 'operator_only')
  const stored = readFileSync(new URL('../../../../test/vectors/policies-level-12.bin', import.meta.url))
  assert.deepEqual(readStorage(stored).policies, bench.state.storage.policies)
  assert.equal(call('channel.delete', { channel: 'native' }).status, 'OK')
  assert.equal(call('channel.delete', { channel: 'amqp', term }).status, 'OK')
})

test('keep_bytes can be repeated but not changed, and yields to a default that may keep more', () => {
  const { call } = createBench()
  const asked = { queue, keep_ms: 2 * HOUR, keep_bytes: 2 << 20 }
  const keepsWith = (policy: object) => {
    call('(keep)', { default: true, ...policy })
    return call('queue.set', asked).keeps.by
  }
  assert.deepEqual(call('queue.set', asked).keeps, { ms: 2 * HOUR, bytes: 2 << 20, by: 'request' })
  assert.equal(call('queue.set', { ...asked, keep_bytes: 1 << 20 }).code, 'bad_request')
  assert.equal(call('queue.set', { ...asked, deletable: true }).code, 'bad_request')
  assert.match(call('queue.set', { queue: 'other', keep_bytes: 1 << 20 }).description, /^keep_bytes: needs keep_ms/)
  assert.deepEqual([{ ms: HOUR, bytes: 1 << 20 }, { ms: HOUR, bytes: 3 << 20 }, { ms: HOUR }].map(keepsWith), [
    'request',
    'default',
    'default',
  ])
  assert.deepEqual(call('queue.set', asked).keeps, { ms: 2 * HOUR, bytes: 0, by: 'default' }, 'its age still holds')
})

test('a plug-in with the file routes.jsonl or the service channel.delete keeps queues and erasures', () => {
  const plugin = ({ z, writeService }: Kit) => ({
    services: [
      writeService({
        name: 'channel.delete',
        summary: 'Its own.',
        schema: z.object({}),
        ack: 'durable',
        log: 'routes',
        prepare: () => ({ body: {} }),
        success: { status: 'OK' },
      }),
    ],
  })
  const { services, switchedOff } = createApplication(NO_HOST, [{ file: 'own.js', sha256: '', exports: { plugin } }])
  assert.deepEqual(switchedOff, ['listeners are switched off, because a plug-in has the file routes.jsonl'])
  assert.deepEqual([services.get('channel.delete')!.summary, services.has('erasure')], ['Its own.', true])
})
