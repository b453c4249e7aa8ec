/** A listener's single message, and the lease that it may make (Q95). */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { enqueue } from '../../../src/services/queues/enqueue.ts'
import { freesJob } from '../../../src/services/queues/shared-commit.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { stateBytes } from '../../../src/services/snapshot.ts'
import { createHandoverBench, createListenerBench, QUEUE } from './handover-state.ts'

const VECTORS = new URL('../../../../test/vectors/', import.meta.url)

type Bench = ReturnType<typeof createListenerBench>

test('one line stores a message and leases it to the term, which renews, finishes and ends that lease', () => {
  const bench = createListenerBench()
  const { call, hand, finish, queue, term, lines } = bench
  const n = lines.length + 1
  assert.deepEqual(hand(), { status: 'OK', n, lease: n, lease_ms: 1000 })
  assert.equal(lines.length, n)
  const { state, attempt, worker } = call('queue.job', { queue: QUEUE, n })
  assert.deepEqual([state, attempt, worker], ['leased', 1, 'listener'])
  bench.now += 900
  call('listener.hold', { term })
  assert.equal(queue.leases.get(n)!.until, bench.now + 1000)
  const second = hand().lease
  assert.equal(finish({ done: [{ n }], newest_lease: second }).status, 'OK')
  call('listener.hold', { term, release: true })
  assert.deepEqual(call('queue.take', { queue: QUEUE, max: 5 }).jobs, [{ n: second, attempt: 2 }])
})

test('a repeated request gets the lease for as long as that has the job, also from a snapshot', () => {
  const { hand, finish, request, state } = createListenerBench()
  const first = hand()
  state.queues = readQueues([Buffer.concat(encodeQueues(state.queues))])
  assert.deepEqual(enqueue.successAt!(first.n, request, state), first)
  finish({ released: [first.n] })
  assert.deepEqual(enqueue.successAt!(first.n, request, state), { status: 'OK', n: first.n })
})

/** Each returns the further fields of a message that must then wait. */
const OBSTACLES: Record<string, (bench: Bench) => Data | undefined> = {
  'no holder': () => ({ holder: null, made: null, known: null }),
  'an earlier queue': ({ queue }) => ({ made: queue.since - 1 }),
  'its own delay': () => ({ delay_ms: 1 }),
  'a pause': ({ call }) => void call('queue.set', { queue: QUEUE, paused: true }),
  'a ready job': ({ add }) => void add(),
  'a ready job of a lower priority': ({ add }) => (add() ? { priority: 1 } : {}),
  'the concurrency': ({ call, hand }) => void [call('queue.set', { queue: QUEUE, concurrency: 1 }), hand()],
  'the rate': ({ call, hand }) => void [call('queue.set', { queue: QUEUE, rate: { max: 1, per_ms: 1000 } }), hand()],
  'a serial order': ({ call, hand }) => void [call('queue.set', { queue: QUEUE, serial: true }), hand()],
  'a delayed job that is due'(bench) {
    bench.add({ delay_ms: 10 })
    bench.now += 10
  },
  "a worker's lease that has run out"(bench) {
    bench.add()
    bench.call('queue.take', { queue: QUEUE })
    bench.now += 1000
  },
  'a held key that is due'(bench) {
    const [n] = [bench.add({ key: 'k' }), bench.add({ key: 'k' })]
    const { lease } = bench.call('queue.take', { queue: QUEUE })
    bench.call('queue.finish', { queue: QUEUE, lease, postponed: [{ n, delay_ms: 10, whole_key: true }] })
    bench.call('queue.drop', { queue: QUEUE, jobs: [n] })
    bench.now += 10
  },
  'a backlog in the files'({ add, call }) {
    for (let count = 0; count < 9; count++) add()
    call('queue.take', { queue: QUEUE, max: 9 })
    return { priority: 1 }
  },
  'a stray lease'({ add, call, term }) {
    add()
    call('queue.take', { queue: QUEUE, term, turn: 1, known: 0 })
  },
}

