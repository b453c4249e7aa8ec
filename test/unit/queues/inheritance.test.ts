/** Q77 to Q79, Q81: what the end of a job does to its steps, and what its dropper and its worker learn. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { createBench } from './harness.ts'
import { createRevivalBench, deathOf, type Running } from './revival-state.ts'

function setUp(level?: number) {
  const bench = createRevivalBench(level)
  const finish = ({ queue, lease, n }: Running) => bench.call('queue.finish', { queue, lease, done: [{ n }] })
  const drop = ({ queue, n }: Running) => bench.call('queue.drop', { queue, jobs: [n] })
  const leaves = bench.state.queues.byName.get('leaves')!
  return { ...bench, finish, drop, leaves, links: bench.state.queues.workflows.steps }
}

test('a done job drops its dead steps from level 17 on, and their deaths are still reported', () => {
  for (const level of [LEVELS.inheritance - 1, LEVELS.inheritance]) {
    const { call, retry, kill, take, finish, first, middle, leaves } = setUp(level)
    call('channel', { channel: 'reports' })
    call('queue.set', { queue: 'leaves', dead_to: 'reports' })
    retry(first)
    kill(take('leaves'), 'no')
    finish(middle)
    const counts = level < LEVELS.inheritance ? [2, 0, 1] : [0, 2, 1]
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

function withSteps(steps: object[], priority = 0) {
  const bench = createBench()
  bench.call('queue.set', { queue: 'p' })
  bench.call('queue.set', { queue: 's', attempts: 1, lease_ms: 1000 })
  const { n } = bench.call('enqueue', { channel: 'p', payload: 0, priority })
  const { lease } = bench.call('queue.take', { queue: 'p' })
  const jobs = steps.map((step, i) => ({ dedupe: `${n}/p/${i}`, payload: 0, ...step }))
  bench.call('step:add', { queue: 'p', n, lease, to: 's', jobs })
  return { bench, n, lease, steps: bench.state.queues.byName.get('s')! }
}

test('a step that is dead in its lease goes with its done parent, unless an outage may explain that', () => {
  for (const hadOutage of [false, true]) {
    const { bench, n, lease, steps } = withSteps([{}])
    bench.call('queue.take', { queue: 's' })
    if (hadOutage) bench.state.queues.uptime.provenAt = bench.now
    bench.now += 2000
    bench.call('queue.finish', { queue: 'p', lease, done: [{ n }] })
    assert.equal(steps.dropped, hadOutage ? 0 : 1)
  }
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
