/** A worker's `queue.finish` takes its next jobs (Q122). */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { createFinishTakeBench, createWorkerBench, QUEUE } from './handover-state.ts'

const VECTOR = new URL('../../../../test/vectors/finish-takes-level-19.jsonl', import.meta.url)

const numbersOf = ({ jobs }: Data): number[] => (jobs as { n: number }[]).map(({ n }) => n)

test('the reply is that of a take, and the lease has the position of the finish and the name of the worker', () => {
  const { add, take, finish, lines, queue } = createWorkerBench()
  const [, ...next] = [add(), add(), add()]
  const reply = finish(take(), { max: 5 })
  assert.deepEqual([reply.lease, numbersOf(reply), reply.lease_ms], [lines.length, next, 1000])
  assert.deepEqual([queue.leases.get(reply.lease)?.worker, queue.done], ['ana', 1])
})

test('a reply has `more` while further jobs wait, also for the key of a leased job', () => {
  const { add, take, finish } = createWorkerBench()
  const [, second] = [add({ key: 'a' }), add({ key: 'a' })]
  const first = take()
  const last = finish(first, { max: 1 })
  assert.deepEqual([first.more, numbersOf(last), last.more], [true, [second], undefined])
  assert.deepEqual(finish(last, { max: 1 }), { status: 'OK' })
})

const WITHOUT_MORE = {
  'below the level': () => createWorkerBench({}, LEVELS.lineTakes - 1),
  'under a rate': () => createWorkerBench({ rate: { max: 100, per_ms: 1000 } }),
}
for (const [when, create] of Object.entries(WITHOUT_MORE))
  test(`no reply has \`more\`, and no finish takes jobs, ${when}`, () => {
    const { add, take, finish, lines } = create()
    add()
    add()
    const taken = take()
    assert.deepEqual([taken.more, finish(taken, { max: 1 })], [undefined, { status: 'OK' }])
    assert.doesNotMatch(lines.at(-1)!, /"max"/)
  })

test('a refused finish takes nothing', () => {
  const { add, take, finish, call, queue } = createWorkerBench()
  const [first] = [add(), add()]
  const taken = take()
  call('queue.drop', { queue: QUEUE, jobs: [first] })
  assert.deepEqual([finish(taken, { max: 1 }).code, queue.leased], ['lease_lost', 0])
})

test('a finish whose lease was ended counts, and makes no lease without a name', () => {
  const bench = createWorkerBench({ backoff_ms: 60_000 })
  const { add, take, finish } = bench
  add()
  add()
  add()
  const late = take()
  bench.now += 1000
  take()
  assert.deepEqual([finish(late, { max: 1 }), bench.queue.done], [{ status: 'OK' }, 1])
})

test('a take with `of_finish` makes no event and no refusal, which would use up the id of the finish', () => {
  const { add, call, lines } = createWorkerBench()
  add()
  const { length } = lines
  const replies = [QUEUE, 'missing'].map((queue) => call('queue.take', { queue, of_finish: true }))
  assert.deepEqual([replies.map(numbersOf), lines.length], [[[], []], length])
})

test('the stored lines have not changed', () => {
  const { lines, queue } = createFinishTakeBench()
  assert.equal(lines.join(''), readFileSync(VECTOR, 'utf8'))
  assert.deepEqual([[...queue.leases.keys()], queue.leased, queue.ready.size], [[lines.length], 3, 1])
})
