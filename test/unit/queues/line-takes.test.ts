/** The last line of an `enqueue` or a `queue.finish` takes jobs (Q122). */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { createLineTakeBench, createListenerBench, QUEUE } from './handover-state.ts'

const VECTOR = new URL('../../../../test/vectors/line-takes-level-19.jsonl', import.meta.url)

function createBench(settings: Data = {}, level: number = LEVELS.lineTakes) {
  const bench = createListenerBench(settings, {}, level)
  let turn = 0
  const fields = (more: Data): Data => ({
    holder: 'listener',
    made: bench.queue.since,
    known: 0,
    turn: ++turn,
    max: 5,
    ...more,
  })
  return Object.assign(bench, {
    addAndTake: (more: Data = {}) => bench.hand(fields(more)),
    finishAndTake: (more: Data) => bench.finish(fields(more)),
    leased: () => [...bench.queue.leases.values()].flatMap(({ jobs }) => jobs.map(({ n }) => n)),
  })
}

test('a message takes the oldest jobs up to its max, and the lease has its position', () => {
  const { add, addAndTake } = createBench()
  const earlier = [add(), add()]
  const { n, taken } = addAndTake({ max: 2 })
  assert.deepEqual([taken.lease, taken.jobs], [n, earlier.map((job) => ({ n: job, attempt: 1 }))])
})

test('the take of a finish gets the job that the finish has freed', () => {
  const { add, addAndTake, finishAndTake, lines } = createBench({ concurrency: 1 })
  const { n, taken } = addAndTake()
  const next = add()
  const reply = finishAndTake({ done: [{ n }], known: taken.lease })
  assert.deepEqual([reply.taken.lease, reply.taken.jobs], [lines.length, [{ n: next, attempt: 1 }]])
})

test('a line ends a lease that its listener has not received, and that costs the jobs no attempt', () => {
  const { addAndTake } = createBench()
  const stray = addAndTake().n
  const { n, taken } = addAndTake()
  assert.deepEqual(
    taken.jobs,
    [stray, n].map((job) => ({ n: job, attempt: 1 })),
  )
})

test('a line whose take was overtaken stores its message, and takes nothing', () => {
  const { addAndTake, leased } = createBench()
  const first = addAndTake({ turn: 7 }).n
  assert.deepEqual(addAndTake({ turn: 6 }), { status: 'OK', n: first + 1 })
  assert.deepEqual(leased(), [first])
})

test('a finish that is refused in the order takes nothing', () => {
  const { add, addAndTake, prepare, apply, finish, term, queue, leased } = createBench()
  const { n } = addAndTake()
  add()
  const take = { holder: 'listener', made: queue.since, known: n, turn: 9, max: 1 }
  const late = prepare('queue.finish', { queue: QUEUE, term, done: [{ n }], ...take })
  finish({ done: [{ n }] })
  assert.deepEqual([apply(late.log, late.body), leased()], ['lease_lost', []])
})

test('the last line of a list stores its job but takes nothing if the term has ended since the first event', () => {
  const { call, apply, term, queue, now, leased } = createBench()
  call('listener.hold', { term, release: true })
  const take = { term, holder: 'listener', made: queue.since, known: 0, turn: 1, max: 1, now }
  assert.equal(apply('publications', { channel: QUEUE, with: 'list', index: 0, ...take, payload: 1 }), null)
  assert.deepEqual([queue.ready.size, leased()], [1, []])
})

const LEFT_OUT: Record<string, () => ReturnType<typeof createBench>> = {
  'below its level': () => createBench({}, LEVELS.lineTakes - 1),
  'under a rate': () => createBench({ rate: { max: 5, per_ms: 1000 } }),
  "if a worker's lease has run out"() {
    const bench = createBench()
    bench.add()
    bench.call('queue.take', { queue: QUEUE })
    bench.now += 1000
    return bench
  },
}
for (const [when, create] of Object.entries(LEFT_OUT))
  test(`the take is left out of the line ${when}`, () => {
    const { addAndTake, lines } = create()
    assert.deepEqual(addAndTake(), { status: 'OK', n: lines.length })
    assert.doesNotMatch(lines.at(-1)!, /"max"|"holder"/)
  })

test('the fields of a take need each other, and a term', () => {
  const { addAndTake, finishAndTake, call } = createBench()
  const done = [{ n: addAndTake().n }]
  const replies = [
    addAndTake({ turn: null }),
    addAndTake({ holder: null }),
    addAndTake({ term: null }),
    addAndTake({ payload: undefined, jobs: [{ payload: 1 }], max: null }),
    finishAndTake({ done, max: null }),
    finishAndTake({ done, ahead: 1 }),
    finishAndTake({ done, holder: null, known: null, turn: null }),
    call('queue.finish', { queue: QUEUE, lease: done[0]!.n, done, ahead: 1 }),
  ]
  assert.deepEqual(new Set(replies.map(({ code }) => code)), new Set(['bad_request']))
})

test('the stored lines have not changed', () => {
  const { lines, queue } = createLineTakeBench()
  assert.equal(lines.join(''), readFileSync(VECTOR, 'utf8'))
  assert.deepEqual([[...queue.leases.keys()], queue.ready.size], [[lines.length], 2])
})
