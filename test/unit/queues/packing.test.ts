/** Q55 to Q57: a queue that packs its idle jobs behaves like one that keeps them all in memory. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import { forgetMessage } from '../../../src/services/queues/forget.ts'
import { forgetKey } from '../../../src/services/queues/keys/erasure.ts'
import { Table } from '../../../src/services/queues/packing/table.ts'
import { pinnedLinesOf } from '../../../src/services/queues/pinned-lines.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'
import { createPackedBench } from './packed-state.ts'

const queue = 'q'
type Bench = ReturnType<typeof createBench>

function reload({ state }: Bench): void {
  const bytes = Buffer.concat(encodeQueues(state.queues))
  state.queues = readQueues([bytes])
  state.queues.uptime.provenAt = Number.POSITIVE_INFINITY
  assert.ok(bytes.equals(Buffer.concat(encodeQueues(state.queues))))
}

test('a table has the rows of a sorted list, and a snapshot does not change with it', () => {
  const [random, table] = [createRandom(1), new Table()]
  const values = [0, -1, 255, 256, 0.5, 2 ** 48, 2 ** 53 - 1]
  const rows = new Map<number, number[]>()
  for (const adds of [0.9, 0.1, 0.6, 0]) {
    const shown = table.encode()
    const bytes = Buffer.concat(shown)
    for (let i = 0; i < 3000; i++) {
      const n = random.between(1, 1500)
      if (random.chance(adds)) {
        rows.set(n, rows.get(n) ?? [n, random.chance(0.01) ? random.pick(values) : n * n])
        table.add(rows.get(n)!)
      } else {
        rows.delete(n)
        table.delete([n])
      }
    }
    table.deleteWhere(0, (n) => n < 400 || n % 7 === 0)
    for (const n of rows.keys()) if (n < 400 || n % 7 === 0) rows.delete(n)
    const sorted = [...rows.values()].sort(([a], [b]) => a! - b!)
    assert.deepEqual([table.size, [...table.upTo(0, 1500)]], [rows.size, sorted])
    assert.deepEqual(
      [...table.values(1, [500], [1400])],
      sorted.flatMap(([n, value]) => (n! >= 500 && n! < 1400 ? value : [])),
    )
    for (const [at, row] of sorted.entries())
      assert.deepEqual([table.find([row[0]!]), table.lastBefore(row), table.count([], row)], [row, sorted[at - 1], at])
    assert.ok(bytes.equals(Buffer.concat(shown)))
  }
})

for (let seed = 1; seed <= 4; seed++)
  test(`random requests get the same answers with and without packing (${seed})`, () => {
    const random = createRandom(seed)
    const [plain, packing] = [createBench({}, 16), createBench()]
    // So many queues leave each only one idle job in memory.
    const crowd = () => Object.defineProperty(packing.state.queues.byName, 'size', { value: 9999 })
    const both = (service: string, data: object) => {
      const [one, other] = [plain, packing].map((bench) => bench.call(service, { ...data }))
      // This estimate goes by the oldest job in memory.
      for (const view of [one, other].flatMap(({ queues }) => queues ?? [])) view.oldest_ms = 0
      const ofLevel = { level: 0, more: 0, entries: 0 }
      assert.deepEqual({ ...other, ...ofLevel }, { ...one, ...ofLevel }, service)
      return one
    }
    both('queue.set', { queue, attempts: 0, per_key: seed % 2 === 0 ? 2 : 0 })
    crowd()
    const key = () => random.pick(['a', 'a', 'b', 'c'])
    const open = () => random.pick([...plain.state.queues.byName.get(queue)!.jobs.values()])?.n ?? 1
    const leased: { lease: number; n: number }[] = []
    let mostPacked = 0
    for (let step = 0; step < 300; step++) {
      const kind = random.next()
      packing.now = plain.now += 50
      if (kind < 0.45) {
        const more = random.pick([{ key: key() }, { key: key() }, { priority: 1 }, {}])
        both('enqueue', { channel: queue, payload: 0, delay_ms: random.pick([0, 0, 500, 3000]), ...more })
      } else if (kind < 0.6) {
        const { lease, jobs } = both('queue.take', { queue, max: 1000 })
        for (const { n } of jobs) leased.push({ lease, n })
      } else if (kind < 0.9 && leased.length > 0) {
        const { lease, n } = leased.shift()!
        const failed = [{ n, error: 'no', final: random.chance(0.5) }]
        both('queue.finish', { queue, lease, ...random.pick([{ done: [{ n }] }, { failed }, { released: [n] }]) })
      } else if (kind < 0.98) both(random.pick(['queue.retry', 'queue.drop']), { queue, jobs: [open()] })
      else if (kind < 0.995) {
        const [name, n] = [key(), open()]
        for (const { state, now } of [plain, packing]) {
          forgetKey(state, queue, name, now)
          forgetMessage(state, n, now)
        }
      } else both('queue.purge', { queue })
      mostPacked = Math.max(mostPacked, packing.state.queues.packed)
      if (step % 10 > 0) continue
      reload(packing)
      crowd()
      both('queue.jobs', { queue, state: random.pick([null, 'waiting', 'delayed', 'dead']) })
      both('queues', {})
      assert.deepEqual(pinnedLinesOf(packing.state), pinnedLinesOf(plain.state))
    }
    assert.ok(mostPacked > 10)
  })

/** Runs all jobs that can run. @returns their numbers */
function drain(bench: Bench, final = false): number[] {
  const numbers: number[] = []
  for (let empty = 0; empty < 2;) {
    const { lease, jobs } = bench.call('queue.take', { queue, max: 3 })
    const named = jobs.map(({ n }: { n: number }) => (final ? { n, error: 'no', final } : { n }))
    if (jobs.length === 0) empty++
    else bench.call('queue.finish', { queue, lease, [final ? 'failed' : 'done']: named })
    numbers.push(...named.map(({ n }: { n: number }) => n))
    assert.ok(bench.state.queues.entries <= 16, `${bench.state.queues.entries} jobs are in memory`)
  }
  return numbers
}

