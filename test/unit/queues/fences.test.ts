/** The conditions of a listener's requests, Q22 to Q26. A *late* event is made before a change, and applied after it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { encodeExactly } from '../../../src/protocol/msgpack/codec.ts'
import { withinFrame } from '../../../src/server/queues/completion.ts'
import type { State } from '../../../src/services/index.ts'
import type { OpenJob } from '../../../src/services/queues/view.ts'
import { createWaking } from '../../../src/services/queues/waking.ts'
import { restoreState, stateBytes } from '../../../src/services/snapshot.ts'
import { app, createBench } from './harness.ts'

const queue = 'q'
const LEASE_MS = 1000

/** A queue with four jobs, and an active listener. With `restores`, a snapshot replaces the state after each step. */
function withListener(restores = false, level = 11) {
  const bench = createBench({}, level)
  const step = <Result>(result: Result): Result => {
    if (!restores) return result
    const restored = app.create() as State
    restoreState(stateBytes(bench.state), restored)
    Object.assign(restored.queues.uptime, bench.state.queues.uptime)
    Object.assign(bench.state, restored)
    return result
  }
  const call = (name: string, data: Data) => step(bench.call(name, data))
  call('queue.set', { queue, lease_ms: LEASE_MS, backoff_ms: 0 })
  const add = (more = {}): number => call('enqueue', { channel: queue, payload: 1, ...more }).n
  const jobs = [add(), add(), add(), add()]
  const newTerm = (): number => call('listener.hold', { name: 'a' }).term
  const term = newTerm()
  const view = () => call('queues', { queue, listener: true }).queues[0]
  const write = (name: string, data: Data) => call(name, { ...(name.startsWith('queue.') && { queue }), term, ...data })
  /** @returns the index and the attempt of each job, as in `0:1 1:1` */
  const take = (data: Data): string =>
    write('queue.take', data)
      .jobs.map(({ n, attempt }: OpenJob) => `${jobs.indexOf(n)}:${attempt}`)
      .join(' ')
  const late = (name: string, data: Data) => {
    const { log, body } = bench.prepare(name, { queue, term, ...data })
    return () => step(bench.apply(log, body))
  }
  return { bench, call, add, jobs, newTerm, term, view, write, take, late, made: view().n as number }
}

function fenced(name: string, run: (given: ReturnType<typeof withListener>) => void): void {
  test(name, () => run(withListener()))
  test(`${name}, through snapshots`, () => run(withListener(true)))
}

test('a server that is behind the newest lease of a finish does not accept it for an earlier attempt', () => {
  const [current, behind] = [withListener(), withListener()]
  const [n] = current.jobs
  for (const { take } of [current, behind]) assert.equal(take({}), '0:1')
  current.write('queue.finish', { failed: [{ n, error: 'requeued', delay_ms: 0 }] })
  const finish = { newest_lease: current.write('queue.take', {}).lease, done: [{ n }] }
  assert.equal(behind.write('queue.finish', finish).code, 'lease_lost')
  const { body } = current.bench.prepare('queue.finish', { queue, term: current.term, ...finish })
  assert.equal((body.done as Data[])[0]!.attempt, 2)
  assert.equal(body.newest_lease, undefined)
})

fenced('Q22: a write with made leaves a later queue alone', ({ bench, call, add, jobs, write, take, late, made }) => {
  assert.equal(take({ made }), '0:1')
  const writes = Object.entries({
    'queue.take': { made },
    'queue.finish': { made, done: [{ n: jobs[0] }] },
    'queue.purge': { made },
    'queue.delete': { made },
  })
  const events = writes.map(([name, data]) => late(name, data))
  assert.equal(write('queue.delete', { made }).status, 'OK')
  call('queue.set', { queue })
  add()
  const before = stateBytes(bench.state)
  for (const [name, data] of writes) assert.equal(write(name, data).reason, 'unknown_queue', name)
  for (const apply of events) assert.equal(apply(), 'not_found')
  assert.deepEqual(stateBytes(bench.state), before)
})

