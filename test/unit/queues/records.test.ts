/** The rules of workflows (Q98 to Q109). e2e/queues/records has what needs the files. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { forget } from '../../../src/services/forget.ts'
import { createApplication } from '../../../src/services/index.ts'
import { backlogQuestionIn } from '../../../src/services/queues/backlog-question.ts'
import { findDedupe } from '../../../src/services/queues/dedupe-names.ts'
import { expireClosedNames } from '../../../src/services/queues/name-keeping.ts'
import { pinnedLinesOf } from '../../../src/services/queues/pinned-lines.ts'
import { addToHistory, type JobHistory } from '../../../src/services/queues/reads/job-history.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { sourceOf } from '../../../src/services/queues/steps/wait.ts'
import { createWatch } from '../../../src/services/queues/troubles/watch.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'
import { restoreState, stateBytes } from '../../../src/services/snapshot.ts'
import { createBench } from './harness.ts'
import { createFilledRecordBench, createRecordBench, SMALL } from './record-state.ts'
import { applyFixture, readFixture } from './stored.ts'
import { sleep, waitFor } from './waiting-state.ts'

const DAY_MS = 86_400_000
const FINAL = { error: 'declined', final: true }

test('Q98: a queue keeps its kind, and refuses the requests of the other', () => {
  const { call, bench, start, begin, run, wait, finish, queueOf } = createRecordBench()
  assert.equal(call('queue.set', { queue: 'trips', attempts: 3, replace: true }).status, 'OK')
  assert.match(call('queue.set', { queue: 'trips', workflow: false }).description, /has workflows/)
  assert.match(call('queue.set', { queue: 'orders', workflow: true }).description, /is a plain queue/)
  assert.match(call('queue.set', { queue: 'other', channel: 'orders', workflow: true }).description, /own name/)
  assert.equal(bench.apply('queues', { op: 'set', queue: 'orders', now: bench.now, workflow: true }), 'already_exists')
  start()
  const older = call('queue.take', { queue: 'trips', waits: true })
  assert.match(`${older.reason} ${older.description}`, /^wrong_kind .* version 0\.5\.0/)
  bench.apply('queues', { op: 'take', queue: 'trips', now: bench.now, max: 1, waits: true })
  assert.equal(queueOf().leased, 0)
  const job = begin('a', 'orders')
  for (const { reason } of [
    call('queue.take', { queue: 'orders', waits: true, workflow: true }),
    run(job, 'a'),
    wait(job, [sleep(1)], { after: 0 }),
    finish(job, 'diverged', { error: 'x' }),
    finish(job, 'failed', { error: 'x', cause: 1 }),
    call('queue:signal', { queue: 'orders', id: 'a', name: 'x' }),
    call('queue.drop', { queue: 'orders', ids: ['a'] }),
    call('workflow:again', { ...job, payload: 1 }),
    call('workflow:skip', { queue: 'orders', n: job.n }),
  ])
    assert.equal(reason, 'wrong_kind')
})

test('Q99: an id outlasts the ring, also in a backlog, and is remembered after the end', () => {
  const { call, start, take, finish, queueOf, state } = createRecordBench({}, SMALL)
  const ids = ['a', 'b', 'c', 'd', 'e', 'f']
  const numbers = ids.map((id) => start(id).n)
  const flood = (prefix: string): void => {
    for (const id of ids) call('queue.drop', { queue: 'orders', jobs: [start(prefix + id, {}, 'orders').n] })
  }
  flood('first')
  assert.deepEqual(
    ids.map((id) => findDedupe(state.queues, 'trips', id)),
    numbers,
  )
  finish(take())
  assert.equal(start('a').code, 'already_exists')
  flood('second')
  assert.equal(start('a').code, 'already_exists')
  call('queue.purge', { queue: 'trips' })
  assert.equal(queueOf().names, undefined)
  start('g', { dedupe_until: 'closed' })
  finish(take())
  assert.equal(start('g').status, 'OK')
})

test('Q99: the ids of an erased channel are free, although an old one was the last to end', () => {
  const { call, start, begin, finish, state, bench } = createRecordBench()
  const old = begin('old')
  finish(begin('new'))
  finish(old)
  forget(state, { kind: 'channel', channel: 'trips' }, bench.now)
  call('queue.set', { queue: 'trips', workflow: true })
  assert.deepEqual([start('old').status, start('new').status], ['OK', 'OK'])
})

test('Q99: an open job of a plain queue keeps its name from level 18 on, until it closes', () => {
  for (const level of [17, 18]) {
    const { call, state } = createBench({ dedupe: 4 }, level)
    for (const queue of ['subs', 'others']) call('queue.set', { queue })
    const { n } = call('enqueue', { channel: 'subs', payload: 0, dedupe: 'ana', dedupe_until: 'closed' })
    for (let i = 0; i < 9; i++) call('enqueue', { channel: 'others', payload: 0, dedupe: `${i}` })
    assert.equal(call('queue.job', { queue: 'subs', dedupe: 'ana' }).n, level === 17 ? undefined : n)
    call('queue.drop', { queue: 'subs', jobs: [n] })
    assert.equal(state.queues.byName.get('subs')!.names, undefined)
  }
})

/** `subs` loads two jobs, and the ring has four names. */
function createBacklogBench(sizes: Partial<Sizes> = {}, level?: number) {
  const bench = createBench({ ...SMALL, ...sizes }, level)
  const { call, state } = bench
  for (const queue of ['subs', 'others']) call('queue.set', { queue })
  const add = (dedupe?: string, job: Data = {}) => call('enqueue', { channel: 'subs', payload: 0, dedupe, ...job })
  const flood = (): void => {
    for (let left = SMALL.dedupe; left > 0; left--) {
      const { n } = call('enqueue', { channel: 'others', payload: 0, dedupe: `${bench.lines.length}` })
      call('queue.drop', { queue: 'others', jobs: [n] })
    }
  }
  const drop = (n: number): void => {
    const question = backlogQuestionIn(call('queue.drop', { queue: 'subs', jobs: [n] }))
    question?.confirm(new Set(question.jobs))
    if (question !== undefined) call('queue.drop', { queue: 'subs', jobs: [n] })
  }
  const known = (names: string[]): string[] => names.filter((name) => findDedupe(state.queues, 'subs', name) > 0)
  for (const _ of [1, 2]) add()
  return { bench, call, state, add, flood, drop, known }
}

