/** `dedupe_until`, `dead_to`, `per_key` and `replace`. The simulator's program `tenants` runs them under faults. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hiddenBy } from '../../../src/protocol/erasure.ts'
import { stepPrefix } from '../../../src/protocol/steps.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { pinnedLinesOf } from '../../../src/services/queues/pinned-lines.ts'
import { reportOf } from '../../../src/services/queues/reports/report.ts'
import { setQueue } from '../../../src/services/queues/set.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { findDeadlock } from '../../../src/services/queues/steps/deadlock.ts'
import { stateBytes } from '../../../src/services/snapshot.ts'
import { createBench } from './harness.ts'
import { applyFixture, readFixture } from './stored.ts'

function begin(settings: object = {}, sizes: object = {}, level?: number) {
  const bench = createBench({ dedupe: 100, ...sizes }, level)
  const { call, state } = bench
  call('queue.set', { queue: 'alarms' })
  const set = (fields: object) => call('queue.set', { queue: 'q', ...fields })
  assert.equal(set(settings).status, 'OK')
  const queue = state.queues.byName.get('q')!
  return Object.assign(bench, {
    queue,
    set,
    add: (fields: object = {}) => call('enqueue', { channel: 'q', payload: 1, ...fields }).n as number,
    take: (max = 100): number[] => call('queue.take', { queue: 'q', max }).jobs.map(({ n }: { n: number }) => n),
    /** A step needs another queue than its parent. So this adds a step in `alarms`, and returns that one's in `q`. */
    step(parent: number, fields: object = {}): number {
      const addStep = (queue: string, n: number, lease: number, to: string) => {
        const jobs = [{ payload: 1, dedupe: `${stepPrefix(n, queue)}step`, ...(to === 'q' && fields) }]
        call('step:add', { queue, n, lease, to, jobs })
        return bench.lines.length
      }
      const middle = addStep('q', parent, queue.jobs.get(parent)!.lease, 'alarms')
      return addStep('alarms', middle, call('queue.take', { queue: 'alarms' }).lease, 'q')
    },
    end: (n: number, failure?: object) =>
      call('queue.finish', {
        queue: 'q',
        lease: queue.jobs.get(n)!.lease,
        ...(failure ? { failed: [{ n, error: 'no', ...failure }] } : { done: [{ n }] }),
      }),
  })
}

const TAKEN = { dedupe: 'a', dedupe_until: 'taken' }
const CLOSED = { dedupe: 'a', dedupe_until: 'closed' }

test('a name until taken is free once any queue of the channel has handed its job out', () => {
  const { add, call, take } = begin()
  call('queue.set', { queue: 'other', channel: 'q', from: 'last' })
  const first = add(TAKEN)
  assert.deepEqual([add(TAKEN), take()], [undefined, [first]])
  const second = add(TAKEN)
  assert.ok(second > first)
  assert.equal(call('queue.job', { queue: 'q', dedupe: 'a' }).n, second)
})

test('a name until closed outlasts a lease, a death and all but the last queue', () => {
  const { add, call, take, end } = begin()
  call('queue.set', { queue: 'other', channel: 'q', from: 'last' })
  const n = add(CLOSED)
  const drop = (queue: string) => () => call('queue.drop', { queue, jobs: [n] })
  const steps = [drop('other'), take, () => end(n, { final: true }), drop('q')]
  assert.deepEqual(
    steps.map((step) => step() && add(CLOSED) > n),
    [false, false, false, true],
  )
})

test('the job that has a name decides when it ends', () => {
  const { add, take, end } = begin()
  add(CLOSED)
  end(take()[0]!)
  assert.ok(add({ dedupe: 'a' }))
  end(take()[0]!)
  assert.equal(add(CLOSED), undefined)
})

