import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import type { EndedSteps } from '../../../src/protocol/steps.ts'
import { forget } from '../../../src/services/forget.ts'
import { pinnedLinesOf } from '../../../src/services/queues/pinned-lines.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createWatch, LOOK_MS } from '../../../src/services/queues/troubles/watch.ts'
import { signal as signalService } from '../../../src/services/queues/waits/signal.ts'
import { createWaking } from '../../../src/services/queues/waking.ts'
import { createBench, START } from './harness.ts'
import { applyFixture, readFixture } from './stored.ts'
import { createFilledWaitingBench, createWaitingBench, sleep, waitFor } from './waiting-state.ts'

type Tools = ReturnType<typeof createWaitingBench>

const SMALL = { ready: 2, tail: 100, load: 2 }

const inOrder = ({ ended, waits = [] }: EndedSteps): string[] =>
  [...ended, ...waits].sort((a, b) => a.end! - b.end!).map((one) => `${'kind' in one ? one.kind : 'step'} ${one.state}`)

test('a sleeping job has no lease, uses no attempt or running time, and keeps its first deadline', () => {
  const { bench, call, begin, take, park, wait } = createWaitingBench({ attempts: 1, timeout_ms: 1000, concurrency: 1 })
  const job = begin()
  park(job, sleep(5000))
  const { delayed, parked, leased } = call('queues', { queue: 'orders' }).queues[0]
  assert.deepEqual([delayed, parked, leased], [1, 1, 0])
  const [listed] = call('queue.jobs', { queue: 'orders', parked: true }).jobs
  assert.deepEqual([listed.state, listed.parked, listed.due, listed.attempt], ['delayed', START, START + 5000, 0])
  const lines = bench.lines.length
  bench.now += 4999
  assert.equal(take().n, undefined)
  bench.now++
  assert.deepEqual(wait(take(), sleep(9000)).waits, [{ state: 'done', end: 1, until: START + 5000 }])
  assert.equal(bench.lines.length, lines + 1)
})

test('a job is ready at once if its worker has missed an end, or if nothing could wake it', () => {
  const { begin, take, finish, wait, park, signal } = createWaitingBench()
  const job = begin()
  const { ends } = wait(job, waitFor('a'), waitFor('b'))
  signal(job.n, 'a')
  finish(job, 'parked', { after: ends })
  park(take())
  signal(job.n, 'another')
  assert.equal(take().n, undefined)
  signal(job.n, 'b')
  park(take())
  assert.equal(take().n, job.n)
})

test('early signals count once and in their order, and free no name; a closed job takes none', () => {
  const { call, add, take, wait, finish, signal } = createWaitingBench()
  const named = { dedupe: 'x', dedupe_until: 'taken' }
  const n = add(named)
  assert.deepEqual(
    [...'bab'].map((name) => signal(n, name).duplicate),
    [false, false, true],
  )
  add(named)
  assert.equal(call('queues', { queue: 'orders' }).queues[0].waiting, 1)
  const job = take()
  const { waits } = wait(job, waitFor('a', 0), waitFor('b'))
  assert.deepEqual(
    waits.map(({ state, end }: Data) => `${state} ${end}`),
    ['done 2', 'done 1'],
  )
  finish(job)
  assert.deepEqual([signal(n, 'a').reason, signal(999, 'a').reason], ['not_open', 'not_open'])
})

test('of signals that are ordered together, only the first is no duplicate, even once the job has closed', () => {
  const { bench, state, begin, finish } = createWaitingBench()
  const job = begin()
  const request = { queue: 'orders', n: job.n, name: 'vote' }
  const events = Array.from({ length: 1002 }, () => bench.prepare('queue:signal', request))
  const first = bench.lines.length + 1
  for (const { log, body } of events) bench.apply(log, body)
  const isDuplicate = (index: number) => signalService.successAt!(first + index, request, state).duplicate
  assert.deepEqual([0, 1, 2, 1001].map(isDuplicate), [false, true, true, true])
  finish(job)
  // The server remembers the last thousand.
  assert.deepEqual([0, 1, 2, 1001].map(isDuplicate), [false, false, true, true])
})