test('Q99: at level 18, a plain job keeps its name in a backlog and a snapshot, and a closed one does not', () => {
  const { call, state, add, flood, drop, known } = createBacklogBench({}, 18)
  const names = ['open', 'dropped early', 'dropped late', 'urgent']
  const [, early, late, urgent] = names.map((name) => add(name, name === 'urgent' ? { priority: 1 } : {}).n)
  for (const n of [early, urgent]) drop(n)
  state.queues = readQueues([Buffer.concat(encodeQueues(state.queues))])
  flood()
  assert.deepEqual([known(names), add('open').code], [['open', 'dropped late'], 'already_exists'])
  drop(late)
  assert.deepEqual(known(names), ['open'])
  assert.deepEqual(readQueues([Buffer.concat(encodeQueues(state.queues))]).naming.others, 1)
  call('queue.purge', { queue: 'subs' })
  assert.deepEqual([known(names), state.queues.naming.others], [[], 0])
})

test('Q99: a name from below level 18 stays if its job is loaded', () => {
  const { state, add, flood, known } = createBacklogBench({ ready: 3 }, 17)
  for (const name of ['loaded', 'in the backlog']) add(name)
  state.level = 18
  add('later')
  state.queues = readQueues([Buffer.concat(encodeQueues(state.queues))])
  flood()
  assert.deepEqual(known(['loaded', 'in the backlog', 'later']), ['loaded', 'later'])
})

test('Q99: at level 18, a new queue keeps the names of older messages, unless their channel was erased', () => {
  for (const isErased of [false, true]) {
    const { bench, call, state, add, flood, known } = createBacklogBench({}, 18)
    add('old')
    if (isErased) forget(state, { kind: 'channel', channel: 'subs' }, bench.now)
    else call('queue.delete', { queue: 'subs' })
    state.channels.add('subs')
    call('queue.set', { queue: 'subs', from: 0 })
    flood()
    assert.deepEqual(known(['old']), isErased ? [] : ['old'])
  }
})