fenced('Q23: only a higher turn counts, until the term ends', ({ take, late, view, newTerm }) => {
  const events = [1, 2].map((turn) => late('queue.take', { turn, known: 0, max: 4 }))
  assert.equal(take({ turn: 2, known: 0 }), '0:1')
  const { lease } = view()
  for (const apply of events) apply()
  assert.deepEqual([take({ turn: 1 }), take({ turn: 2 }), view().lease, view().ready], ['', '', lease, 3])
  assert.equal(take({ term: newTerm(), turn: 1, known: 0 }), '0:2')
})

fenced('Q23: a take returns the jobs of a stray lease, without using an attempt', ({ take, view }) => {
  take({ turn: 1, known: 0 })
  const known = view().lease
  assert.equal(take({ turn: 2, known, max: 4 }), '1:1 2:1 3:1')
  assert.equal(take({ turn: 3, known, max: 2 }), '1:1 2:1')
  assert.equal(take({ turn: 4, known: view().lease, max: 4 }), '3:1')
})

fenced("Q24: a take with a turn ends a worker's overdue lease, but not the term's", ({ bench, take, view }) => {
  assert.deepEqual([take({ turn: 1 }), take({ term: null })], ['0:1', '1:1'])
  bench.now += 10 * LEASE_MS
  assert.equal(take({ turn: 2, known: view().lease, max: 4 }), '1:2 2:1 3:1')
})

fenced("Q24: a purge with made leaves the term's overdue lease", ({ bench, jobs, take, write, made }) => {
  take({ turn: 1 })
  bench.now += 10 * LEASE_MS
  write('queue.purge', { made })
  assert.deepEqual([take({ turn: 2 }), write('queue.finish', { done: [{ n: jobs[0] }] }).status], ['', 'OK'])
})

fenced('Q24: timeout_ms still ends a lease of the term', ({ bench, call, take }) => {
  call('queue.set', { queue, timeout_ms: 5000 })
  take({ turn: 1 })
  bench.now += 4999
  assert.equal(take({ turn: 2 }), '1:1')
  bench.now += 1
  assert.equal(take({ turn: 3 }), '0:2')
})

fenced('Q25: if_empty sees a job that came after the request', ({ add, take, late, write }) => {
  take({ max: 4 })
  const remove = late('queue.delete', { if_empty: true })
  add({ delay_ms: 500 })
  assert.equal(remove(), 'already_exists')
  write('queue.purge', {})
  assert.equal(remove(), null, 'leased jobs do not count')
})

fenced('Q25: a stray lease keeps the queue', ({ take, write, view }) => {
  take({ turn: 1, max: 4 })
  assert.equal(write('queue.delete', { if_empty: true, known: 0 }).code, 'already_exists')
  assert.equal(write('queue.delete', { if_empty: true, known: view().lease }).status, 'OK')
})

fenced("Q25: if_unused sees a worker's lease while it runs", ({ bench, take, late, write }) => {
  const remove = late('queue.delete', { if_unused: true })
  take({ term: null })
  assert.equal(remove(), 'already_exists')
  bench.now += LEASE_MS
  assert.equal(write('queue.delete', { if_unused: true }).status, 'OK')
})

fenced('Q25: a worker that only waits uses a watched queue', ({ bench, take, write, view, made }) => {
  assert.equal(view().used, null)
  write('listener.hold', { watch: made })
  take({ max: 4 })
  assert.equal(view().used, false)
  const events = bench.lines.length
  assert.deepEqual([take({ term: null }), take({ term: null }), bench.lines.length], ['', '', events + 1])
  assert.deepEqual([view().used, write('queue.delete', { if_unused: true }).code], [true, 'already_exists'])
  write('listener.hold', { watch: made })
  assert.equal(write('queue.delete', { if_unused: true }).status, 'OK')
})

fenced('Q25: so does a busy worker before a job that must run alone', ({ call, take, view, newTerm, made }) => {
  call('queue.set', { queue, attempts: 2 })
  take({})
  call('listener.hold', { term: newTerm(), watch: made })
  assert.deepEqual([take({ term: null, busy: true }), view().used], ['', true])
})

