/** Q75, Q76, Q80: postponed jobs, held keys, and priorities within a key. The queues are so small that they pack. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { forgetKey } from '../../../src/services/queues/keys/erasure.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'
import { createHeldBench } from './held-state.ts'

type Leased = { lease: number; n: number }

function setUp(settings: Data = {}, level?: number) {
  const bench = createBench({ ready: 8, load: 4 }, level)
  const call = (service: string, data: Data = {}) => bench.call(service, { queue: 'q', ...data })
  const add = (key?: string, more: Data = {}): number =>
    bench.call('enqueue', { channel: 'q', payload: 0, key, ...more }).n
  const addMany = (length: number, key: string): number[] => Array.from({ length }, () => add(key))
  const take = (): Leased | undefined => {
    const { lease, jobs } = call('queue.take')
    return lease === null ? undefined : { lease, n: jobs[0].n }
  }
  const finish = ({ lease, n }: Leased) => call('queue.finish', { lease, done: [{ n }] })
  const postpone = ({ lease, n }: Leased, delay_ms = 1000, whole_key = true) =>
    call('queue.finish', { lease, postponed: [{ n, delay_ms, whole_key }] })
  const drain = (): number[] => {
    const numbers: number[] = []
    for (let job = take(); job !== undefined; job = take()) if (finish(job).status === 'OK') numbers.push(job.n)
    return numbers
  }
  const reload = (): void => {
    bench.state.queues = readQueues([Buffer.concat(encodeQueues(bench.state.queues))])
    bench.state.queues.uptime.provenAt = Number.POSITIVE_INFINITY
  }
  call('queue.set', { attempts: 1, ...settings })
  const queue = () => bench.state.queues.byName.get('q')!
  return { bench, queue, call, add, addMany, take, finish, postpone, drain, reload }
}

test('a postponed job comes back at its time with all its attempts, and frees its slot', () => {
  const q = setUp({ per_key: 1 })
  const [first, second] = q.addMany(2, 'a')
  q.postpone(q.take()!, 1000, false)
  const { state, attempt, due } = q.call('queue.job', { n: first })
  assert.deepEqual([state, attempt, due, q.drain()], ['delayed', 0, q.bench.now + 1000, [second]])
  q.bench.now += 1000
  assert.deepEqual([q.drain(), q.queue().failed], [[first], 0])
})

for (const settings of [{}, { per_key: 3 }, { serial: true }])
  test(`a hold outlasts its job, covers later jobs, and leaves nothing: ${JSON.stringify(settings)}`, () => {
    const q = setUp(settings)
    const first = q.add('a')
    const other = q.add('b')
    const held = q.addMany(30, 'a')
    q.postpone(q.take()!)
    q.call('queue.drop', { jobs: [first] })
    held.push(q.add('a', { delay_ms: 500 }))
    q.reload()
    q.bench.now += 999
    assert.deepEqual(q.drain(), [other])
    const events = q.bench.lines.length
    assert.deepEqual([q.take(), q.bench.lines.length], [undefined, events])
    const { held_keys, oldest_ms } = q.call('queues').queues[0]
    assert.deepEqual(
      [held_keys, oldest_ms, q.call('queue.job', { n: held[0] }).key_held_until],
      [1, 0, q.bench.now + 1],
    )
    q.bench.now++
    assert.deepEqual([q.drain(), q.queue().keyHolds], [held, undefined])
  })

test('the longest hold counts, until a retry or the erasure of the key ends it', () => {
  const q = setUp({ per_key: 2 })
  const jobs = q.addMany(5, 'a')
  const running = [q.take()!, q.take()!]
  q.postpone(running[0]!, 9000)
  q.postpone(running[1]!, 1000)
  q.bench.now += 1000
  assert.deepEqual(q.drain(), [])
  q.call('queue.retry', { jobs: [jobs[0]] })
  assert.deepEqual(q.drain(), jobs)
  q.addMany(5, 'a')
  q.postpone(q.take()!)
  forgetKey(q.bench.state, 'q', 'a', q.bench.now)
  assert.deepEqual([q.queue().keyHolds, q.queue().jobs.size], [undefined, 0])
})

test('a postponement revives no dead job', () => {
  const q = setUp({ lease_ms: 1000 })
  q.add('a')
  const job = q.take()!
  const late = q.bench.prepare('queue.finish', { queue: 'q', lease: job.lease, postponed: [{ n: job.n, delay_ms: 5 }] })
  q.bench.now += 2000
  assert.equal(q.postpone(job).code, 'lease_lost')
  q.take()
  assert.deepEqual([q.bench.apply(late.log, late.body), q.queue().dead], ['lease_lost', 1])
})

test('with per_key, a priority overtakes the ready and packed jobs of its key; without it, the order holds', () => {
  for (const per_key of [2, 0]) {
    const q = setUp({ per_key: 2 })
    const plain = q.addMany(20, 'a')
    const high = Array.from({ length: 9 }, (_, i) => q.add('a', { priority: i + 1 }))
    q.call('queue.set', { per_key })
    q.reload()
    assert.deepEqual(q.drain(), per_key > 0 ? [...high.toReversed(), ...plain] : [...plain, ...high])
    const schedule = { schedule: 's', channel: 'q', every_ms: 1000, payload: 0, key: 'a', priority: 1 }
    assert.equal(q.bench.call('schedule.set', schedule).code, per_key > 0 ? undefined : 'bad_request')
  }
})

const MODES = [
  { per_key: 0, serial: false },
  { per_key: 1, serial: false },
  { per_key: 3, serial: false },
  { per_key: 0, serial: true },
]

for (let seed = 1; seed <= 6; seed++)
  test(`under changing settings, no held job is taken, and none is stranded (${seed})`, () => {
    const random = createRandom(seed)
    const q = setUp({ per_key: 2, lease_ms: 3_600_000 })
    const keyOf = new Map<number, string>()
    const heldUntil = new Map<string, number>()
    const running: Leased[] = []
    for (let step = 0; step < 400; step++) {
      const kind = random.next()
      q.bench.now += 20
      if (kind < 0.35) {
        const key = random.pick(['a', 'a', 'b', 'c'])
        const priority = q.queue().settings.per_key && random.pick([0, 0, 1, 2])
        keyOf.set(q.add(key, { priority, delay_ms: random.pick([0, 0, 300]) }), key)
      } else if (kind < 0.7) {
        const job = q.take()
        if (job === undefined) continue
        assert.ok((heldUntil.get(keyOf.get(job.n)!) ?? 0) <= q.bench.now)
        running.push(job)
      } else if (kind < 0.85 && running.length > 0) q.finish(running.shift()!)
      else if (kind < 0.93 && running.length > 0) {
        const job = running.shift()!
        q.postpone(job, 700)
        heldUntil.set(keyOf.get(job.n)!, q.bench.now + 700)
        if (random.chance(0.5)) q.call('queue.drop', { jobs: [job.n] })
      } else if (kind > 0.98) q.call('queue.set', random.pick(MODES))
      else if (kind > 0.96) q.reload()
    }
    for (const job of running) q.finish(job)
    q.bench.now += 1000
    // A take that only moves timers gives no job, but makes an event.
    for (let events = 0; events < q.bench.lines.length; q.drain()) events = q.bench.lines.length
    assert.deepEqual([q.queue().done + q.queue().dropped, q.queue().keyHolds], [keyOf.size, undefined])
  })

test('the stored state of level 17 has its hold, its priorities and its inherited step', () => {
  const fixture = new URL('../../../../test/vectors/held-level-17.bin', import.meta.url)
  const { state, call, take, retry, top } = createHeldBench()
  const bytes = Buffer.concat(encodeQueues(state.queues))
  state.queues = readQueues([readFileSync(fixture)])
  assert.deepEqual(Buffer.concat(encodeQueues(state.queues)), bytes)
  assert.deepEqual(call('queue.take', { queue: 'calls' }).jobs, [])
  retry({ ...call('queue.jobs', { queue: 'calls' }).jobs[0], queue: 'calls' })
  assert.equal(call('queue.job', take('calls')).priority, 2)
  call('queue.drop', { queue: 'top', jobs: [top.n] })
  assert.equal(state.queues.byName.get('leaves')!.jobs.size, 0)
})