test('Q10, Q99: a queue refuses named jobs, and later named follow-ups, before an open job would lose its name', () => {
  for (const workflow of [false, true]) {
    const { call, state } = createBacklogBench({ packed: 300 })
    state.queues.accepted = 16
    call('queue.set', { queue: 'long', workflow })
    const names: string[] = []
    const fill = (add: (dedupe: string) => Data): unknown => {
      for (let reply = add(`${names.length}`); names.length < 200; reply = add(`${names.length}`))
        if (reply.code === undefined) names.push(`${names.length}`)
        else return reply.code
      return 'never refused'
    }
    assert.equal(
      fill((dedupe) => call('enqueue', { channel: 'long', payload: 0, dedupe })),
      'full',
    )
    const accepted = names.length
    const sendOn = (dedupe: string): Data => {
      call('enqueue', { channel: 'others', payload: 0 })
      const { lease, jobs } = call('queue.take', { queue: 'others' })
      const send = [{ channel: 'long', payload: 0, dedupe }]
      return call('queue.finish', { queue: 'others', lease, done: [{ n: jobs[0].n }], send })
    }
    assert.deepEqual([fill(sendOn), names.length > accepted, sendOn('0').status], ['unavailable', true, 'OK'])
    for (const dedupe of 'abcdefgh')
      assert.equal(call('enqueue', { channel: 'others', payload: 0, dedupe }).status, 'OK')
    assert.ok(names.every((name) => findDedupe(state.queues, 'long', name) > 0))
    call('queue.purge', { queue: 'long' })
    assert.equal(call('enqueue', { channel: 'long', payload: 0, dedupe: 'new' }).status, 'OK')
    call('queue.delete', { queue: 'long' })
    assert.deepEqual([state.queues.naming.ids, state.queues.naming.granted.ids], [0, 0])
  }
})

test('Q119: only its own queue pushes out the name of a closed job, the oldest first, also after a snapshot', () => {
  const { call, state } = createBench({ dedupe: 4, packed: 1200 })
  const use = (queue: string, count: number, prefix = ''): string[] => {
    call('queue.set', { queue })
    return Array.from({ length: count }, (_, i) => {
      call('queue.drop', { queue, jobs: [call('enqueue', { channel: queue, payload: 0, dedupe: prefix + i }).n] })
      return prefix + i
    })
  }
  const known = (queue: string, names: string[]): string[] =>
    names.filter((name) => findDedupe(state.queues, queue, name) > 0)
  const ofFirst = use('first', 90)
  const ofHog = use('hog', 500)
  for (const queue of ['third', 'fourth', 'fifth']) use(queue, 100)
  const { granted } = state.queues.naming
  const restored = createApplication().create()
  restoreState(stateBytes(state), restored)
  state.queues = restored.queues
  assert.deepEqual([state.queues.naming.granted, state.queues.naming.isLasting], [granted, true])
  assert.ok(granted.others <= 200)
  assert.deepEqual(known('first', ofFirst), ofFirst)
  const left = known('hog', ofHog)
  assert.deepEqual([left, left.length > 45], [ofHog.slice(-left.length), true])
  const later = use('first', 10, 'later ')
  assert.ok(known('first', [...ofFirst, ...later]).length >= 80)
})

test('the fixture with the names of closed jobs keeps its meaning and its bytes', () => {
  const bytes = readFixture('closed-names-level-19.bin')
  const queues = readQueues([bytes])
  assert.deepEqual(
    ['old', 'newer', 'newest', 'other'].map((name) => findDedupe(queues, 'mails', name) > 0),
    [true, true, true, false],
  )
  assert.deepEqual([queues.naming.granted.others, Buffer.concat(encodeQueues(queues))], [2, bytes])
})