for (const [name, obstruct] of Object.entries(OBSTACLES))
  test(`a message is stored and not leased with ${name}`, () => {
    const bench = createListenerBench({}, { ready: 2, load: 2, tail: 2 })
    const more = obstruct(bench)
    const { leased } = bench.queue
    assert.deepEqual(bench.hand(more), { status: 'OK', n: bench.lines.length })
    assert.equal(bench.queue.leased, leased)
  })

test("delayed and dead jobs, received leases and the term's overdue ones are not in the way", () => {
  const bench = createListenerBench()
  const { add, call, hand, finish, term } = bench
  add({ delay_ms: 60_000 })
  finish({ failed: [{ n: hand().n, error: 'no', final: true }] })
  add()
  const { lease: known } = call('queue.take', { queue: QUEUE, term, turn: 1, known: 0 })
  bench.now += 5000
  assert.equal(hand({ known }).lease, bench.lines.length)
  assert.equal(bench.queue.leased, 2)
})

test('only the queue that the message means leases it, and no take is sent along for that one', () => {
  const bench = createListenerBench()
  const { call, hand, prepare, request, queue, state, now } = bench
  call('queue.set', { queue: 'audit', channel: QUEUE, from: 'last' })
  const audit = state.queues.byName.get('audit')!
  const frees = [queue, audit].map((one) => freesJob(state, prepare('enqueue', request), one, now))
  assert.deepEqual(frees, [false, true])
  hand()
  assert.deepEqual([queue.leased, audit.leased, audit.ready.size], [1, 0, 1])
})

test('a message that is ordered too late stores nothing, even after the last queue has gone', () => {
  const deleteQueue = ({ call }: Bench) => call('queue.delete', { queue: QUEUE })
  const cases: [string, (bench: Bench) => unknown][] = [
    ['lease_lost', ({ call }) => call('listener.hold', { name: 'listener' })],
    ['full', ({ call, add }) => [add(), call('queue.set', { queue: QUEUE, limit: 1 })]],
    ['not_found', deleteQueue],
    ['not_found', (bench) => [deleteQueue(bench), bench.call('publish', { channel: QUEUE, payload: 0 })]],
    ['not_found', (bench) => [deleteQueue(bench), bench.call('channel.delete', { channel: QUEUE })]],
  ]
  for (const [code, overtake] of cases) {
    const bench = createListenerBench({ keep_ms: 3_600_000, deletable: true, term: 1 })
    const { log, body } = bench.prepare('enqueue', bench.request)
    overtake(bench)
    const before = stateBytes(bench.state)
    assert.equal(bench.apply(log, body), code)
    assert.deepEqual(stateBytes(bench.state), before)
  }
})

test('only a listener of the current term can write these fields, and subscribers do not get them', () => {
  const { call, hand, prepare, request, lines, term } = createListenerBench()
  assert.equal(hand({ term: term + 1 }).code, 'lease_lost')
  assert.match(hand({ term: null }).description, /^holder: needs term, and a single job/)
  assert.match(hand({ payload: null, jobs: [{ payload: 1 }] }).description, /^holder: needs term, and a single job/)
  assert.match(hand({ known: null }).description, /^holder: needs made and known/)
  assert.match(hand({ holder: null }).description, /^made: needs holder/)
  for (const field of ['user', 'key', 'dedupe']) assert.match(hand({ [field]: 'x' }).description, /it needs jobs$/)
  call('publish', request)
  assert.doesNotMatch(lines.at(-1)!, /term|holder/)
  const { body } = prepare('enqueue', { ...request, lineup: 'fair' })
  const native = prepare('enqueue', { channel: QUEUE, payload: request.payload })
  assert.deepEqual(enqueue.publication!.map(body), enqueue.publication!.map(native.body))
})

test('the lines and the state are those of the fixtures', () => {
  const { lines, state, queue } = createHandoverBench()
  assert.equal(lines.join(''), readFileSync(new URL('handovers-level-18.jsonl', VECTORS), 'utf8'))
  const stored = readFileSync(new URL('handovers-level-18.bin', VECTORS))
  assert.deepEqual(Buffer.concat(encodeQueues(state.queues)), stored)
  assert.deepEqual([...readQueues([stored]).byName.get(QUEUE)!.leases.keys()], [...queue.leases.keys()])
  assert.deepEqual([queue.leases.size, queue.ready.size, queue.timers.size], [4, 1, 1])
})