function small(level?: number) {
  const bench = createBench({ ready: 4, load: 4 }, level)
  bench.call('queue.set', { queue })
  const add = (more: (i: number) => object): number[] =>
    Array.from({ length: 60 }, (_, i) => bench.call('enqueue', { channel: queue, payload: 0, ...more(i) }).n)
  return { bench, add }
}

test('jobs that are retried, freed or due all at once run in order, and do not fill the memory', () => {
  const { bench, add } = small()
  const dead = add((i) => ({ key: `${i}` }))
  assert.deepEqual(drain(bench, true), dead)
  bench.call('queue.retry', { queue, jobs: dead })
  reload(bench)
  assert.deepEqual(drain(bench, true), dead)
  const behind = add((i) => ({ key: `${i}` }))
  assert.deepEqual([drain(bench), bench.call('queues', {}).queues[0].held_by], [[], dead[0]])
  bench.call('queue.drop', { queue, jobs: dead })
  assert.deepEqual(drain(bench), behind)
  const delayed = add(() => ({ delay_ms: 1000 }))
  bench.now += 1000
  assert.deepEqual([drain(bench), bench.state.queues.packed], [delayed, 0])
})

test('takes of packed timers stop at the limit of the memory, and go on when their leases end', () => {
  const bench = createBench({ ready: 4, load: 4, entries: 8 })
  bench.call('queue.set', { queue })
  for (let i = 0; i < 60; i++) bench.call('enqueue', { channel: queue, payload: 0, delay_ms: 1000 })
  bench.now += 1000
  for (let i = 0; i < 60; i++) bench.call('queue.take', { queue })
  assert.equal(bench.state.queues.entries, 9)
  bench.now += 60_000
  assert.equal(drain(bench).length, 60)
})

const MODES = [{}, { serial: true }, { per_key: 1 }]
for (const from of [{}, { per_key: 1 }])
  for (const to of MODES)
    test(`packed jobs all run after a change from ${JSON.stringify(from)} to ${JSON.stringify(to)}`, () => {
      const { bench, add } = small()
      bench.call('queue.set', { queue, ...from })
      const jobs = add((i) => ({ key: 'k', delay_ms: i % 5 === 1 ? 1000 - i : 0 }))
      bench.call('queue.set', { queue, ...to, replace: true })
      const early = drain(bench)
      assert.equal(early.length, 'per_key' in to ? 48 : 1)
      bench.now += 1000
      const all = [...early, ...drain(bench)]
      assert.deepEqual('per_key' in to ? all.toSorted((a, b) => a - b) : all, jobs)
    })

for (const every of [1, 2, 20])
  test(`erasing a key that has 1 in ${every} of the packed jobs leaves the others, and an earlier snapshot`, () => {
    const { bench, add } = small()
    bench.call('queue.set', { queue, per_key: 100 })
    const key = (i: number) => (i % every === 0 ? 'erased' : 'kept')
    const dead = add((i) => ({ key: key(i) }))
    drain(bench, true)
    const delayed = add((i) => ({ key: key(i), delay_ms: 1000 }))
    bench.call('queue.retry', { queue, jobs: dead.slice(20) })
    const shown = encodeQueues(bench.state.queues)
    const bytes = Buffer.concat(shown)
    forgetKey(bench.state, queue, 'erased', bench.now)
    assert.ok(bytes.equals(Buffer.concat(shown)))
    const [view] = bench.call('queues', {}).queues
    assert.deepEqual([view.dropped, view.dead], [120 / every, 20 - 20 / every])
    reload(bench)
    const ran = drain(bench)
    bench.now += 1000
    const kept = [...dead.slice(20), ...delayed].filter((_, i) => key(i) === 'kept')
    assert.deepEqual(
      [...ran, ...drain(bench)].sort((a, b) => a - b),
      kept,
    )
  })

test('the rise of the level packs the jobs of a queue that has no further events', () => {
  const { bench, add } = small(16)
  const jobs = add(() => ({ key: 'k' }))
  bench.call('(rules)', { level: 17 })
  assert.deepEqual([bench.state.queues.entries, drain(bench)], [1, jobs])
})

test('a late result counts for a job that was packed when its lease ran out', () => {
  const { bench, add } = small()
  add(() => ({}))
  const { lease, jobs } = bench.call('queue.take', { queue, max: 4 })
  bench.now += 30_000
  bench.call('queue.take', { queue })
  assert.equal(bench.state.queues.packed, 3)
  bench.call('queue.finish', { queue, lease, done: jobs.map(({ n }: { n: number }) => ({ n })) })
  assert.deepEqual([bench.state.queues.packed, bench.call('queues', {}).queues[0].done], [0, 4])
})

test('the same events give the stored state of level 17, with its packed jobs and its marks in a backlog', () => {
  const fixture = new URL('../../../../test/vectors/packed-level-17.bin', import.meta.url)
  const { bench, backlog } = createPackedBench()
  assert.ok(readFileSync(fixture).equals(Buffer.concat(encodeQueues(bench.state.queues))))
  bench.state.queues = readQueues([readFileSync(fixture)])
  const counts = bench
    .call('queues', {})
    .queues.map((view: Record<string, number>) => [view.dead, view.delayed, view.waiting])
  assert.deepEqual(counts, [
    [20, 20, 300],
    [0, 0, 6],
    [0, 0, 0],
  ])
  bench.call('queue.purge', { queue: 'idle' })
  assert.deepEqual(drain(bench).slice(4), [backlog[1]])
})
