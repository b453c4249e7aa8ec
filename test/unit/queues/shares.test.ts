/** Q58: a limit refuses only the queue or key that has reached it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stateBytesOf } from '../../../src/platform/base/budgets.ts'
import { fillingCaps } from '../../../src/protocol/caps.ts'
import {
  createMemoryFitter,
  createRingFitter,
  createRingRelease,
  RING_IDLE_MS,
} from '../../../src/server/queues/memory.ts'
import { STATE_CAPS } from '../../../src/services/caps.ts'
import { maxDelayed, maxIdle } from '../../../src/services/queues/admission.ts'
import { countJobBytes, fitNames, maxJobBytes, maxNameBytes } from '../../../src/services/queues/job-bytes.ts'
import { SIZES } from '../../../src/services/queues/snapshot.ts'
import { applyLimits, limitsToState } from '../../../src/services/queues/stated-limits.ts'
import type { Queues } from '../../../src/services/queues/types.ts'
import { LastLines } from '../../../src/store/files/last-lines.ts'
import { createBench } from './harness.ts'

const LATER = { delay_ms: 1000 }

function setUp() {
  const bench = createBench({ ready: 20, load: 8, entries: 200, packed: 1600 })
  bench.state.queues.accepted = 200
  const add = (channel: string, more = {}) => bench.call('enqueue', { channel, payload: 0, ...more })
  const run = (queue: string, final = false): number[] => {
    const { lease, jobs } = bench.call('queue.take', { queue, max: 1000 })
    const named = jobs.map(({ n }: { n: number }) => (final ? { n, error: 'no', final } : { n }))
    if (lease !== null) bench.call('queue.finish', { queue, lease, [final ? 'failed' : 'done']: named })
    return named.map(({ n }: { n: number }) => n)
  }
  const fill = (queue: string, more = {}): [number, string] => {
    bench.call('queue.set', { queue })
    for (let count = 0; count < 2000; count++) {
      const { reason, description } = add(queue, more)
      if (reason === 'no_memory') return [count, description]
      if (queue === 'dying') run(queue, true)
    }
    return assert.fail('no job was refused')
  }
  return { bench, add, run, fill }
}

const HOGS = [
  ['dying', {}, 800, /"dying": it has 800 dead jobs/, 'dead_jobs'],
  ['keyed', { key: 'big' }, 801, /behind others with its key: queue "keyed"/, 'blocked_jobs'],
  ['delayed', LATER, 200, /"delayed" may have 200 \(see JOBS_IN_MEMORY/, 'delayed_jobs'],
  ['urgent', { priority: 1 }, 200, /priority: too many jobs of channel "urgent"/, 'jobs'],
] as const

for (const [queue, more, most, text, cap] of HOGS)
  test(`the queue "${queue}" is refused at its share, is named in a warning, and has a way out`, () => {
    const { bench, add, fill } = setUp()
    const [count, refusal] = fill(queue, more)
    assert.equal(count, most)
    assert.match(refusal, text)
    const warnings = fillingCaps(STATE_CAPS, bench.state).map(({ name, largest }) => [name, largest?.name])
    assert.deepEqual(warnings, [[cap, `queue ${queue}`]])
    bench.call('queue.drop', { queue, jobs: [bench.call('queue.jobs', { queue }).jobs[1].n] })
    assert.equal(add(queue, more).status, 'OK')
  })

test('urgent jobs of many queues share the bytes of a small server, and ordinary ones are never refused', () => {
  const { bench, add, run, fill } = setUp()
  const { queues } = bench.state
  bench.call('queue.set', { queue: 'backlog' })
  for (let i = 0; i < 30; i++) add('backlog')
  queues.memoryBytes = 12_000
  const [count, refusal] = fill('first', { priority: 1 })
  assert.ok(count > 1 && count < 20, `${count} jobs`)
  assert.match(refusal, /queue "first": it has \d+ in memory; run or drop some, or raise the servers' limit of memory/)
  assert.ok(fill('second', { priority: 1 })[0] > 0)
  assert.ok(countJobBytes(queues) <= queues.memoryBytes)
  assert.ok(fillingCaps(STATE_CAPS, bench.state).some(({ name }) => name === 'job_bytes'))
  assert.equal(applyLimits(1, limitsToState(bench.state, 1, [1])!, bench.state), null)
  const { entries } = queues
  bench.call('queue.set', { queue: 'new' })
  for (let i = 0; i < 100; i++) assert.deepEqual([add('backlog').status, add('new').status], ['OK', 'OK'])
  assert.ok(queues.entries <= entries + 2, `${queues.entries} jobs are in memory`)
  run('first')
  assert.equal(add('first', { priority: 1 }).status, 'OK')
})

test('the names of finished jobs refuse no job, and take none of the bytes for jobs', () => {
  const { bench, add, run } = setUp()
  const { queues } = bench.state
  bench.call('queue.set', { queue: 'named' })
  Object.assign(queues, { memoryBytes: 1320, memoryShare: 1 / 9 })
  const before = maxJobBytes(queues)
  for (let i = 0; i < 50; i++) {
    assert.equal(add('named', { dedupe: `name ${i}` }).status, 'OK')
    run('named')
  }
  assert.equal(maxJobBytes(queues), before)
})

function fittedTo(mib: number, isNode: boolean, queues = createBench().state.queues): Queues {
  createMemoryFitter(200_000, mib * 2 ** 20, 0, stateBytesOf(mib * 2 ** 20, isNode))(queues)
  return queues
}

test('a node of 512 MiB holds all recent names, and all ready jobs beside them', () => {
  const queues = fittedTo(512, true)
  assert.equal(fitNames(queues).recent, SIZES.dedupe)
  assert.ok(countJobBytes({ ...queues, entries: 240_000 }) < maxJobBytes(queues))
})

test('at every limit, names and jobs fit the bytes of the state, and neither changes by a step', () => {
  const { queues } = createBench().state
  for (const isNode of [true, false]) {
    let before: number[] | null = null
    for (let mib = 256; mib <= 8192; mib++) {
      fittedTo(mib, isNode, queues)
      const bytes = [maxNameBytes(queues), maxJobBytes(queues)]
      // The reserve of the small queues comes on top.
      assert.ok(bytes[0]! + (bytes[1]! * 16) / 15 <= queues.memoryBytes + 1, `${mib} MiB`)
      // The share of the ring is in whole percent, so the jobs may lose up to 10,000 names' worth.
      const isSmooth = bytes.every((now, index) => Math.abs(now - (before?.[index] ?? now)) <= 2 ** 20)
      assert.ok(isSmooth, `${mib} MiB have ${bytes}, and one less ${before}`)
      before = bytes
    }
  }
})

test('beside queues that have reached all limits, another one runs every kind of job', () => {
  const { bench, add, run, fill } = setUp()
  for (const [queue, more] of HOGS) fill(queue, more)
  bench.call('queue.set', { queue: 'other' })
  const jobs = [{}, LATER, LATER, { priority: 9 }, { key: 'k' }, { key: 'k' }].map((more) => add('other', more).n)
  bench.now += 1000
  assert.deepEqual([...run('other'), ...run('other')], jobs)
})

test('a key at its limit leaves room for the other keys of its queue', () => {
  const { add, run, fill } = setUp()
  fill('keyed', { key: 'big' })
  fill('dying')
  const jobs = [1, 2, 3].map(() => add('keyed', { key: 'small' }).n)
  assert.deepEqual(
    jobs.map(() => run('keyed').at(-1)),
    jobs,
  )
})

test('messages that nothing refuses wait in the files once their queue is far beyond its share', () => {
  const { bench, add, run } = setUp()
  for (const queue of ['q', 'other']) bench.call('queue.set', { queue })
  for (let i = 0; i < 2000; i++) bench.apply('publications', { channel: 'q', key: 'big', payload: 0 })
  assert.ok(bench.state.queues.packed <= 1603)
  assert.deepEqual([add('q').code, bench.call('queues', { queue: 'q' }).queues[0].waiting], ['full', 2000])
  assert.deepEqual([add('other').n], run('other', true))
  for (let i = 0; i < 50; i++) assert.equal(add('other', LATER).status, 'OK')
})

test('an ordinary backlog causes no warning', () => {
  const bench = createBench()
  bench.state.queues.accepted = 100
  bench.call('queue.set', { queue: 'q' })
  for (let i = 0; i < 200; i++) bench.call('enqueue', { channel: 'q', payload: 0 })
  assert.deepEqual(fillingCaps(STATE_CAPS, bench.state), [])
})

test("wide entries fill a container's room for packed jobs sooner", () => {
  const { call, apply, state, now } = createBench()
  call('queue.set', { queue: 'q' })
  for (let i = 0; i < 1300; i++)
    apply('publications', { channel: 'q', key: `${i}`, due: now + 1 + i * 1e6, payload: 0 })
  const hasRoomIn = (mib: number): boolean => {
    createMemoryFitter(200_000, mib * 2 ** 20)(state.queues)
    return maxIdle({ ...state.queues, packed: 2_500_000 }) > 1_000_000
  }
  assert.deepEqual([512, 1024, Number.POSITIVE_INFINITY].map(hasRoomIn), [false, true, true])
})

test('in a container of the usual size, the ring of last messages pauses while there are many jobs', () => {
  const { queues } = setUp().bench.state
  const keptIn = (mib: number, counts: number[], byName = queues.byName): boolean[] => {
    const ring = new LastLines(1000)
    const fit = createRingFitter(() => ring, mib * 2 ** 20)
    return counts.map((packed, index) => {
      fit({ ...queues, packed, byName })
      ring.add(Buffer.from(`{"n":${index + 1},"payload":0}\n`))
      return ring.lend([index + 1])[0] !== null
    })
  }
  const counts = [400_000, 600_000, 400_000, 200_000]
  assert.deepEqual(keptIn(512, counts), [true, false, false, true])
  assert.deepEqual(keptIn(1024, counts), [true, true, true, true])
  const [queue] = queues.byName.values()
  const mostQueues = new Map(Array.from({ length: 10_000 }, (_, i) => [`queue-${i}`, queue!]))
  assert.deepEqual(keptIn(512, [0, 150_000, 0], mostQueues), [true, false, true])
})

test('in a small container, the bytes of all packed jobs limit the delayed jobs beyond the default', () => {
  const { queues } = createBench().state
  createMemoryFitter(22_222, 256 * 2 ** 20, 200_000 - 22_222)(queues)
  const fits = (packed: number, bytes: number): boolean =>
    packed < maxDelayed({ ...queues, packed, sharePerPackedJob: bytes / ((60 * 2 ** 20) / 9) })
  assert.deepEqual(
    [fits(40_000, 30), fits(60_000, 15), fits(60_000, 30), fits(120_000, 15)],
    [true, true, false, false],
  )
})

test('the ring of last messages is released only after a pause without events, and then fills again', () => {
  const ring = new LastLines(1 << 20)
  const look = createRingRelease(() => ring)
  const add = (n: number, now: number): void => {
    ring.add(Buffer.from(`{"n":${n},"a":1}\n`))
    look(n, now)
  }
  const kept = (): boolean[] => ring.lend([1, 2, 3]).map((line) => line !== null)
  add(1, 0)
  add(2, RING_IDLE_MS)
  look(2, 2 * RING_IDLE_MS - 1)
  assert.deepEqual(kept(), [true, true, false])
  look(2, 2 * RING_IDLE_MS)
  assert.deepEqual(kept(), [false, false, false])
  add(3, 3 * RING_IDLE_MS)
  assert.deepEqual(kept(), [false, false, true])
  assert.equal(ring.after(1, 1000), null)
})

test('an ordinary job at the head of a list lets no later job pass a full share', () => {
  for (const [queue, more] of Object.entries({ delayed: { delay_ms: 60_000 }, keyed: { key: 'k' }, dying: {} })) {
    const { bench, fill } = setUp()
    const [, description] = fill(queue, more)
    const jobs = [{ payload: 0 }, { payload: 0, ...more }]
    assert.equal(bench.call('enqueue', { channel: queue, jobs }).description, description)
  }
})
