/** Q53, Q54: what the retry of a step does to its ancestors. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { noteRevival } from '../../../src/services/queues/steps/first-retry.ts'
import { deadStepsIn } from '../../../src/services/queues/steps/revival.ts'
import { LeasedSpans } from '../../../src/services/queues/steps/search.ts'
import type { QueueState } from '../../../src/services/queues/types.ts'
import { createBench } from './harness.ts'
import { createRevivalBench, deathOf, type Running } from './revival-state.ts'
import { applyFixture, readFixture } from './stored.ts'

const dead = ({ queues }: QueueState): number[] =>
  ['top', 'middle', 'leaves'].map((name) => queues.byName.get(name)!.dead)

test('the errors of both libraries name their dead steps, but a stack does not', () => {
  const python = `job_dead: step 'a': job 7 of queue 'my cards' is dead: no`
  assert.deepEqual(deadStepsIn(python), [7])
  assert.deepEqual(deadStepsIn('job 5 of queue "a" was dropped; 2 of 2: job 6 of queue "a" is dead: no'), [6])
  assert.equal(deadStepsIn(`other\n--- stack ---\n${python}`), undefined)
})

test('a retry revives the ancestors but no sibling, and each death is reported', () => {
  const { state, call, first, second, killParents, kill, take, retry } = createRevivalBench()
  call('channel', { channel: 'reports' })
  call('queue.set', { queue: 'middle', dead_to: 'reports' })
  killParents()
  retry(first)
  assert.deepEqual(dead(state), [0, 0, 1])
  kill(take('middle'), deathOf(second))
  retry(first)
  assert.deepEqual(dead(state), [0, 1, 1])
  retry(second)
  assert.deepEqual(dead(state), [0, 0, 0])
  assert.equal(state.queues.byName.get('middle')!.deaths!.unreported.length, 2)
})

test('the retry of a job in the middle reaches both its steps and its parent', () => {
  const { state, middle, killParents, retry } = createRevivalBench()
  killParents()
  retry(middle)
  assert.deepEqual(dead(state), [0, 0, 0])
})

test('a parent that has since died of something else stays dead', () => {
  const { state, first, killParents, kill, take, retry } = createRevivalBench()
  killParents()
  retry(first)
  kill(take('leaves'), 'no')
  kill(take('middle'), 'the fallback has failed')
  retry(first)
  assert.deepEqual(dead(state), [0, 1, 1])
})

test('a dropped parent stays dropped, and its own parent dead', () => {
  const { state, call, first, middle, killParents, retry } = createRevivalBench()
  killParents()
  call('queue.drop', { queue: 'middle', jobs: [middle.n] })
  state.queues = readQueues([Buffer.concat(encodeQueues(state.queues))])
  retry(first)
  assert.deepEqual([dead(state), state.queues.byName.get('middle')!.jobs.size], [[1, 0, 0], 0])
})

test("a retry in another queue of the step's channel revives nothing", () => {
  const { state, call, first, killParents } = createRevivalBench()
  killParents()
  assert.equal(call('queue.retry', { queue: 'audit', jobs: [first.n] }).status, 'OK')
  assert.deepEqual(dead(state), [1, 1, 2])
})

for (const isDone of [false, true])
  test(`a retry that overtakes the parent's failure revives it once, with the step ${isDone ? 'done' : 'running'}`, () => {
    const { state, call, first, killParents, kill, take, retry } = createRevivalBench()
    retry(first)
    const { queue, lease, n } = take('leaves')
    if (isDone) call('queue.finish', { queue, lease, done: [{ n }] })
    killParents()
    assert.deepEqual(dead(state), [0, 0, 1])
    kill(take('middle'), deathOf(first))
    assert.deepEqual(dead(state), [0, 1, 1])
  })

test('the search for steps covers the running attempt of a revived parent', () => {
  const spans = new LeasedSpans(1)
  spans.add({ n: 5, op: 'finish', lease: 2, failed: [{ n: 1, attempt: 1 }] })
  assert.deepEqual(spans.all(1, 8, 12).at(-1), [5, 12])
})

test('the stored lines of level 17 give the stored state, in which a retry revives the ancestors', () => {
  const { state, first, second, killParents, retry } = createRevivalBench()
  killParents(`${deathOf(first)}; ${deathOf(second)}`)
  const replay = applyFixture(createBench({}, 17), 'revivals-level-17.jsonl')
  const stored = readFixture('revivals-level-17.bin')
  state.queues = readQueues([stored])
  for (const { queues } of [replay.state, state]) assert.deepEqual(Buffer.concat(encodeQueues(queues)), stored)
  retry(second)
  assert.deepEqual(dead(state), [0, 0, 1])
})

/** `middle` and `top` have died of `first`, whose retry has revived both. */
function withRevivedParents(level = 18) {
  const bench = createRevivalBench(level)
  const { call, first, second } = bench
  const finish = ({ queue, lease, n }: Running) => call('queue.finish', { queue, lease, done: [{ n }] }).status
  const retry = ({ queue, n }: Running, more = {}) => call('queue.retry', { queue, jobs: [n], ...more }).code ?? 'OK'
  retry(second)
  finish(bench.take('leaves'))
  bench.killParents()
  retry(first)
  return { ...bench, finish, retry }
}