test("Q119: the name of a closed job ends with its channel's retention, and gives its memory back", () => {
  const { call, state } = createBench({ dedupe: 1 })
  call('queue.set', { queue: 'short', keep_ms: 3_600_000 })
  const [, second] = ['old', 'newer', 'newest'].map((dedupe) => {
    const { n } = call('enqueue', { channel: 'short', payload: 0, dedupe })
    call('queue.drop', { queue: 'short', jobs: [n] })
    return n
  })
  const knownAt = (position: number, age: number): boolean[] => {
    state.storage.calendar = [[position, 0, age]]
    expireClosedNames(state)
    return ['old', 'newer'].map((name) => findDedupe(state.queues, 'short', name) > 0)
  }
  assert.deepEqual(knownAt(second + 9, 3_599_999), [true, true])
  assert.deepEqual(knownAt(second, 3_600_000), [false, true])
  assert.deepEqual([knownAt(second + 9, 3_600_000), state.queues.naming.granted.others], [[false, false], 0])
})

test("Q44: a name that the ring forgets is looked for only in its channel's queues", (t) => {
  const { state, flood } = createBacklogBench()
  const has = t.mock.method(state.queues.byName.get('subs')!.jobs, 'has')
  for (const _ of [1, 2]) flood()
  assert.equal(has.mock.callCount(), 0)
})

test('Q100: a run keeps its first value, and needs the lease', () => {
  const { begin, run, take, retry, outcomes, bench } = createRecordBench()
  const job = begin()
  assert.deepEqual(run(job, 'a', { result: 1 }), { status: 'OK', ends: 1, final: 0, state: 'done', end: 1 })
  const { length } = bench.lines
  assert.deepEqual([run(job, 'a', FINAL).state, bench.lines.length], ['done', length])
  assert.equal(run(job, 'a', { index: 1 }).end, 2)
  const late = bench.prepare('workflow:run', { ...job, name: 'b' })
  retry('trips', job.n)
  assert.equal(bench.apply(late.log, late.body), 'lease_lost')
  assert.deepEqual(outcomes(take()), ['run done 1', 'run done 2'])
})

test("Q106: a failed run wakes its workflow after the back-off, until it has used the queue's attempts", () => {
  const { begin, run, park, take, record, bench } = createRecordBench({ attempts: 3 })
  let job = begin()
  for (const attempt of [1, 2]) {
    const { state, wait_ms, until } = run(job, 'a', { error: 'busy', attempt })
    assert.deepEqual([state, until, Math.floor(wait_ms / 1000)], ['open', bench.now + wait_ms, attempt])
    assert.equal(run(job, 'a', { error: 'the same attempt', attempt }).attempt, attempt)
    park(job)
    bench.now = until - 1
    assert.equal(take().n, undefined)
    bench.now = until
    job = take()
    assert.equal(record(job).entries[0].wait_ms, 0)
  }
  assert.equal(run(job, 'a', { error: 'busy', attempt: 3 }).state, 'failed')
})

test('Q106: each kind of progress gives the attempts back, and making a failure final does not', () => {
  const tools = createRecordBench({ backoff_ms: 0 })
  const { begin, take, finish, run, wait, addStep, queueOf } = tools
  let job = begin()
  const progress = [() => run(job, 'a'), () => wait(job, [sleep(DAY_MS)]), () => addStep(job, 'a'), () => {}]
  for (const goOn of progress) {
    goOn()
    if (goOn === progress[3]) finish(job, 'parked', { after: 0 })
    else finish(job, 'failed', { error: 'a passing fault' })
    job = take()
  }
  finish(job, 'failed', { error: 'once' })
  job = take()
  run(job)
  wait(job, [sleep(DAY_MS)])
  finish(job, 'failed', { error: 'twice' })
  assert.equal(queueOf().dead, 1)
})

test('Q101: the retry of a dead workflow reopens each kind of failure from which it has not gone on', () => {
  const { call, begin, run, wait, failStep, addStep, die, retry, outcomes, take } = createRecordBench()
  const job = begin()
  run(job, 'caught', FINAL)
  run(job, 'fallback', { after: 1 })
  run(job, 'book', { ...FINAL, after: 2 })
  wait(job, [waitFor('approval', 0)], { after: 2 })
  const charge = failStep(job, 'charge')
  call('queue.drop', { queue: 'steps', jobs: [addStep(job, 'dropped')] })
  run(job, 'beside them', { after: 2 })
  const before = outcomes(job)
  retry('trips', job.n)
  assert.deepEqual(outcomes(job), before, 'a living workflow keeps all')
  die(take(), 3)
  assert.equal(retry('trips', job.n).status, 'OK')
  assert.deepEqual(outcomes(job), ['run failed 1', 'run done 2', 'step open 0', 'run done 7'])
  assert.equal(take('steps').n, charge)
})