test('a deadline wins against a later signal or step, although no worker was there', () => {
  const { bench, begin, take, park, wait, read, finish, addStep, signal } = createWaitingBench()
  const job = begin()
  addStep(job)
  park(job, sleep(2000), waitFor('a', 1000))
  bench.now += 1000
  signal(job.n, 'a')
  bench.now += 1000
  finish(take('steps'))
  const woken = take()
  wait(woken, waitFor('a', 1000, 1))
  assert.deepEqual(inOrder(read(woken)), ['signal timeout', 'sleep done', 'step done', 'signal done'])
})

const closings = (queue: string): Record<string, (tools: Tools, n: number) => unknown> => ({
  dropped: ({ call }, n) => call('queue.drop', { queue, jobs: [n] }),
  purged: ({ call }) => call('queue.purge', { queue }),
  'deleted with its queue': ({ call }) => call('queue.delete', { queue }),
  erased: ({ state }, message) => forget(state, { kind: 'message', message }, START),
  'erased with its key': ({ state }) => forget(state, { kind: 'key', channel: queue, key: 'k' }, START),
  'erased with its channel': ({ state }) => forget(state, { kind: 'channel', channel: queue }, START),
})

const STEP_ENDS: ReturnType<typeof closings> = {
  ...closings('steps'),
  done: ({ finish, take }) => finish(take('steps')),
  dead: ({ finish, take }) => finish(take('steps'), 'failed', { error: 'no' }),
  'dead in its lease'({ bench, call, take }) {
    take('steps')
    bench.now += 60_000
    call('(end leases)', { queue: 'steps' })
  },
}

for (const [how, end] of Object.entries(STEP_ENDS))
  test(`a packed parent wakes, and so does a waiting take, when its step is ${how}`, () => {
    const tools = createWaitingBench({}, SMALL)
    const { bench, state, begin, take, park, read, addStep } = tools
    const orders = state.queues.byName.get('orders')!
    park(begin(), sleep(1e9))
    const job = begin()
    const step = addStep(job, 'a', { key: 'k' })
    park(job)
    assert.ok(orders.jobs.packed?.get(job.n))
    const waking = createWaking(1)
    waking.wakes(state.queues, bench.now)
    waking.parkTake(orders, 30_000, bench.now)
    end(tools, step)
    const look = /erased|deleted/.test(how) ? waking.review : waking.wakes
    assert.equal(look(state.queues, bench.now)?.['take orders'], 1)
    assert.equal(read(take()).ended[0].n, step)
  })

for (const [how, close] of Object.entries(closings('orders')))
  for (const where of ['parked', 'in the backlog'])
    test(`nothing stays of a job that is ${where}, and is ${how}`, () => {
      const tools = createWaitingBench({}, SMALL)
      const { bench, state, add, take, park, runStep, signal } = tools
      for (const delay_ms of where === 'parked' ? [1e9] : [0, 0]) add({ delay_ms })
      const n = add({ key: 'k' })
      signal(n, 'early')
      if (where === 'parked') {
        const job = take()
        runStep(job)
        park(job, waitFor('a'))
      }
      assert.equal(state.queues.waiting.rows, where === 'parked' ? 4 : 1)
      if (how === 'dropped') bench.apply('queues', { op: 'drop', queue: 'orders', now: START, jobs: [n], backlog: [n] })
      else close(tools, n)
      assert.deepEqual(state.queues.waiting, { queues: new Set(), rows: 0 })
    })