test('behind a backlog, a name ends with its urgent job, a purge or an erasure', () => {
  const { add, call, take, end } = begin({}, { ready: 2, load: 1, tail: 1 })
  const pileUp = () => Array.from({ length: 8 }, () => add())
  pileUp()
  add({ ...CLOSED, priority: 1 })
  end(take(1)[0]!)
  const n = add(CLOSED)
  pileUp()
  assert.deepEqual([n > 0, add(CLOSED)], [true, undefined])
  call('(erase)', { kind: 'message', message: n })
  assert.deepEqual([add(CLOSED) > n, add(CLOSED)], [true, undefined])
  call('queue.purge', { queue: 'q' })
  assert.ok(add(CLOSED))
})

test('keys take turns even if only one job runs at a time', () => {
  const { add, take, end } = begin({ per_key: 2 }, { ready: 10 })
  const [big, small] = [50, 3].map((length) => Array.from({ length }, () => add({ key: `${length}` })))
  const order = Array.from({ length: 7 }, () => take(1).find((n) => end(n)))
  assert.deepEqual(order, [big![0], big![1], small![0], small![1], big![2], big![3], small![2]])
})

test('a dead or delayed job frees its place, and needs one again', () => {
  const bench = begin({ per_key: 2 })
  const { add, call, take, end } = bench
  const [a, b, c, d, e] = Array.from({ length: 5 }, () => add({ key: 'k' }))
  assert.deepEqual(take(), [a, b])
  end(a!, { final: true })
  end(b!, { delay_ms: 10 })
  assert.deepEqual(take(), [c, d])
  assert.equal(call('queues', { queue: 'q' }).queues[0].held_by, undefined)
  call('queue.retry', { queue: 'q', jobs: [a] })
  bench.now += 10
  assert.deepEqual([take(), call('queue.job', { queue: 'q', n: a }).state], [[], 'waiting'])
  assert.deepEqual([end(c!) && take(), end(d!) && take(), end(a!) && take()], [[a], [b], [e]])
})

test('per_key can be set, lowered and removed while jobs run', () => {
  const { add, set, take, end } = begin()
  const [a, b, c, d] = Array.from({ length: 6 }, () => add({ key: 'k' }))
  assert.deepEqual([take(), set({ per_key: 3 }) && take()], [[a], [b, c]])
  set({ per_key: 2 })
  assert.deepEqual([end(a!) && take(), set({ per_key: 0 }) && end(c!) && take(), end(b!) && take()], [[], [], [d]])
})

test("parents that have all places of their steps' key are in a deadlock, whatever other keys do", () => {
  const { add, take, step, set, state, queue, now } = begin({ per_key: 2 }, {}, 18)
  const [a, b] = ['k', 'k', 'other'].map((key) => add({ key }))
  const needs = () => findDeadlock(state.queues, queue, queue.jobs.get(a!)!, now)?.needs
  take()
  const changes = [() => step(a!, { key: 'k' }), () => step(b!, { key: 'k' }), () => set({ per_key: 3 })]
  assert.deepEqual(
    changes.map((change) => change() && needs()),
    [undefined, 'place', undefined],
  )
})

test('a job that is retried or dropped just after its last lease ran out is reported, and so is its step', () => {
  for (const [service, waitMs, count] of [
    ['queue.drop', 0, 0],
    ['queue.drop', 60_000, 2],
    ['queue.retry', 60_000, 2],
  ] as const) {
    const bench = begin({ attempts: 1, dead_to: 'alarms' }, {}, 18)
    const { add, take, step, call, queue } = bench
    const n = add()
    call('queue.set', { queue: 'alarms', attempts: 1 })
    const jobs = [...take(), step(n)]
    take()
    bench.now += waitMs
    call(service, { queue: 'q', jobs: [n] })
    assert.deepEqual(
      queue.deaths!.unreported,
      jobs.slice(0, count).map((job) => [job, -1]),
    )
  }
})

test("a take says when it is a job's last attempt", () => {
  const { add, call, end } = begin({ attempts: 2, backoff_ms: 0 })
  const n = add()
  const isLast = () => call('queue.take', { queue: 'q' }).last
  assert.deepEqual([isLast(), end(n, {}) && isLast()], [undefined, true])
})