test('Q102, Q103: a saga that has compensated stays as it is, and its undo does not wait behind the dead step', () => {
  const { call, begin, failStep, addStep, take, finish, die, retry, outcomes, queueOf } = createRecordBench()
  const job = begin('lisbon')
  const charge = failStep(job, 'charge', { key: 'ana' })
  assert.match(retry('steps', charge).description, /only a retry of that workflow/)
  assert.deepEqual(retry('steps', charge, { skip_final: true }).skipped, [charge])
  const undo = addStep(job, 'undo', { after: 1 }, { key: 'ana' })
  const taken = take('steps')
  assert.deepEqual([taken.n, queueOf('steps').dead], [undo, 0])
  finish(taken)
  die(job, 1)
  const { code, reason, description } = call('queue.retry', { queue: 'trips', ids: ['lisbon'] })
  assert.deepEqual([code, reason], ['bad_request', 'final'])
  assert.match(description, /has gone on after the failure/)
  assert.deepEqual(outcomes(job), ['step dead 1', 'step done 2'])
})

test('Q101, Q102: no drop, purge, late result or late retry changes the failure of a step', () => {
  const { call, bench, begin, failStep, addStep, take, finish, outcomes } = createRecordBench()
  const job = begin()
  call('queue.drop', { queue: 'steps', jobs: [failStep(job, 'dropped')] })
  const slow = addStep(job, 'slow')
  const taken = take('steps')
  const late = bench.prepare('queue.retry', { queue: 'steps', jobs: [slow] })
  bench.now += 30_001
  call('(end leases)', { queue: 'steps' })
  assert.equal(finish(taken).code, 'lease_lost')
  assert.equal(bench.apply(late.log, late.body), 'bad_request')
  call('queue.purge', { queue: 'steps' })
  assert.deepEqual(outcomes(job), ['step dead 1', 'step dead 2'])
})

test('Q101: a step keeps its error if a deadline of its workflow has passed when it dies', () => {
  const { call, bench, begin, wait, addStep, take, finish, run } = createRecordBench()
  const job = begin()
  addStep(job, 'charge')
  wait(job, [sleep(1000)])
  bench.now += 1000
  finish(take('steps'), 'failed', { error: 'declined' })
  const diedAt = bench.lines.length
  run(job, 'undo', { after: 2 })
  assert.equal(sourceOf(call('step:wait', job).ended[0]).line, diedAt)
})

test('Q102: parking closes a dead step only if that blocks a key', () => {
  const { begin, failStep, addStep, park, take, record, queueOf } = createRecordBench()
  const job = begin()
  addStep(job, 'first', {}, { key: 'ana' })
  const second = addStep(job, 'second', {}, { key: 'ana' })
  failStep(job, 'second')
  failStep(job, 'without a key')
  park(job)
  assert.deepEqual([take('steps').n, record(job).final, queueOf('steps').dead], [second, 1, 1])
})

test('Q103: a dead child workflow goes on from its record, unless its failure is final or it was dropped', () => {
  for (const fate of ['retriable', 'final', 'dropped']) {
    const { call, begin, addStep, take, run, die, retry, outcomes } = createRecordBench()
    const parent = begin()
    addStep(parent, 'leg', { to: 'legs' })
    const child = take('legs')
    run(child, 'book')
    run(child, 'charge', { ...FINAL, after: 1 })
    if (fate === 'final') run(child, 'cancel', { after: 2 })
    die(child, 2)
    die(parent, 1)
    if (fate === 'dropped') call('queue.drop', { queue: 'legs', jobs: [child.n] })
    assert.equal(retry('trips', parent.n).reason, fate === 'retriable' ? undefined : 'final')
    if (fate === 'retriable') assert.deepEqual(outcomes(take('legs')), ['run done 1'])
  }
})