test('packed steps are no links, keep their lines, and follow erasures and retries', () => {
  const { bench, call, state, begin, take, park, read, runStep, signal } = createWaitingBench()
  const job = begin()
  const steps = [runStep(job, 'a'), runStep(job, 'b')]
  park(job, waitFor('a'), waitFor('b'))
  signal(job.n, 'a')
  assert.equal(state.queues.workflows.steps.size, 0)
  const { pinned } = pinnedLinesOf(state)
  assert.deepEqual([...pinned.get('publications')!], [job.n, ...steps])
  const ops = [...new Set(pinned.get('queues'))].map((n) => JSON.parse(bench.lines[n - 1]!).op)
  assert.deepEqual(ops, ['finish', 'finish', 'wait', 'finish', 'signal'])
  forget(state, { kind: 'message', message: steps[0]! }, START)
  call('queue.retry', { queue: 'orders', jobs: [job.n] })
  const woken = take()
  assert.deepEqual(inOrder(read(woken)), ['step done', 'signal done'])
  park(woken)
  forget(state, { kind: 'channel', channel: 'steps' }, START)
  assert.equal(Buffer.concat(encodeQueues(state.queues)).includes('"steps"'), false)
  signal(job.n, 'b')
  assert.equal(read(take()).ended[0].state, 'erased')
})

test('a retry ends the sleeps of a parked job, and renews only the time-out of which a job has died', () => {
  const { bench, call, begin, take, park, wait, read, finish, signal } = createWaitingBench()
  const { n } = begin()
  const retry = () => call('queue.retry', { queue: 'orders', jobs: [n] }) && take()
  park(retry(), waitFor('caught', 0), sleep(1e9), waitFor('a', 1000), waitFor('b', 1000))
  park(retry())
  bench.now += 1000
  finish(take(), 'failed', { error: 'timed out', final: true, timed_out: 3 })
  signal(n, 'a')
  const job = retry()
  assert.equal(wait(job, waitFor('a', 1000), waitFor('b', 1000)).waits[1].until, START + 2000)
  assert.deepEqual(inOrder(read(job)), ['signal timeout', 'sleep done', 'signal done'])
})

test('a late park counts unless the job is dead, and a woken suspect need not run alone', () => {
  const { bench, call, begin, take, park } = createWaitingBench({ attempts: 2 })
  const late = begin()
  bench.now += 60_000
  assert.equal(call('queue.take', { queue: 'orders', busy: true }).alone, true)
  assert.equal(park(late, sleep(1)).status, 'OK')
  bench.now++
  take()
  bench.now += 60_000
  park(take(), sleep(1, 1))
  bench.now++
  const { lease, jobs } = call('queue.take', { queue: 'orders', busy: true, waits: true })
  assert.deepEqual(jobs, [{ n: late.n, attempt: 2 }])
  bench.now += 60_000
  assert.equal(park({ ...late, lease }).code, 'lease_lost')
})

test('a parked job keeps its position and frees its slot, whatever becomes of the settings', () => {
  const { call, add, begin, take, park, finish, signal } = createWaitingBench({}, SMALL)
  const job = begin({ key: 'k' })
  park(job, waitFor('a'))
  const next = add({ key: 'k' })
  assert.equal(take().n, undefined)
  call('queue.set', { queue: 'orders', serial: true })
  assert.equal(take().n, undefined)
  call('queue.set', { queue: 'orders', serial: false, per_key: 1 })
  const other = take()
  signal(job.n, 'a')
  assert.deepEqual([other.n, take().n], [next, undefined])
  finish(other)
  assert.equal(take().n, job.n)
})

test('an older worker passes over a job that has waited, and is told why it gets no other', () => {
  const { bench, call, add, begin, take, park } = createWaitingBench()
  const job = begin()
  park(job, sleep(0))
  const other = add({ delay_ms: 1 })
  bench.now++
  assert.deepEqual(call('queue.take', { queue: 'orders', max: 5 }).jobs, [{ n: other, attempt: 1 }])
  assert.equal(call('queue.take', { queue: 'orders' }).reason, 'needs_waits')
  assert.equal(take().n, job.n)
})

/** @returns the troubles of the orders during two minutes */
function troublesDuring({ bench, state }: Tools, act: () => unknown = () => {}): string[] {
  const watch = createWatch(() => false)
  const seen = new Set<string>()
  for (const until = bench.now + 120_000; bench.now < until; bench.now += LOOK_MS) {
    act()
    watch.look(state.queues, bench.now)
    for (const { kind, job } of watch.troublesOf(state.queues.byName.get('orders')!, bench.now))
      seen.add(`${kind} ${job}`)
  }
  return [...seen]
}

