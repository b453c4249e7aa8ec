/** Q77 to Q79, Q81: what the end of a job does to its steps, and what its dropper and its worker learn. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { encodeStorage, readStorage } from '../../../src/services/storage/snapshot.ts'
import { createBench } from './harness.ts'
import { createReceivedBench } from './received-state.ts'
import { createRevivalBench, deathOf, type Running } from './revival-state.ts'
import { applyFixture, readFixture } from './stored.ts'

function setUp(level?: number) {
  const bench = createRevivalBench(level)
  const finish = ({ queue, lease, n }: Running) => bench.call('queue.finish', { queue, lease, done: [{ n }] })
  const drop = ({ queue, n }: Running) => bench.call('queue.drop', { queue, jobs: [n] })
  const leaves = bench.state.queues.byName.get('leaves')!
  return { ...bench, finish, drop, leaves, links: bench.state.queues.workflows.steps }
}

test('a done job drops its dead steps from level 17 on, and their deaths are still reported', () => {
  for (const level of [16, 17]) {
    const { call, retry, kill, take, finish, first, middle, leaves } = setUp(level)
    call('channel', { channel: 'reports' })
    call('queue.set', { queue: 'leaves', dead_to: 'reports' })
    retry(first)
    kill(take('leaves'), 'no')
    finish(middle)
    const counts = level < 17 ? [2, 0, 1] : [0, 2, 1]
    assert.deepEqual([leaves.dead, leaves.dropped, leaves.deaths!.unreported.length], counts)
  }
})

test('the drop of a root reaches the open step of its done step, and says that it was leased', () => {
  const { call, retry, take, finish, drop, first, middle, top, leaves, links } = setUp()
  retry(first)
  finish(middle)
  const running = take('leaves')
  call('queue.finish', { queue: 'top', lease: top.lease, released: [top.n] })
  assert.deepEqual(
    [drop(top).leased, finish(running).code, leaves.jobs.size, links.size],
    [[top.n], 'lease_lost', 0, 0],
  )
})

test('an heir neither waits for an inherited step, nor retries it, nor is revived by it', () => {
  const { state, call, retry, take, kill, finish, first, middle, top, leaves, links } = setUp()
  const tops = state.queues.byName.get('top')!
  retry(first)
  finish(middle)
  assert.equal(tops.workflows.get(top.n)!.open.size, 0)
  kill(take('leaves'), 'no')
  assert.deepEqual(call('step:wait', top).ended, [{ n: middle.n, state: 'done' }])
  retry(top)
  assert.equal(leaves.dead, 1)
  kill(take('top'), deathOf(first))
  retry(first)
  finish(take('leaves'))
  assert.deepEqual([tops.dead, [...links.keys()]], [1, [middle.n]])
})

test('a step that dies after its root is done stays dead', () => {
  const { retry, take, kill, finish, first, middle, top, leaves, links } = setUp()
  retry(first)
  finish(middle)
  finish(top)
  kill(take('leaves'), 'no')
  assert.deepEqual([leaves.dead, links.size], [1, 0])
})

function withSteps(steps: object[], priority = 0, level = 18, waits = false) {
  const bench = createBench({}, level)
  bench.call('queue.set', { queue: 'p' })
  bench.call('queue.set', { queue: 's', attempts: 1, lease_ms: 1000 })
  const { n } = bench.call('enqueue', { channel: 'p', payload: 0, priority })
  const { lease } = bench.call('queue.take', { queue: 'p', waits })
  const jobs = steps.map((step, i) => ({ dedupe: `${n}/p/${i}`, payload: 0, ...step }))
  bench.call('step:add', { queue: 'p', n, lease, to: 's', jobs })
  return { bench, n, lease, steps: bench.state.queues.byName.get('s')! }
}

test('a step that is dead in its lease goes with its done parent, unless an outage may explain that', () => {
  for (const hadOutage of [false, true]) {
    const { bench, n, lease, steps } = withSteps([{}], 0, 17)
    bench.call('queue.take', { queue: 's' })
    if (hadOutage) bench.state.queues.uptime.provenAt = bench.now
    bench.now += 2000
    bench.call('queue.finish', { queue: 'p', lease, done: [{ n }] })
    assert.equal(steps.dropped, hadOutage ? 0 : 1)
  }
})

function withDeadSteps(steps: object[], level?: number, waits = false) {
  const { bench, n, lease } = withSteps(steps, 0, level, waits)
  const { call, state } = bench
  const dead: number[] = []
  while (state.queues.byName.get('s')!.ready.size > 0) {
    const taken = call('queue.take', { queue: 's' })
    dead.push(taken.jobs[0].n)
    call('queue.finish', { queue: 's', lease: taken.lease, failed: [{ n: dead.at(-1), error: 'no' }] })
  }
  const finish = (more: object, result?: string) =>
    call('queue.finish', { queue: 'p', lease, done: [{ n, result }], ...more })
  const left = (): number[] => Array.from(state.queues.byName.get('s')!.jobs.values(), (job) => job.n)
  return { ...bench, dead, finish, left }
}

test('a done job drops only the dead steps whose errors its handler has received, and frees only their keys', () => {
  const { call, dead, finish, left } = withDeadSteps([{ key: 'a' }, { key: 'b' }], undefined, true)
  const behind = ['a', 'b'].map((key) => call('enqueue', { channel: 's', payload: 0, key }).n)
  assert.equal(finish({ received: [dead[0], behind[1]] }).status, 'OK')
  assert.deepEqual(left(), [dead[1], ...behind])
  const next = (): number => call('queue.take', { queue: 's' }).jobs[0]?.n
  assert.deepEqual([next(), next()], [behind[0], undefined])
  call('queue.retry', { queue: 's', jobs: [dead[1]] })
  assert.equal(next(), dead[1])
})

test('a worker that names no steps drops all if it takes with waits, and otherwise none, also after a restart', () => {
  for (const [waits, more, kept] of [
    [true, {}, 0],
    [false, {}, 1],
    [true, { received: [] }, 1],
  ] as const) {
    const { state, finish, left } = withDeadSteps([{}], undefined, waits)
    state.queues = readQueues([Buffer.concat(encodeQueues(state.queues))])
    assert.deepEqual([finish(more).status, left().length], ['OK', kept])
  }
})

test('a lease from level 17 drops nothing after the rise', () => {
  const { call, finish, left, dead } = withDeadSteps([{}], 17, true)
  call('(rules)', { level: 18 })
  assert.deepEqual([finish({}).status, left()], ['OK', dead])
})

test('a step that is dead in its lease goes only if the handler has received that', () => {
  for (const isReceived of [false, true]) {
    const { bench, n, lease, steps } = withSteps([{}])
    const step = bench.call('queue.take', { queue: 's' }).jobs[0].n
    bench.now += 2000
    bench.call('queue.finish', { queue: 'p', lease, done: [{ n }], received: isReceived ? [step] : [] })
    assert.equal(steps.dropped, Number(isReceived))
  }
})

test('a dead step that stays passes to the heir, goes with its drop, and outlives its result', () => {
  for (const isDropped of [false, true]) {
    const { state, call, drop, first, middle, top } = setUp(18)
    const finish = ({ queue, lease, n }: Running, received: number[]) =>
      call('queue.finish', { queue, lease, done: [{ n }], received })
    finish(middle, [first.n])
    state.queues = readQueues([Buffer.concat(encodeQueues(state.queues))])
    assert.deepEqual(call('step:wait', top).ended, [{ n: middle.n, state: 'done' }])
    if (isDropped) drop(top)
    else finish(top, [])
    assert.deepEqual([state.queues.byName.get('leaves')!.dead, state.queues.workflows.steps.size], [+!isDropped, 0])
  }
})

test('a list that is too long for the line is shortened, and does not cost the job its result', () => {
  const { dead, finish, left } = withDeadSteps([{}])
  const others = Array.from({ length: LIMITS.receivedSteps - 1 }, (_, i) => 1e15 + i)
  assert.equal(finish({ received: [1, ...dead, ...others] }).code, 'too_large')
  assert.equal(finish({ received: [...dead, ...others] }, 'x'.repeat(250_000)).status, 'OK')
  assert.deepEqual(left(), [])
})

test("a step has its parent's priority, unless it names its own or must keep its key's order", () => {
  const { steps } = withSteps([{}, { priority: 0 }, { priority: 2 }, { key: 'a' }], 5)
  assert.deepEqual(
    Array.from(steps.jobs.values(), ({ priority }) => priority),
    [5, 0, 2, 0],
  )
})

test('a drop names its leased jobs, and their worker can tell them from retried ones', () => {
  const { call } = createBench()
  const queue = 'q'
  call('queue.set', { queue, serial: true })
  const jobs = Array.from({ length: 5 }, () => call('enqueue', { channel: queue, payload: 0 }).n)
  const { lease } = call('queue.take', { queue, max: 3 })
  assert.deepEqual(call('queue.drop', { queue, jobs: [jobs[0], jobs[3]] }).leased, [jobs[0]])
  assert.deepEqual(call('queue.drop', { queue, jobs: [jobs[4]] }).leased, [])
  call('queue.retry', { queue, jobs: [jobs[1]] })
  const closedIn = (lease: number) =>
    call('queue.extend', { queue, lease, check: true, ask_closed: jobs.slice(0, 3) }).closed
  assert.deepEqual([closedIn(lease), closedIn(lease + 100)], [[jobs[0]], undefined])
})

test('the stored lines of level 18 give the stored state, which still knows its revived parent and its leases', () => {
  const { state, call, top } = createReceivedBench()
  const replay = applyFixture(createBench({}, 18), 'received-level-18.jsonl')
  const queues = readFixture('received-level-18.bin')
  const storage = readFixture('policies-level-18.bin')
  Object.assign(state, { queues: readQueues([queues]), storage: readStorage(storage) })
  for (const one of [state, replay.state])
    assert.deepEqual([Buffer.concat(encodeQueues(one.queues)), ...encodeStorage(one.storage)], [queues, storage])
  const { lease } = state.queues.byName.get('top')!.jobs.get(top.n)!
  call('queue.retry', { queue: 'top', jobs: [top.n] })
  assert.equal(state.queues.byName.get('leaves')!.dead, 1)
  assert.equal(call('queue.finish', { queue: 'top', lease, done: [{ n: top.n }] }).status, 'OK')
  assert.equal(state.queues.byName.get('leaves')!.dead, 0)
})