test("Q102: the retry of a plain step's own step does not revive it under a workflow", () => {
  const { begin, addStep, take, failStep, finish, retry } = createRecordBench({}, {}, 18)
  addStep(begin(), 'order', { to: 'orders' })
  const order = take('orders')
  const charge = failStep(order, 'charge')
  finish(order, 'failed', { error: `job ${charge} of queue "steps" is dead` })
  assert.equal(retry('steps', charge).reason, 'final')
})

test('Q104: each wait takes one signal, and a dedupe covers a double click', () => {
  const { begin, wait, signal, outcomes, park, take } = createRecordBench()
  const job = begin('agent')
  const { n } = job
  assert.deepEqual(signal('agent', 'ok', { dedupe: '1' }), { status: 'OK', duplicate: false, n, taken: false })
  assert.deepEqual(signal('agent', 'ok', { dedupe: '1' }), { status: 'OK', duplicate: true, n, taken: false })
  wait(job, [waitFor('ok'), waitFor('ok', undefined, 1), waitFor('ok', undefined, 2)])
  assert.deepEqual(outcomes(job), ['signal done 1', 'signal open 0', 'signal open 0'])
  park(job)
  assert.equal(signal('agent', 'ok').taken, true)
  wait(take(), [waitFor('ok', undefined, 3)])
  signal('agent', 'ok')
  assert.deepEqual(outcomes(job), ['signal done 1', 'signal done 2', 'signal open 0', 'signal done 3'])
  assert.equal(signal('nobody', 'ok').reason, 'not_open')
})

test('the history lists a double click once, although both requests were stored', () => {
  const job = { n: 1, workflow: true, history: [] } as unknown as JobHistory
  for (const [now, dedupe] of ['a', 'a', 'b', undefined, undefined].entries())
    addToHistory(job, { op: 'signal', name: 'ok', now, dedupe })
  assert.deepEqual(
    job.history.map(({ timestamp }) => timestamp),
    [0, 2, 3, 4],
  )
})

test('Q105: a workflow begins again with its id and unheard signals, and without its record', () => {
  const { call, begin, wait, signal, run, failStep, addStep, take, record, outcomes, queueOf } = createRecordBench()
  const job = begin('sub')
  const names = ['heard', 'lost', 'unseen', 'unread']
  wait(
    job,
    names.slice(0, 3).map((name) => waitFor(name)),
  )
  for (const name of names) signal('sub', name, { dedupe: 'click' })
  run(job, 'charge')
  const mail = failStep(job, 'mail')
  call('workflow:again', { ...job, after: 2, payload: 2, withdraw: [{ name: 'lost' }] })
  assert.equal(run(job, 'late').code, 'lease_lost')
  const next = take()
  assert.deepEqual([next.n, record(job).round, outcomes(job), queueOf('steps').dead], [job.n, 1, ['again done 0'], 0])
  assert.equal(signal('sub', 'heard', { dedupe: 'click' }).duplicate, true)
  wait(
    next,
    names.map((name) => waitFor(name)),
  )
  assert.deepEqual(outcomes(job).slice(1), ['signal open 0', 'signal done 1', 'signal done 2', 'signal done 3'])
  const again = addStep(next, 'mail')
  assert.deepEqual([take('steps').n, again > mail], [again, true])
})

test('Q107: a diverged workflow is a trouble, and if it stays, only a retry gives it to a worker', () => {
  const { call, bench, begin, wait, finish, signal, take, retry, queueOf } = createRecordBench({ attempts: 1 })
  const job = begin('a')
  wait(job, [sleep(1000), waitFor('go')])
  finish(job, 'diverged', { error: 'the record has the step "charge"', stays: true })
  signal('a', 'go')
  bench.now += DAY_MS
  assert.equal(take().n, undefined)
  assert.deepEqual(createWatch(() => false).troublesOf(queueOf(), bench.now), [{ kind: 'diverged', job: job.n }])
  const [{ state, diverged }] = call('queue.jobs', { queue: 'trips', diverged: true }).jobs
  assert.deepEqual([state, diverged, call('queues', { queue: 'trips' }).queues[0].diverged], ['delayed', true, 1])
  retry('trips', job.n)
  assert.deepEqual([take().n, call('queue.jobs', { queue: 'trips', diverged: true }).jobs], [job.n, []])
})