test('neither parked jobs nor a backlog that is being parked are a trouble', () => {
  const tools = createWaitingBench({ workflow: true })
  for (let left = 24; left > 0; left--) tools.add()
  assert.deepEqual(
    troublesDuring(tools, () => tools.park(tools.take(), waitFor('a'))),
    [],
  )
  assert.deepEqual(troublesDuring(tools), [])
})

for (const serial of [false, true])
  test(`parked jobs that wait for each other by ${serial ? 'order' : 'key'} are a trouble`, () => {
    const tools = createWaitingBench({ serial, workflow: true })
    const { call, begin, take, park, read, addStep } = tools
    const job = begin({ key: 'k' })
    addStep(job)
    const step = take('steps')
    const last = addStep(step, 'a', { key: 'k' }, 'orders')
    park(step)
    assert.equal(read(job).deadlock.step, last)
    park(job)
    assert.deepEqual(troublesDuring(tools), [`deadlock ${job.n}`])
    call('queue.drop', { queue: 'orders', jobs: [last] })
    assert.deepEqual(troublesDuring(tools), [])
  })

test('at its share, a queue refuses new workflows, but the begun ones finish, and other queues go on', () => {
  const { call, state, add, take, park, wait, finish, signal } = createWaitingBench()
  state.queues.accepted = 20
  const numbers = Array.from({ length: 49 }, () => add())
  for (const _ of numbers.slice(1)) park(take(), waitFor('a'))
  assert.equal(wait(take(), waitFor('a')).reason, 'too_many_waits')
  assert.equal(signal(numbers.pop()!, 'a').reason, 'too_many_waits')
  assert.match(call('enqueue', { channel: 'orders', payload: 0 }).description, /too many waits.*signal or drop/)
  for (const n of numbers) assert.equal(signal(n, 'a').status, 'OK')
  call('enqueue', { channel: 'steps', payload: 0 })
  assert.equal(wait(take('steps'), sleep(1)).status, 'OK')
  for (const _ of numbers) {
    const job = take()
    for (const index of [0, 1, 2]) assert.equal(wait(job, sleep(0, index)).status, 'OK')
    finish(job)
  }
  assert.equal(state.queues.waiting.rows, 2)
})

test('bad input and the limits of one job get clear errors', () => {
  const { bench, begin, wait, signal } = createWaitingBench()
  const job = begin()
  assert.match(wait(job, { kind: 'sleep', name: 'a' }).description, /a sleep needs ms/)
  assert.match(signal(job.n, '').description, /name: must not be empty/)
  assert.match(signal(job.n, 'a', 'x'.repeat(300_000)).description, /at most 65536 bytes/)
  for (let index = 0; index < LIMITS.waits.signalsOfJob; index++) signal(job.n, `${index}`)
  assert.equal(signal(job.n, 'a').code, 'too_large')
  wait(job, waitFor('a'))
  assert.equal(signal(job.n, 'a').status, 'OK')
  const waits = Array.from({ length: LIMITS.waits.ofJob - 1 }, (_, index) => sleep(1, index))
  bench.apply('queues', { op: 'wait', queue: 'orders', now: START, lease: job.lease, jobs: [job.n], waits })
  assert.match(wait(job, waitFor('b')).description, /at most 10000 waits/)
})

test('the stored lines of level 17 give the stored state, in which a signal wakes its job', () => {
  const { state, approved, take, read, signal } = createFilledWaitingBench(17)
  const replay = applyFixture(createBench(SMALL, 17), 'waits-level-17.jsonl')
  const stored = readFixture('waits-level-17.bin')
  state.queues = readQueues([stored])
  for (const { queues } of [replay.state, state]) assert.deepEqual(Buffer.concat(encodeQueues(queues)), stored)
  assert.ok(state.queues.byName.get('orders')!.waits!.tables.every(({ size }) => size > 0))
  signal(approved.n, 'approval')
  assert.deepEqual(inOrder(read(take())), ['step done', 'signal done', 'signal done'])
})