test('Q25: a watch wakes the takes that another server has parked', () => {
  const { bench, write, made } = withListener()
  write('queue.purge', {})
  const waking = createWaking(2)
  const { key } = waking.parkTake(bench.state.queues.byName.get(queue)!, 30_000, bench.now)
  const woken = () => Object.keys(waking.wakes(bench.state.queues, bench.now) ?? {})
  assert.deepEqual(woken(), [])
  write('listener.hold', { watch: made })
  assert.deepEqual([woken(), woken()], [[key], []])
})

fenced('Q26: a closing channel without a queue takes no message', ({ bench, call, write, take, jobs, newTerm }) => {
  const channel = 'left-behind'
  call('login', { user: 'ana' })
  call('queue.set', { queue: channel })
  const publish = () => call('publish', { user: 'ana', channel, message: 'x' }).code
  write('listener.hold', { closing: [channel] })
  assert.deepEqual([bench.state.barrier, bench.lines.at(-1)!.includes(channel)], [bench.lines.length, false])
  assert.equal(publish(), undefined)
  call('queue.delete', { queue: channel })
  write('listener.hold', {})
  take({})
  assert.equal(publish(), 'unavailable')
  assert.equal(write('queue.finish', { held: [jobs[0]], send: [{ channel, payload: 1 }] }).code, 'unavailable')
  write('listener.hold', { closing: [] })
  assert.equal(publish(), undefined)
  write('listener.hold', { closing: [channel] })
  newTerm()
  assert.equal(publish(), undefined)
})

fenced('a finish with held sends its follow-ups only while the job is leased', ({ jobs, take, write, late, view }) => {
  const request = { held: [jobs[0]], send: [{ channel: queue, payload: 1 }] }
  take({})
  const finish = late('queue.finish', request)
  assert.deepEqual([write('queue.finish', request).status, view().leased, view().ready], ['OK', 1, 4])
  assert.match(write('queue.finish', { ...request, released: [jobs[0]] }).description, /only once/)
  write('queue.finish', { released: [jobs[0]] })
  assert.deepEqual([write('queue.finish', request).code, finish()], ['lease_lost', 'lease_lost'])
})

fenced("a term's end costs the jobs of a peek no attempt, unless they were held", ({ jobs, take, write, newTerm }) => {
  take({ turn: 1 })
  take({ turn: 2, peek: true, max: 2 })
  write('queue.finish', { held: [jobs[2]] })
  assert.equal(take({ term: newTerm(), max: 4 }), '0:2 1:1 2:2 3:1')
})

fenced('neither do those of earlier peeks', ({ take, newTerm }) => {
  for (const [turn, peek] of [true, false, true, false].entries()) take({ turn: turn + 1, peek })
  assert.equal(take({ term: newTerm(), max: 4 }), '0:1 1:2 2:1 3:2')
})

fenced('leave counts the jobs that wait at its own position', ({ add, take, late, view }) => {
  add({ delay_ms: 500 })
  const again = late('queue.take', { max: 9, leave: 2 })
  assert.deepEqual([take({ max: 9, leave: 4 }), take({ max: 9, leave: 2 })], ['', '0:1 1:1'])
  again()
  assert.equal(view().ready, 2)
})

fenced('tried takes the jobs with more attempts from behind the others', ({ add, jobs, take, write, newTerm }) => {
  take({ max: 3 })
  write('queue.finish', { failed: [{ n: jobs[2], error: 'requeued', delay_ms: 0 }] })
  assert.equal(take({}), '2:2')
  const term = newTerm()
  add({ priority: 9 })
  assert.deepEqual([take({ term, max: 9, tried: 2 }), take({ term, max: 9, tried: 1 })], ['', '2:3'])
  assert.equal(take({ term, max: 9, tried: 0 }), '0:2 1:2')
})

