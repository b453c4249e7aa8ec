/** Waiting workflows at the caps, and events that come late. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createWaitingBench, sleep, waitFor } from './waiting-state.ts'

test('at its share of waits, a workflow can come back to its own queue with a step that sleeps', () => {
  const { bench, call, state, begin, take, park, wait, finish, signal, addStep } = createWaitingBench()
  state.queues.accepted = 20
  const parents = Array.from({ length: 48 }, () => begin())
  for (const parent of parents) park(parent, waitFor('a'))
  signal(parents[0]!.n, 'a')
  assert.equal(call('enqueue', { channel: 'orders', payload: 0 }).code, 'full')
  const parent = take()
  addStep(parent)
  park(parent)
  const middle = take('steps')
  const n = addStep(middle, 'a', {}, 'orders')
  const step = take()
  assert.equal(step.n, n)
  assert.equal(wait(step, sleep(1000)).status, 'OK')
  park(step)
  bench.now += 1000
  finish(take())
  finish(middle)
  assert.equal(take().n, parent.n)
})

test('when parked parents have filled the links, only they get more', () => {
  const { call, state, begin, take, park, finish, addStep } = createWaitingBench()
  state.queues.accepted = 100
  for (const parent of Array.from({ length: 20 }, () => begin())) {
    addStep(parent)
    park(parent)
  }
  const addNext = (job: ReturnType<typeof take>) =>
    call('step:add', { ...job, to: 'steps', jobs: [{ dedupe: `${job.n}/orders/b`, payload: 0 }] })
  assert.equal(addNext(begin()).reason, 'too_many_steps')
  finish(take('steps'))
  assert.equal(addNext(take()).code, undefined)
})

test('a late adoption links nothing beside packed steps', () => {
  const { bench, state, begin, park, runStep } = createWaitingBench()
  const job = begin()
  const step = runStep(job)
  park(job, waitFor('a'))
  const { rows } = state.queues.waiting
  const adopts = { made: state.queues.byName.get('orders')!.since, parent: job.n, steps: [[step, 1]] }
  bench.apply('queues', { op: 'add', channel: 'steps', now: bench.now, count: 0, adopts })
  assert.deepEqual([state.queues.waiting.rows, state.queues.workflows.steps.size], [rows, 0])
})

test('a parent that is done inherits nothing from a dead step that the same finish makes done', () => {
  const { bench, call, state, begin, take, finish, addStep } = createWaitingBench()
  const { queue, n: parent, lease: first } = begin()
  addStep({ queue, n: parent, lease: first })
  const middle = take('steps')
  const step = addStep(middle, 'a', {}, queue)
  finish(middle)
  call('queue.finish', { queue, lease: first, released: [parent] })
  const { lease, until } = call('queue.take', { queue, max: 2 })
  addStep({ queue, n: step, lease })
  call('queue.set', { queue, attempts: 1 })
  bench.now = until + 1
  call('queue.take', { queue })
  assert.equal(call('queue.finish', { queue, lease, done: [{ n: parent }, { n: step }] }).status, 'OK')
  const restored = readQueues([Buffer.concat(encodeQueues(state.queues))])
  assert.deepEqual([state.queues.workflows.steps.size, restored.workflows.steps.size], [0, 0])
})

test('the drop of a job that its own step has adopted comes to an end', () => {
  const { bench, call, state, begin, take, park, addStep } = createWaitingBench()
  // The job, its take and the event before the step come first.
  const stepAt = bench.lines.length + 4
  const parent = begin({ dedupe: `${stepAt}/steps/a` })
  assert.equal(addStep(parent), stepAt)
  const step = take('steps')
  addStep(step, 'a', {}, 'orders')
  assert.equal(state.queues.workflows.steps.size, 2)
  for (const job of [parent, step]) park(job)
  assert.deepEqual(call('queue.drop', { queue: 'orders', jobs: [parent.n] }).leased, [])
  assert.equal(state.queues.workflows.steps.size, 0)
})