test('from level 18 on, the first retry of a revived parent that is done is answered OK, and runs nothing', () => {
  for (const level of [17, 18]) {
    const { state, take, finish, retry, middle, top } = withRevivedParents(level)
    for (const queue of ['leaves', 'middle', 'top']) finish(take(queue))
    state.queues = readQueues([Buffer.concat(encodeQueues(state.queues))])
    const first = level < 18 ? 'not_found' : 'OK'
    assert.equal(retry(top, { dead_since: Number.MAX_SAFE_INTEGER }), 'not_found')
    assert.deepEqual([retry(top), retry(middle), retry(top)], [first, first, 'not_found'])
    for (const queue of ['middle', 'top']) assert.equal(state.queues.byName.get(queue)!.jobs.size, 0)
  }
})

test('the first retry of a revived parent that runs leaves it its lease, and the second takes that', () => {
  for (const retries of [1, 2]) {
    const { take, finish, retry } = withRevivedParents()
    const running = take('middle')
    for (let i = 0; i < retries; i++) assert.equal(retry(running), 'OK')
    assert.equal(finish(running) === 'OK', retries === 1)
  }
})

test('that retry is OK too if the parent is done just before it is ordered', () => {
  const { prepare, apply, take, finish, middle, state } = withRevivedParents()
  const { log, body } = prepare('queue.retry', { queue: 'middle', jobs: [middle.n] })
  finish(take('middle'))
  assert.deepEqual([apply(log, body), state.queues.byName.get('middle')!.jobs.size], [null, 0])
})

test('that retry starts the parent anew if it has died again, or may have seen another dead step', () => {
  const again = withRevivedParents()
  again.kill(again.take('middle'), 'its own fault')
  again.retry(again.middle)
  assert.deepEqual(dead(again.state), [0, 0, 0])

  const { state, call, killParents, retry, take, first } = createRevivalBench(18)
  killParents()
  retry(first)
  const { queue, lease, n } = take('middle')
  retry({ queue, lease, n })
  assert.deepEqual([dead(state), call('queue.finish', { queue, lease, done: [{ n }] }).code], [[0, 0, 0], 'lease_lost'])
})

test('a revived parent is forgotten when it is dropped, or its queue is made again', () => {
  const { call, take, finish, retry, middle, top } = withRevivedParents()
  finish(take('middle'))
  call('queue.drop', { queue: 'top', jobs: [top.n] })
  call('queue.delete', { queue: 'middle' })
  call('queue.set', { queue: 'middle', from: 'last' })
  assert.deepEqual([retry(top), retry(middle)], ['not_found', 'not_found'])
})

test('the cluster remembers the last 20,000 revived parents', () => {
  const { state, take, finish, retry, middle } = withRevivedParents()
  finish(take('middle'))
  const queue = state.queues.byName.get('top')!
  for (let n = 1e6; n < 1e6 + 20_000; n++) noteRevival(state.queues, queue, n)
  assert.deepEqual([state.queues.workflows.revived.size, retry(middle)], [20_000, 'not_found'])
})