fenced('head lists the job that is handed out next', ({ bench, call, add, jobs, take }) => {
  const head = () => call('queue.jobs', { queue, head: true }).jobs.map(({ n }: OpenJob) => n)
  assert.deepEqual(head(), [jobs[0]])
  const [urgent, delayed] = [add({ priority: 1 }), add({ delay_ms: 500 })]
  assert.deepEqual(head(), [urgent])
  take({ max: 9 })
  assert.deepEqual(call('queue.jobs', { queue, head: true }), { jobs: [], next: null })
  bench.now += 500
  assert.deepEqual(head(), [delayed])
})

test('head says when the next job is only in the files', () => {
  const { call } = createBench({ ready: 2, tail: 1 })
  call('queue.set', { queue })
  for (let payload = 0; payload < 9; payload++) call('enqueue', { channel: queue, payload })
  call('queue.take', { queue, max: 9 })
  assert.deepEqual(call('queue.jobs', { queue, head: true }), { jobs: [], next: 0 })
})

fenced("a listener's view counts a worker's overdue jobs, and not the term's", ({ bench, call, jobs, take, view }) => {
  take({ turn: 1, max: 3 })
  take({ term: null })
  const [lease, changed] = [bench.lines.length - 1, bench.lines.length]
  const plain = call('queues', {}).queues[0]
  assert.equal('ready' in plain, false)
  assert.deepEqual(view(), { ...plain, ready: 0, head: 0, changed, lease, used: null })
  bench.now += LEASE_MS
  assert.deepEqual([view().ready, view().head], [1, jobs[3]])
})

test('each condition needs a term', () => {
  const { write, jobs } = withListener()
  for (const [name, fields, more] of [
    ['queue.take', { made: 1, turn: 1, known: 0, leave: 0, tried: 0, peek: true }, {}],
    ['queue.finish', { made: 1, held: [jobs[0]] }, { lease: 1, released: [jobs[1]] }],
    ['queue.purge', { made: 1 }, {}],
    ['queue.delete', { made: 1, known: 0, if_empty: true, if_unused: true }, {}],
    ['listener.hold', { watch: 1, closing: [] }, {}],
  ] as const)
    for (const [field, value] of Object.entries(fields)) {
      const data = { ...more, [field]: value }
      assert.equal(write(name, { ...data, term: null }).code, 'bad_request', `${name} ${field}`)
    }
})

test('a larger meta needs a term, and fits beside the largest payload', () => {
  const [small, large] = [LIMITS.meta.bytes, LIMITS.listenerMeta.bytes]
  for (const [hasTerm, bytes, code] of [
    [true, large, undefined],
    [true, large + 1, 'too_large'],
    [false, small + 1, 'too_large'],
  ] as const) {
    const given = withListener(true)
    const { call, jobs } = given
    const term = hasTerm ? given.term : null
    const job = { meta: { a: 'x'.repeat(bytes - '{"a":""}'.length) }, payload: 'x'.repeat(LIMITS.payloadBytes - 2) }
    const { lease } = call('queue.take', { queue, term })
    const replies = [
      call('enqueue', { channel: queue, term, jobs: [job] }),
      call('queue.finish', { queue, term, lease, done: [{ n: jobs[0] }], send: [{ channel: queue, ...job }] }),
    ]
    for (const reply of replies) assert.equal(reply.code, code, `${bytes} bytes`)
  }
})

test('a page of queue.jobs ends before its meta outgrows a frame', () => {
  const pageOf = (meta: Data) => ({
    jobs: Array.from({ length: 25 }, (_, index) => ({ n: 10 * (index + 1), meta }) as OpenJob),
    next: null,
  })
  const usual = pageOf({ a: 'x'.repeat(LIMITS.meta.bytes) })
  assert.deepEqual(withinFrame(usual), usual)
  // A fraction has more bytes in MessagePack than in JSON.
  for (const a of ['x'.repeat(250_000), Array(14_000).fill(0.1), Array(63_000).fill(0.1)]) {
    const page = withinFrame(pageOf({ a }))
    assert.equal(page.next, page.jobs.at(-1)!.n)
    assert.ok(encodeExactly(page).length < LIMITS.frameBytes)
  }
})