test('Q107: the pause of a diverged workflow doubles from 5 s to an hour, and no signal ends it', () => {
  const { bench, begin, wait, finish, signal, take } = createRecordBench({ attempts: 1 })
  let job = begin('a')
  wait(job, [waitFor('go')])
  for (const seconds of [5, 5, 10, 20, 40, 80, 160, 320, 640, 1280, 2560, 3600, 3600]) {
    finish(job, 'diverged', { error: 'the record has the step "charge"' })
    signal('a', 'go')
    bench.now += 1000 * seconds - 1
    assert.equal(take().n, undefined)
    bench.now += 1
    job = take()
    assert.notEqual(job.n, undefined)
  }
})

test('a retry ends no sleep of a workflow, and workflow:skip lets one deadline pass', () => {
  const { call, begin, wait, run, park, take, retry, outcomes, record } = createRecordBench()
  const skip = (name?: string) => call('workflow:skip', { queue: 'trips', id: 'a', name })
  const job = begin('a')
  wait(job, [sleep(2 * DAY_MS), waitFor('approval', 3 * DAY_MS), waitFor('cancel')])
  run(job, 'flaky', { error: 'busy', delay_ms: DAY_MS })
  park(job)
  retry('trips', job.n)
  park(take())
  skip('approval')
  assert.deepEqual(outcomes(job), ['sleep open 0', 'signal timeout 1', 'signal open 0', 'run open 0'])
  park(take())
  skip()
  assert.deepEqual([take().n, record(job).entries[3].wait_ms], [job.n, 0])
  skip()
  assert.deepEqual(
    [outcomes(job)[0], skip().reason, skip('cancel').reason],
    ['sleep done 2', 'not_waiting', 'not_waiting'],
  )
})

test('the record comes in pages, and a take says which jobs have one', () => {
  const { call, start, begin, run, wait, finish } = createRecordBench({}, {}, 18)
  const job = begin()
  for (let index = 0; index < LIMITS.historyItems - 1; index++) run(job, 'turn', { index })
  wait(job, [sleep(1), sleep(1, 1), sleep(1, 2)])
  const first = call('workflow:record', job)
  const second = call('workflow:record', { ...job, from: first.next })
  assert.deepEqual(
    [first.entries.length, second.entries.map(({ index }: { index: number }) => index), second.next],
    [1000, [1, 2], null],
  )
  const order = begin('a', 'orders')
  wait(order, [sleep(0)])
  for (const held of [job, order]) finish(held, 'parked', { after: 99 })
  const { n } = start()
  start('b', {}, 'orders')
  assert.deepEqual(call('queue.take', { queue: 'trips', max: 2, waits: true, workflow: true }).fresh, [n])
  const takeOrder = () => call('queue.take', { queue: 'orders', waits: true }).resumed
  assert.deepEqual([takeOrder(), takeOrder()], [[order.n], undefined])
})

test('beyond its share of memory, a queue starts no workflow, and still stores the runs of the others', () => {
  const { call, state, start, take, run } = createRecordBench()
  state.queues.accepted = 2
  for (const _ of [1, 2]) start()
  const [job, waiting] = [take(), take()]
  for (let index = 0; index < 12; index++) assert.equal(run(job, 'turn', { index }).state, 'done')
  assert.deepEqual([start().code, call('workflow:record', waiting).code], ['full', 'full'])
  assert.equal(call('workflow:record', job).entries.length, 12)
})

