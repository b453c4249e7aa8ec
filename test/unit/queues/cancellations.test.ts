/** The stored form of cancellations and rewinds (Q123 to Q125). sim/workflows has their behaviour. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { LEVELS } from '../../../src/protocol/levels.ts'
import type { RecordEntry } from '../../../src/protocol/records.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createBench } from './harness.ts'
import { createRecordBench } from './record-state.ts'
import { sleep, waitFor } from './waiting-state.ts'

const fixture = (ending: string): URL =>
  new URL(`../../../../test/vectors/cancellations-level-19.${ending}`, import.meta.url)

/** A state with a row in each later table, and a line of each kind. */
function createFilledBench() {
  const tools = createRecordBench({}, {}, LEVELS.cancellations)
  const { call, start, take, begin, finish, park, die, run, wait, addStep } = tools
  const mended = begin('mended')
  run(mended, 'page 1', { result: 1, seen: 0 })
  run(mended, 'page 2', { error: 'torn', attempts: 1, seen: 0, details: { name: 'RangeError', data: { line: 7 } } })
  run(mended, 'page 3', { running: true })
  run(mended, 'page 3', { result: 3, seen: 0 })
  run(mended, 'remove files', { result: null, after: 2, seen: 2 })
  die(mended, 2)
  call('workflow:rewind', { queue: 'trips', id: 'mended', from: 'page 2' })
  finish(take(), 'diverged', { error: 'the record has the run "page 1"' })

  start('cancelled', { deadline_ms: 60_000 })
  const { lease, jobs } = call('queue.take', { queue: 'trips', waits: true, workflow: true, cancels: true })
  const cancelled = { queue: 'trips', lease, n: jobs[0].n }
  wait(cancelled, [{ kind: 'cancel', name: 'deadline', ms: 60_000 }, sleep(1000), waitFor('paid')])
  addStep(cancelled, 'leased', {}, { step_id: 'key', payload_hash: 'hash' })
  take('steps')
  addStep(cancelled, 'waiting')
  addStep(cancelled, 'child', { to: 'legs' })
  const child = take('legs')
  call('workflow:cancel', { queue: 'trips', id: 'cancelled' })
  const steps = ['leased', 'waiting', 'child'].map((name) => `${cancelled.n}/trips/${name}`)
  call('workflow:interrupt', { ...cancelled, seen: 1, shielded: 1, steps, waits: [{ kind: 'signal', name: 'paid' }] })
  run(cancelled, 'charge', { error: 'it was cancelled', cancelled: true, seen: 0 })
  call('workflow:cancel', child)
  park(cancelled)
  start('never begun')
  call('workflow:cancel', { queue: 'trips', id: 'never begun' })
  return tools.bench
}

test('the stored lines of cancellations give the stored state', () => {
  if (process.env.UPDATE) {
    const { lines, state } = createFilledBench()
    writeFileSync(fixture('jsonl'), lines.join(''))
    writeFileSync(fixture('bin'), Buffer.concat(encodeQueues(state.queues)))
  }
  const replay = createBench({}, LEVELS.cancellations)
  const stored = readFileSync(fixture('bin'))
  for (const line of readFileSync(fixture('jsonl'), 'utf8').trimEnd().split('\n')) {
    const { clock, origin, seq, id, time, ...body } = JSON.parse(line)
    replay.now = time
    assert.equal(replay.apply('op' in body ? 'queues' : 'payload' in body ? 'publications' : 'channels', body), null)
  }
  for (const queues of [replay.state.queues, readQueues([stored])])
    assert.deepEqual(Buffer.concat(encodeQueues(queues)), stored)
})

test('new workflows are numbered until no worker of 0.5.0 has taken one for an hour', () => {
  const { bench, call, start, begin, finish } = createRecordBench()
  const isNumbered = (): boolean => {
    const { n } = start()
    const taken = call('queue.take', { queue: 'trips', waits: true, workflow: true, cancels: true })
    finish({ queue: 'trips', lease: taken.lease, n })
    return n <= (taken.numbered_up_to ?? 0)
  }
  assert.equal(isNumbered(), false)
  finish(begin())
  bench.now += 3_599_999
  assert.equal(isNumbered(), true)
  bench.now += 1
  assert.equal(isNumbered(), false)
})

test('a worker of 0.5.0 gets no workflow while one that has begun with other ids is open', () => {
  const { bench, call, start, take, finish, wait, park, signal } = createRecordBench()
  const older = { queue: 'trips', waits: true, workflow: true }
  const takeAsNewer = () => {
    const { lease, jobs, numbered_up_to: numberedUpTo } = call('queue.take', { ...older, cancels: true })
    assert.equal(numberedUpTo, undefined)
    return { queue: 'trips', lease, n: jobs[0].n }
  }
  start('begun')
  const begun = takeAsNewer()
  wait(begun, [waitFor('paid')])
  park(begun)
  const { n } = start('next')
  signal('next', 'early')
  assert.match(call('queue.take', older).description, new RegExp(`other ids to the runs of job ${begun.n} `))
  // This take was accepted before its server knew of the other one.
  assert.equal(bench.apply('queues', { op: 'take', ...older, now: bench.now, max: 1 }), 'unavailable')
  call('queue.drop', { queue: 'trips', ids: ['begun'] })
  const next = take()
  assert.equal(next.n, n)
  assert.equal(finish(next).status, 'OK')
})

test('a shield does not mark the races before it as cancelled', () => {
  const { call, begin, run, outcomes } = createRecordBench()
  const job = begin()
  run(job, 'charge', { result: 1 })
  assert.equal(call('workflow:interrupt', { ...job, shielded: 1 }).status, 'OK')
  assert.deepEqual(outcomes(job), ['run done 1'])
})

test('the stored state of cancellations keeps its meaning', () => {
  const { state, call } = createBench({}, LEVELS.cancellations)
  state.queues = readQueues([readFileSync(fixture('bin'))])
  const outcomes = (id: string, rewind?: string): string[] =>
    call('workflow:record', { queue: 'trips', id, rewind }).entries.map(
      ({ kind, state, end }: RecordEntry) => `${kind} ${state} ${end}`,
    )
  assert.deepEqual(outcomes('mended'), ['run done 1', 'run done 3'])
  assert.deepEqual(outcomes('mended', 'page 1'), ['run done 1'])
  assert.deepEqual(outcomes('cancelled'), [
    ...['interrupt done 0', 'cancel open 0', 'sleep open 0', 'signal cancelled 2'],
    ...['step open 0', 'step cancelled 3', 'step cancelled 5', 'cancel done 1', 'run failed 4'],
  ])
  const [trips, steps] = [state.queues.byName.get('trips')!, state.queues.byName.get('steps')!]
  assert.deepEqual([steps.stopping?.size, trips.dropped], [1, 1])
  assert.ok([...trips.jobs.values()].every(({ n }) => n < trips.numberedUpTo!) && trips.numbersUntil! > 0)
  assert.ok(trips.waits!.records!.tables.slice(-4).every(({ size }) => size > 0))
})
