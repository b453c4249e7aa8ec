/** Q10 and Q121: loaded jobs and the names of finished jobs follow the memory of the smallest server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findDedupe } from '../../../src/services/queues/dedupe-names.ts'
import { usualJobs } from '../../../src/services/queues/memory-limits.ts'
import { followLevel } from '../../../src/services/queues/name-keeping.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { applyLimits, limitsToState } from '../../../src/services/queues/stated-limits.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'
import { createBench } from './harness.ts'

const RANKS = [1, 2, 3]

function setUp(sizes: Partial<Sizes> = {}, level?: number) {
  const { call, state } = createBench({ dedupe: 100, packed: 1200, ...sizes }, level)
  let count = 0
  const add = (queue: string, jobs: number, isClosed = true): string[] => {
    call('queue.set', { queue })
    return Array.from({ length: jobs }, () => {
      const dedupe = `name ${count++}`
      const { status, n } = call('enqueue', { channel: queue, payload: 0, dedupe })
      assert.equal(status, 'OK')
      if (isClosed) call('queue.drop', { queue, jobs: [n] })
      return dedupe
    })
  }
  const known = (queue: string, names: string[]): string[] =>
    names.filter((name) => findDedupe(state.queues, queue, name) > 0)
  const limit = (rank: number, recent: number, closed: number, ranks = RANKS): void =>
    assert.equal(applyLimits(rank, { ...usualJobs(state.queues), recent, closed, ranks }, state), null)
  return { state, add, known, limit }
}

test('a smaller ring forgets nothing until names are added, and then the oldest closed ones of the largest queue', () => {
  const { state, add, known, limit } = setUp({ ready: 3 })
  const [open, quiet, busy] = [add('open', 10, false), add('quiet', 4), add('busy', 86)]
  limit(1, 10, 60)
  assert.deepEqual(known('busy', busy), busy)
  busy.push(...add('busy', 20))
  assert.deepEqual([state.queues.dedupe!.size, state.queues.dedupe!.capacity], [10, 10])
  assert.deepEqual([known('open', open), known('quiet', quiet)], [open, quiet])
  const left = known('busy', busy)
  assert.deepEqual([left, left.length > 10 && left.length <= 20], [busy.slice(-left.length), true])
})

test('a lower budget takes the oldest closed names of the largest queues, and leaves room for a new queue', () => {
  const { state, add, known, limit } = setUp({ dedupe: 1 })
  const [quiet, busy] = [add('quiet', 4), add('busy', 90)]
  limit(1, 1, 60)
  assert.deepEqual([known('quiet', quiet), known('busy', busy)], [quiet, busy.slice(-9)])
  assert.equal(state.queues.naming.granted.others, 12)
  const later = add('later', 5)
  assert.deepEqual(known('later', later), later)
})

test('the smallest server decides, until it has more memory or has left', () => {
  const { state, add, limit } = setUp()
  const sizeOfRing = (): number => add('busy', 120) && state.queues.dedupe!.size
  limit(2, 10, 600)
  limit(3, 30, 600)
  assert.equal(sizeOfRing(), 10)
  assert.equal(limitsToState(state, 1, RANKS), null)
  assert.equal(applyLimits(2, limitsToState(state, 2, RANKS)!, state), null)
  assert.equal(sizeOfRing(), 30)
  assert.equal(limitsToState(state, 3, [1, 2]), null)
  assert.equal(applyLimits(1, limitsToState(state, 1, [1, 2])!, state), null)
  assert.deepEqual([sizeOfRing(), state.queues.sizes.stated], [100, undefined])
})

test('a server states its numbers once, and only from level 19 on', () => {
  const { state, add } = setUp({}, 18)
  add('busy', 1)
  Object.assign(state.queues, { memoryBytes: 7040, memoryShare: 0.1 })
  assert.equal(limitsToState(state, 1, RANKS), null)
  assert.equal(applyLimits(1, { recent: 1, closed: 1, entries: 1, packed: 1, ranks: RANKS }, state), 'bad_request')
  state.level = 19
  const event = limitsToState(state, 1, RANKS)!
  assert.deepEqual(event, { op: 'limits', recent: 10, closed: 20, entries: 14, packed: 1200, ranks: RANKS })
  assert.equal(applyLimits(1, { ...event, recent: 0 }, state), 'bad_request')
  assert.deepEqual([applyLimits(1, event, state), limitsToState(state, 1, RANKS)], [null, null])
})

test('a name without a tag stays in the ring while its job may be in a backlog', () => {
  const { state, add, known, limit } = setUp({ ready: 3 }, 17)
  const open = add('open', 30, false)
  state.level = 19
  limit(1, 10, 60)
  add('busy', 70)
  assert.deepEqual(known('open', open), open)
  add('busy', 60)
  assert.equal(state.queues.dedupe!.size, 10)
})

test('a server that starts from a snapshot keeps the same names as one that runs on', () => {
  const [running, starting] = [setUp(), setUp()]
  const bytesOf = ({ state }: typeof running): Buffer => Buffer.concat(encodeQueues(state.queues))
  for (let round = 1; round <= 60; round++) {
    for (const { add, limit } of [running, starting]) {
      if (round % 3 === 0) limit(1 + (round % 2), 1 + ((round * 37) % 120), 1 + ((round * 53) % 200))
      add(`queue ${round % 4}`, (round * 7) % 23, round % 4 > 0)
    }
    assert.deepEqual(bytesOf(starting), bytesOf(running))
    assert.deepEqual(starting.state.queues.naming.granted, running.state.queues.naming.granted)
    starting.state.queues = readQueues([bytesOf(starting)])
    followLevel(starting.state)
  }
})