test('Q108: the lines of a record are pinned, and no row stays of a workflow that is dropped, purged or erased', () => {
  for (const end of ['queue.drop', 'queue.purge', 'erasure']) {
    const { call, bench, state, endless } = createFilledRecordBench()
    const pinned = pinnedLinesOf(state).pinned.get('queues')!
    for (const text of ['"month":2', '9.5', 'ECONNRESET', '"click"', 'quoting', 'the record has run'])
      assert.ok(pinned.includes(1 + bench.lines.findIndex((line) => line.includes(text))), text)
    const jobs = [endless.n, findDedupe(state.queues, 'trips', 'dead')]
    if (end === 'erasure') for (const message of jobs) forget(state, { kind: 'message', message }, bench.now)
    else call(end, { queue: 'trips', jobs })
    const { waits, names } = state.queues.byName.get('trips')!
    assert.deepEqual([waits, names, state.queues.byName.get('legs')!.waits], [undefined, undefined, undefined])
  }
})

test('Q109: a plain parent keeps a failure that it has caught, which only a retry by number changes', () => {
  const { call, begin, failStep, addStep, take, finish, retry, outcomes } = createRecordBench({}, {}, 18)
  const job = begin('a', 'orders')
  const [dropped, retried, unheard] = ['a', 'b', 'c'].map((name) => failStep(job, name)) as [number, number, number]
  const blocking = failStep(job, 'charge', { key: 'ana' })
  const undo = addStep(job, 'undo', { received: [dropped, retried, blocking] }, { key: 'ana' })
  const taken = take('steps')
  assert.equal(taken.n, undo)
  finish(taken)
  call('queue.drop', { queue: 'steps', jobs: [dropped] })
  assert.deepEqual(call('queue.retry', { queue: 'steps', jobs: [retried, unheard], skip_final: true }).skipped, [
    retried,
  ])
  assert.deepEqual(outcomes(job), ['step dead 1', 'step dead 2', 'step open 0', 'step dead 4', 'step done 5'])
  retry('steps', retried)
  assert.equal(outcomes(job)[1], 'step open 0')
})

test('Q109: a failure is also kept if it is a last lease that has run out, and no take has ended that lease', () => {
  const { call, bench, begin, addStep, take, finish, retry, outcomes } = createRecordBench({}, {}, 18)
  const job = begin('a', 'orders')
  const charge = addStep(job, 'charge', {}, { key: 'ana' })
  const crashed = take('steps')
  bench.now += 30_001
  assert.equal(call('step:wait', job).ended[0].state, 'dead')
  const undo = addStep(job, 'undo', { received: [charge] }, { key: 'ana' })
  assert.equal(finish(crashed).code, 'lease_lost')
  assert.equal(retry('steps', charge, { skip_final: true }).code, 'not_found')
  assert.deepEqual([take('steps').n, outcomes(job)[0]], [undo, 'step dead 1'])
})

test('Q109: a retry of all dead jobs that is overtaken by their parent is repeated, and then skips the step', () => {
  const { bench, begin, failStep, addStep, retry } = createRecordBench({}, {}, 18)
  const job = begin('a', 'orders')
  const charge = failStep(job, 'charge')
  const late = bench.prepare('queue.retry', { queue: 'steps', jobs: [charge], skip_final: true })
  addStep(job, 'second card', { received: [charge] })
  assert.equal(bench.apply(late.log, late.body), 'unavailable')
  assert.deepEqual(retry('steps', charge, { skip_final: true }).skipped, [charge])
})

test('the stored lines of level 18 give the stored state, in which a workflow goes on', () => {
  const { state, endless, order, outcomes, signal, take } = createFilledRecordBench(18)
  const replay = applyFixture(createBench(SMALL, 18), 'records-level-18.jsonl')
  const stored = readFixture('records-level-18.bin')
  state.queues = readQueues([stored])
  for (const { queues } of [replay.state, state]) assert.deepEqual(Buffer.concat(encodeQueues(queues)), stored)
  assert.equal(findDedupe(state.queues, 'orders', 'a name that the ring forgets'), order.n)
  assert.deepEqual(outcomes(order), ['step dead 1', 'step dead 2', 'signal open 0'])
  signal('endless', 'approval')
  assert.equal(take().n, endless.n)
  assert.deepEqual(outcomes(endless), [
    ...['again done 0', 'run done 1', 'step dead 2', 'run open 0'],
    ...['signal done 3', 'sleep done 4', 'signal done 5'],
  ])
})
