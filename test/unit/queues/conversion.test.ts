/** Plain parents are kept, and then converted (Q110 to Q115). e2e/queues/converting has what needs the files. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { describeRemoval } from '../../../src/client/queues/upgrade/plain-steps.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import type { RecordEntry } from '../../../src/protocol/records.ts'
import { describePlainOperation } from '../../../src/services/queues/conversion/kept.ts'
import { stepQuestionIn } from '../../../src/services/queues/conversion/unlinked.ts'
import { findDedupe } from '../../../src/services/queues/dedupe-names.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createWatch } from '../../../src/services/queues/troubles/watch.ts'
import { createBench } from './harness.ts'
import { createPlainBench } from './plain-state.ts'
import { SMALL } from './record-state.ts'
import { sleep, waitFor } from './waiting-state.ts'

const BEFORE = LEVELS.conversions - 1
const UPGRADE_STEP = /compasso queue convert orders, .*client\.workflow.*CHANGELOG\.md#steps-in-plain-queues/
const queue = 'orders'

test('Q110: a plain queue begins no step or wait, and says what to do', () => {
  const { bench, call, begin, add, rise, wait, signal, runStep, outcomes } = createPlainBench()
  const job = begin()
  const known = runStep(job, 'known')
  const other = add()
  rise()
  const { length } = bench.lines
  const step = (name: string) =>
    call('step:add', { ...job, to: 'steps', jobs: [{ dedupe: `${job.n}/orders/${name}`, payload: 0 }] })
  const refusals = [step('new'), wait(job, [sleep(1)]), signal(other)]
  assert.deepEqual(
    refusals.map(({ code, reason }) => `${code} ${reason}`),
    ['already_exists wrong_kind', 'already_exists wrong_kind', 'bad_request wrong_kind'],
  )
  for (const { description } of [...refusals, call('queue.set', { queue, workflow: true })])
    assert.match(description, UPGRADE_STEP)
  assert.deepEqual([step('known').ns, bench.lines.length, outcomes(job)], [[known], length, ['step done 1']])
})

test('Q111: workers pass over any number of kept jobs, which use no attempt, and run after the conversion', () => {
  const { bench, call, begin, add, rise, convert, take, finish, wait, park, signal, runStep, release, queueOf } =
    createPlainBench()
  const kept = Array.from({ length: 400 }, () => {
    const job = begin()
    wait(job, [sleep(1000)])
    park(job)
    return job.n
  })
  const withStep = begin()
  runStep(withStep, 'a')
  release(withStep)
  const withSignal = add()
  signal(withSignal)
  kept.push(withStep.n, withSignal)
  rise()
  bench.now += 1000
  for (const waits of [false, undefined, true]) {
    const n = add()
    const { lease, jobs, warning } = call('queue.take', { queue, max: 10, waits })
    assert.deepEqual(jobs, [{ n, attempt: 1 }])
    assert.match(warning, UPGRADE_STEP)
    finish({ queue, lease, n })
  }
  const { length } = bench.lines
  assert.deepEqual([take(queue).n, bench.lines.length], [undefined, length])
  const troubles = () => createWatch(() => false).troublesOf(queueOf(queue), bench.now)
  assert.deepEqual(troubles(), [{ kind: 'unconverted' }])
  assert.ok(queueOf(queue).jobs.packed!.size > 0)

  convert()
  assert.deepEqual(troubles(), [])
  call('queue.set', { queue, attempts: 2 })
  const { jobs, fresh, warning } = call('queue.take', { queue, max: 1000, waits: true, workflow: true })
  assert.deepEqual([jobs, fresh, warning], [kept.map((n) => ({ n, attempt: 1 })), [withSignal], undefined])
})

for (const { name, settings, passes } of [
  { name: 'its key', settings: {}, passes: true },
  { name: 'a serial queue', settings: { serial: true }, passes: false },
])
  test(`Q111: no job overtakes a kept one in ${name}`, () => {
    const { add, rise, convert, take, finish, runStep, release } = createPlainBench(settings)
    const [first, second, other] = [add({ key: 'ana' }), add({ key: 'ana' }), add()]
    const job = take(queue)
    runStep(job, 'a')
    release(job)
    rise()
    const passing = take(queue)
    assert.equal(passing.n, passes ? other : undefined)
    if (passes) finish(passing)
    assert.equal(take(queue).n, undefined)
    convert()
    const converted = take(queue)
    finish(converted)
    assert.deepEqual([converted.n, take(queue).n], [first, second])
  })

test('before the rise, only a worker that can replay a job gets one from a queue with plain parents', () => {
  const { call, begin, take, finish, add, runStep, release } = createPlainBench()
  const job = begin()
  runStep(job, 'a')
  release(job)
  const { code, reason, description } = call('queue.take', { queue, waits: false })
  assert.deepEqual([code, reason], ['unavailable', 'needs_waits'])
  assert.match(description, UPGRADE_STEP)
  assert.match(call('queue:convert', { queue }).description, /needs level 19/)
  finish(take(queue))
  const n = add()
  assert.deepEqual(call('queue.take', { queue, waits: false }).jobs, [{ n, attempt: 1 }])
})

test('Q112: a conversion waits for running leases, ends the others, and can be repeated', () => {
  const { bench, call, state, begin, rise, convert, take, finish, runStep } = createPlainBench({ attempts: 2 })
  rise()
  const late = bench.prepare('queue:convert', { queue })
  state.level = BEFORE
  const job = begin()
  runStep(job, 'a')
  rise()
  assert.match(call('queue:convert', { queue }).description, /has leased jobs.*stop its workers/)
  assert.equal(bench.apply(late.log, late.body), 'already_exists')
  bench.now += 3_600_000
  convert()
  assert.equal(finish(job).code, 'lease_lost')
  assert.equal(take(queue).n, job.n)
  assert.deepEqual(call('queue:convert', { queue }), { status: 'OK', existed: true })
  assert.deepEqual([bench.apply(late.log, late.body), state.queues.byName.get(queue)!.leased], [null, 1])
  assert.equal(call('queue:convert', { queue: 'missing' }).reason, 'unknown_queue')
})

test('an AMQP queue is converted only if its jobs would otherwise never end', () => {
  const { call, state, begin, rise, convert, runStep, release } = createPlainBench()
  state.storage.policies.declared = new Set([queue, 'steps'])
  const job = begin()
  runStep(job, 'a')
  release(job)
  rise()
  assert.match(call('queue:convert', { queue: 'steps' }).description, /is an AMQP queue/)
  convert()
})

test('Q113: a name becomes an id, also in a backlog, and a job without one keeps its number', () => {
  const { call, state, start, add, convert, take, finish, wait, signal } = createPlainBench({}, SMALL)
  const ids = ['a', 'b', 'c', 'd', 'e', 'f']
  const numbers = [...ids.map((id) => start(id, {}, queue).n), add()]
  signal(numbers.at(-1)!)
  convert()
  for (const id of ids) start(id, {}, 'steps')
  assert.deepEqual(
    ids.map((id) => findDedupe(state.queues, queue, id)),
    numbers.slice(0, -1),
  )
  assert.deepEqual(readQueues([Buffer.concat(encodeQueues(state.queues))]).naming.ids, state.queues.naming.ids)
  assert.equal(call('queue.drop', { queue, ids: ['a'] }).status, 'OK')
  for (const _ of ids.slice(1)) finish(take(queue))
  const last = take(queue)
  assert.deepEqual([last.n, wait(last, [waitFor('approval')]).waits[0].state], [numbers.at(-1), 'done'])
})

test('Q113: a parked job keeps its deadline', () => {
  const { bench, begin, convert, take, wait, park } = createPlainBench()
  const job = begin()
  wait(job, [sleep(5000)])
  park(job)
  convert()
  assert.equal(take(queue).n, undefined)
  bench.now += 5000
  assert.equal(take(queue).n, job.n)
})

for (const when of ['before', 'after'])
  test(`Q114: one approval, sent ${when} the rise, pays once`, () => {
    const { begin, rise, convert, take, wait, park, signal, outcomes } = createPlainBench()
    const job = begin()
    wait(job, [waitFor('approval')])
    park(job)
    if (when === 'after') rise()
    assert.deepEqual([signal(job.n).duplicate, signal(job.n).duplicate], [false, true])
    signal(job.n, 'early')
    convert()
    wait(take(queue), [waitFor('approval', undefined, 1), waitFor('early')])
    assert.deepEqual(outcomes(job), ['signal done 1', 'signal open 0', 'signal done 2'])
    assert.equal(signal(job.n).taken, true)
  })

test('Q114: a further wait keeps the same signal only if its job has gone on from it', () => {
  const { begin, convert, wait, signal, runStep, release, outcomes } = createPlainBench()
  const jobs = [begin(), begin(), begin()]
  for (const [at, job] of jobs.entries()) {
    signal(job.n)
    wait(job, [waitFor('approval')])
    wait(job, [waitFor('approval', at === 2 ? undefined : 60_000, 1)])
  }
  runStep(jobs[0]!, 'pay')
  for (const job of jobs) release(job)
  convert()
  assert.deepEqual(jobs.map(outcomes), [
    ['signal done 1', 'signal done 2', 'step done 3'],
    ['signal done 1', 'signal open 0'],
    ['signal done 1'],
  ])
})

for (const isReported of [true, false])
  test(`Q115: one order charges one card, ${isReported ? 'with' : 'without'} a report of the caught failure`, () => {
    const { begin, rise, convert, take, finish, addStep, failStep, dieOf, retry, outcomes, record } = createPlainBench()
    const job = begin()
    const first = failStep(job, 'first card')
    const second = addStep(job, 'second card', isReported ? { received: [first] } : {})
    finish(take('steps'), 'failed', { error: 'declined' })
    dieOf(job, second)
    rise()
    for (const refusal of [retry('steps', first), retry(queue, job.n)]) assert.match(refusal.description, UPGRADE_STEP)
    assert.deepEqual(retry('steps', first, { skip_final: true }).skipped, [first])
    convert()
    assert.deepEqual([retry('steps', first).code, retry('steps', second).reason], ['not_found', 'final'])
    assert.deepEqual([record(job).final, retry(queue, job.n).status], [1, 'OK'])
    assert.deepEqual(outcomes(job), ['step dead 1', 'step open 0'])
    assert.deepEqual([take('steps').n, take('steps').n], [second, undefined])
  })

test('Q115: a job that has gone on from the failure that it died of stays dead', () => {
  const { begin, convert, failStep, runStep, dieOf, retry } = createPlainBench()
  const job = begin()
  const charge = failStep(job, 'charge')
  runStep(job, 'refund')
  dieOf(job, charge)
  convert()
  assert.equal(retry(queue, job.n).reason, 'final')
})

test('Q115: a time-out, a dropped step and a step that has crashed its worker are final once the job has gone on', () => {
  const { bench, call, begin, convert, take, finish, wait, addStep, retry, outcomes } = createPlainBench()
  const jobs = [begin(), begin(), begin()] as const
  wait(jobs[0], [waitFor('approval', 0)])
  call('queue.drop', { queue: 'steps', jobs: [addStep(jobs[1], 'a')] })
  addStep(jobs[2], 'a')
  take('steps')
  bench.now += 60_000
  for (const job of jobs) {
    addStep(job, 'instead')
    finish(job, 'failed', { error: 'a bug', final: true })
  }
  convert()
  for (const { n } of jobs) assert.equal(retry(queue, n).status, 'OK')
  assert.deepEqual(
    jobs.map(outcomes),
    ['signal timeout 1', 'step dropped 1', 'step dead 1'].map((failure) => [failure, 'step open 0']),
  )
})

test('Q111: a dead step is retried before the conversion only if its ancestors have died of it, and no more', () => {
  const { call, begin, rise, convert, take, finish, addStep, failStep, runStep, dieOf, release, retry, outcomes } =
    createPlainBench()
  call('queue.set', { queue: 'parcels' })
  const [died, refunded, living, nested, catching] = [begin(), begin(), begin(), begin(), begin()]
  const [charge, beforeRefund, unseen] = [died, refunded, living].map((job) => failStep(job, 'charge'))
  runStep(refunded, 'refund')
  dieOf(died, charge!)
  dieOf(refunded, beforeRefund!)
  const [label, caughtLabel] = [nested, catching].map((job) => {
    const parcel = addStep(job, 'parcel', { to: 'parcels' })
    const child = take('parcels')
    const step = failStep(child, 'label')
    dieOf(child, step)
    if (job === catching) runStep(job, 'refund')
    dieOf(job, parcel)
    return step
  })
  release(living)
  rise()
  for (const step of [beforeRefund, unseen, caughtLabel]) assert.match(retry('steps', step!).description, UPGRADE_STEP)
  for (const step of [charge, label]) {
    assert.equal(retry('steps', step!).status, 'OK')
    finish(take('steps'))
  }
  assert.deepEqual([take(queue).n, take('parcels').n], [undefined, undefined])
  convert()
  const { jobs } = call('queue.take', { queue, max: 5, waits: true, workflow: true })
  const taken = [...jobs, take(queue), take(queue)].map(({ n }) => n)
  assert.deepEqual([taken.filter(Boolean), outcomes(died)], [[died.n, living.n, nested.n], ['step done 2']])
})

test('Q111: the retry of a converted job does not reach a step that is still a plain parent', () => {
  const { call, begin, convert, take, addStep, failStep, dieOf, retry } = createPlainBench()
  call('queue.set', { queue: 'parcels' })
  const job = begin()
  const parcel = addStep(job, 'parcel', { to: 'parcels' })
  const child = take('parcels')
  const label = failStep(child, 'label')
  dieOf(child, label)
  dieOf(job, parcel)
  convert()
  assert.match(retry(queue, job.n).description, /compasso queue convert parcels/)
  convert('parcels')
  assert.equal(retry(queue, job.n).status, 'OK')
  assert.deepEqual([take('steps').n, take('parcels').n, take(queue).n], [label, parcel, job.n])
})

for (const ending of ['dies of a bug', 'dies of that failure', 'loses its lease'])
  test(`Q115: a failure is final if a step without a link has followed it, and the job then ${ending}`, () => {
    const { bench, begin, convert, take, finish, failStep, addUnlinked, dieOf, retry, outcomes } = createPlainBench()
    const [job, innocent] = [begin(), begin()]
    const [first, own] = [failStep(job, 'first card'), failStep(innocent, 'first card')]
    addUnlinked(job, 'instead')
    finish(take('steps'))
    finish(innocent, 'failed', { error: 'the payment has failed', final: true })
    if (ending === 'dies of a bug') finish(job, 'failed', { error: 'a bug', final: true })
    else if (ending === 'dies of that failure') dieOf(job, first)
    bench.now += 60_000
    convert()
    assert.equal(retry(queue, job.n).reason, ending === 'dies of that failure' ? 'final' : undefined)
    assert.equal(retry(queue, innocent.n).status, 'OK')
    assert.deepEqual([outcomes(job), take('steps').n, take('steps').n], [['step dead 1'], own, undefined])
  })

test('Q115: all failures are final if the steps without a link are too many for the event', () => {
  const { bench, call, begin, rise, failStep, dieOf, retry } = createPlainBench()
  const job = begin()
  dieOf(job, failStep(job, 'charge'))
  rise()
  const others = new Map(Array.from({ length: 10_001 }, (_, at) => [1000 + at, 1]))
  stepQuestionIn(call('queue:convert', { queue }))!.confirm(others)
  call('queue:convert', { queue })
  assert.deepEqual([JSON.parse(bench.lines.at(-1)!).unlinked, retry(queue, job.n).reason], [true, 'final'])
})

test('a job that has died of one of its parallel steps is retried, or is told that its failure is final', () => {
  const { call, begin, convert, take, finish, addStep, dieOf, retry } = createPlainBench()
  const [together, staggered] = [begin(), begin()]
  const flights = [together, staggered].map((job) => {
    const flight = addStep(job, 'flight')
    addStep(job, 'hotel')
    finish(take('steps'), 'failed', { error: 'full' })
    finish(take('steps'))
    return flight
  })
  addStep(staggered, 'taxi to the hotel')
  dieOf(together, flights[0]!)
  dieOf(staggered, flights[1]!)
  convert()
  assert.equal(retry(queue, together.n).status, 'OK')
  assert.match(retry(queue, staggered.n).description, /is final; .* retry it from that operation; otherwise drop it/)
  assert.equal(call('queue.drop', { queue, jobs: [staggered.n] }).status, 'OK')
  assert.deepEqual([take('steps').n, take('steps').n], [flights[0], undefined])
})

test('a job whose steps have no links dies in a plain worker, and adopts them after the conversion', () => {
  const { call, begin, rise, convert, take, finish, addStep, addUnlinked, release, retry, record } = createPlainBench()
  const plain = begin()
  const [first, second] = [addUnlinked(plain, 'first card'), addUnlinked(plain, 'second card')]
  finish(take('steps'), 'failed', { error: 'declined' })
  finish(take('steps'))
  release(plain)
  rise()
  const refused = take(queue)
  const jobs = [{ dedupe: `${plain.n}/orders/first card`, payload: 0 }]
  finish(refused, 'failed', { error: call('step:add', { ...refused, to: 'steps', jobs }).description, final: true })
  convert()
  assert.equal(retry(queue, plain.n).status, 'OK')
  const job = take(queue)
  addStep(job, 'first card')
  addStep(job, 'second card', { after: 1 })
  const entries = record(job).entries.map(({ n, state }: RecordEntry) => `${n} ${state}`)
  assert.deepEqual(entries, [`${first} dead`, `${second} done`])
  assert.deepEqual([retry('steps', first).code, take('steps').n], ['not_found', undefined])
})

for (const error of [describeRemoval('job.sleep of a plain queue'), describePlainOperation(queue)])
  test(`Q110: a step is kept, and its parent sees no failure, if it ends with "${error.slice(0, 40)}"`, () => {
    const { bench, start, add, rise, convert, take, finish, addStep, outcomes, queueOf } = createPlainBench()
    rise()
    start()
    const trip = take()
    const step = addStep(trip, 'order', { to: queue })
    finish(take(queue), 'failed', { error, final: true })
    addStep(trip, 'other order', { to: queue })
    finish(take(queue), 'failed', { error: describeRemoval('signal of a plain queue'), final: true })
    add()
    finish(take(queue), 'failed', { error, final: true })
    assert.deepEqual(
      [outcomes(trip), take(queue).n, queueOf(queue).dead],
      [['step open 0', 'step dead 1'], undefined, 2],
    )
    assert.ok(
      createWatch(() => false)
        .troublesOf(queueOf(queue), bench.now)
        .some(({ kind }) => kind === 'unconverted'),
    )
    convert()
    const converted = take(queue)
    finish(converted)
    assert.deepEqual([converted.n, outcomes(trip)[0]], [step, 'step done 2'])
  })

test('Q110: nor does its parent see a failure that a plain worker reports after the conversion', () => {
  const { bench, start, rise, convert, call, take, finish, addStep, outcomes } = createPlainBench({ attempts: 2 })
  rise()
  call('queue.set', { queue: 'trips', lease_ms: 600_000 })
  start()
  const trip = take()
  addStep(trip, 'order', { to: queue })
  const late = take(queue)
  bench.now += 60_000
  convert()
  assert.equal(finish(late, 'failed', { error: describePlainOperation(queue), final: true }).status, 'OK')
  assert.deepEqual([outcomes(trip), take(queue).n], [['step open 0'], late.n])
})

test('the stored lines of a conversion give the stored state', () => {
  const fixture = (ending: string): URL =>
    new URL(`../../../../test/vectors/conversion-level-19.${ending}`, import.meta.url)
  const { bench, state, begin, rise, convert, take, wait, park, signal, failStep, addStep } = createPlainBench({
    attempts: 2,
  })
  const [approved, crashed] = [begin('approved'), begin()]
  failStep(approved, 'first card')
  wait(approved, [waitFor('approval')])
  park(approved)
  addStep(crashed, 'first card')
  take('steps')
  bench.now += 60_000
  addStep(crashed, 'second card')
  const risesAt = bench.lines.length
  rise()
  signal(approved.n)
  take(queue)
  convert()
  if (process.env.UPDATE) {
    writeFileSync(fixture('jsonl'), bench.lines.join(''))
    writeFileSync(fixture('bin'), Buffer.concat(encodeQueues(state.queues)))
  }
  const replay = createBench({}, BEFORE)
  const stored = readFileSync(fixture('bin'))
  for (const [at, line] of readFileSync(fixture('jsonl'), 'utf8').trimEnd().split('\n').entries()) {
    const { clock, origin, seq, id, time, ...body } = JSON.parse(line)
    replay.now = time
    if (at === risesAt) replay.state.level = LEVELS.conversions
    replay.apply('op' in body ? 'queues' : 'payload' in body ? 'publications' : 'channels', body)
  }
  for (const queues of [replay.state.queues, readQueues([stored])])
    assert.deepEqual(Buffer.concat(encodeQueues(queues)), stored)
})