test('the end of a term is a death to report, and a drop leaves its lines until then', () => {
  const { add, call, queue, state } = begin({ attempts: 1, dead_to: 'alarms' })
  const [n, { term }] = [add(), call('listener.hold', { name: 'listener' })]
  call('queue.take', { queue: 'q', term })
  call('listener.hold', { term, release: true })
  call('queue.drop', { queue: 'q', jobs: [n] })
  assert.deepEqual(queue.deaths!.unreported, [[n, -1]])
  assert.deepEqual([...pinnedLinesOf(state).pinned.get('publications')!], [n])
})

test('the erasure of a job, its user, key or channel hides its report, and stops one that was read before', () => {
  for (const subject of [{ message: 5 }, { user: 'ana' }, { key: 'k', channel: 'q' }, { channel: 'q' }]) {
    const { add, call, take, end, queue, state, prepare, lines } = begin({ attempts: 1, dead_to: 'alarms' })
    const sender = { user: 'ana', key: 'k' }
    assert.deepEqual([add(sender), take(), end(5, {}).status], [5, [5], 'OK'])
    const report = reportOf(queue, 5, sender, 'no')
    const request = { queue: 'q', follows: queue.deaths!.n, readAt: lines.length, reports: [report] }
    prepare('(report deaths)', request)
    call('(erase)', { kind: Object.keys(subject)[0], ...subject })
    assert.ok(hiddenBy(CATALOG, state.storage)!('publications', 7, { channel: 'alarms', lineage: report.lineage }))
    assert.throws(() => prepare('(report deaths)', request), /makes no event/)
  }
})

test('the erasure of the channel for reports removes the setting', () => {
  const { call, cut, state } = begin({ dead_to: 'alarms' })
  call('(erase)', { kind: 'channel', channel: 'alarms' })
  cut()
  assert.doesNotMatch(stateBytes(state).toString('latin1'), /alarms/)
})

test('dead_to needs the rights to read the queue and to send to the channel', () => {
  const needs = setQueue.needs!({ queue: 'q', dead_to: 'alarms' }, begin().state)
  assert.deepEqual(needs, { manage: ['q', 'q'], read: ['q'], send: ['alarms'] })
})

test('replace returns the omitted settings to their defaults, and keeps a pause', () => {
  const { set, queue } = begin({ rate: { max: 1, per_ms: 9 }, per_key: 1, dead_to: 'alarms', limit: 3, paused: true })
  set({ replace: true, serial: true })
  assert.deepEqual(queue.settings, { ...begin().queue.settings, serial: true, paused: true })
})

test('mistakes are refused with their cause', () => {
  const { call, set } = begin({ per_key: 1, dead_to: 'alarms' })
  const add = (fields: object) => call('enqueue', { channel: 'q', payload: 1, ...fields })
  for (const [{ description }, expected] of [
    [add({ dedupe_until: 'taken' }), /^dedupe_until: needs dedupe/],
    [add({ dedupe: 'a', dedupe_until: 'done' }), /^dedupe_until: must be one of taken, closed/],
    [set({ serial: true }), /^per_key: a serial queue/],
    [set({ per_key: -1 }), /^per_key: /],
    [set({ dead_to: 7 }), /^dead_to: /],
    [set({ dead_to: 'alarm' }), /^dead_to: there is no channel "alarm"/],
    [set({ dead_to: 'q' }), /would come back/],
    [set({ queue: 'alarms', dead_to: 'q' }), /would come back/],
  ])
    assert.match(description, expected)
  assert.equal(set({ dead_to: 'alarm' }).reason, 'unknown_dead_to')
})

// The second fixture has a `retry` and a `drop` with both `ends` and `dead_since`.
for (const name of ['fair-level-16', 'managed-level-16'])
  test(`the stored lines of ${name} give the stored state, also from a snapshot after each`, () => {
    const bench = createBench({}, 16)
    applyFixture(bench, `${name}.jsonl`, () => {
      bench.state.queues = readQueues([Buffer.concat(encodeQueues(bench.state.queues))])
    })
    assert.deepEqual(Buffer.concat(encodeQueues(bench.state.queues)), readFixture(`${name}.bin`))
  })
