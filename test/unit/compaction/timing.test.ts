/** When policies and new lines cause a compaction. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LISTENER_POLICY } from '../../../src/protocol/storage.ts'
import { Growth } from '../../../src/store/compaction/growth.ts'
import { createScheduler, nextTask, type SchedulerInputs } from '../../../src/store/compaction/scheduler.ts'
import { PACES } from '../../../src/store/compaction/timing.ts'
import { History, HOUR } from './history.ts'

function addQueue(history: History, queue: string, bytes = LISTENER_POLICY.keep_bytes): History {
  history.add('queues', { op: 'set', queue, now: history.time, ...LISTENER_POLICY, keep_bytes: bytes })
  return history
}

/** The whole minutes until a server that starts now proposes a compaction. */
function minutesUntilDue(history: History, grown = 1000): number {
  const scheduler = createScheduler()
  let now = 0
  while (nextTask(scheduler, history.schedulerInputs(now, { grown, time: history.time + now })) === null) now += 1000
  return Math.floor(now / 60_000)
}

test('a new queue starts no compaction, whether its policy is the first or not', () => {
  const history = addQueue(new History(), 'first')
  assert.equal(minutesUntilDue(history), 5)
  history.cut({ piece: PACES.piece })
  assert.equal(minutesUntilDue(addQueue(history, 'second')), 60)
})

test('an old snapshot from a time without policies makes no compaction due', () => {
  const history = new History()
  history.cut({ piece: PACES.piece })
  history.time += 2 * HOUR
  assert.equal(minutesUntilDue(addQueue(history, 'q')), 5)
})

test('neither a restart nor a clock that was ahead puts off the first compaction', () => {
  const history = addQueue(new History(), 'q')
  history.time += HOUR
  assert.equal(minutesUntilDue(history), 0)
  history.time -= 10 * HOUR
  assert.equal(minutesUntilDue(history), 5)
})

test('a compaction is due when a new channel may exceed its size by a quarter', () => {
  const compacted = addQueue(new History(), 'large')
  compacted.cut({ piece: PACES.piece })
  for (const history of [new History(), compacted])
    assert.equal(minutesUntilDue(addQueue(history, 'small', 4 << 20), 5 << 20), 0)
})

test("an operator's policy starts a compaction at once", () => {
  const history = addQueue(new History(), 'q')
  history.event('keep', { default: true, ms: HOUR })
  assert.equal(minutesUntilDue(history), 0)
})

const HEAD = { n: 99, clock: 99, origin: 'server-1@1', seq: 99, id: 'id-99', time: 1 }
const lineOf = (fields: object, bytes = 0): Buffer =>
  Buffer.from(`${JSON.stringify({ ...HEAD, ...fields, payload: 'x'.repeat(bytes) })}\n`)

test("K18: a limit by size causes a compaction for its channel's lines, and not for those of others", () => {
  const isDueAfter = (log: string, fields: object, grown = 2 << 20): boolean => {
    const history = addQueue(addQueue(new History(), 'sm"all', 1 << 20), 'large')
    history.add('queues', { op: 'set', queue: 'second', channel: 'sm"all', now: history.time })
    const growth = new Growth(history.app.catalog, history.cut({ piece: PACES.piece }))
    growth.add(log, Buffer.concat(Array(32).fill(lineOf(fields, 1 << 16))))
    const [scheduler, more] = [createScheduler(), { grown, exceedsLimit: growth.exceeds.bind(growth) }]
    return [0, 20_000].some((now) => nextTask(scheduler, history.schedulerInputs(now, more)) !== null)
  }
  assert.ok(!isDueAfter('publications', { channel: 'large', meta: { a: 1, channel: 'sm"all' } }))
  assert.ok(!isDueAfter('queues', { queue: 'large' }))
  assert.ok(!isDueAfter('publications', { channel: 'large' }, PACES.piece))
  for (const log of ['publications', '_pieces']) assert.ok(isDueAfter(log, { channel: 'sm"all' }))
  assert.ok(isDueAfter('queues', { queue: 'second' }))
})

test('K18: while nothing can go, lines gather within the bounds of size, free space and the id window', () => {
  const history = addQueue(new History(), 'q')
  history.cut({ piece: PACES.piece })
  const isDue = (more: Partial<SchedulerInputs>): boolean => {
    const scheduler = createScheduler()
    const inputs = { grown: 7 * PACES.piece, free: 2 ** 40, exceedsLimit: () => false, ...more }
    return [0, 20_000].some((now) => nextTask(scheduler, history.schedulerInputs(now, inputs)) !== null)
  }
  assert.ok(!isDue({}))
  const bounds = [{ grown: 8 * PACES.piece }, { free: 2 ** 30 }, { isFull: true }, { position: 600_000 }]
  for (const more of bounds) assert.ok(isDue(more), JSON.stringify(more))
})

test('K18: a backlog above its limit causes compactions only when its jobs may end', () => {
  const history = addQueue(new History(), 'q', 1 << 20)
  const { policies } = history.state.storage
  history.publish('q', 1)
  const manifest = history.cut({ piece: PACES.piece })
  manifest.files.publications!.head.owners[0]!.bytes = 5 << 20
  for (const channel of ['q', 'other']) {
    const growth = new Growth(history.app.catalog, manifest)
    growth.add('publications', lineOf({ channel }, channel === 'q' ? 1 << 20 : PACES.piece))
    assert.ok(!growth.exceeds(policies))
    growth.add('queues', lineOf({ op: 'purge', queue: 'q' }))
    assert.ok(growth.exceeds(policies))
  }
})

test("K18: a burst that will soon expire takes only a segment's worth of the gathered lines", () => {
  const { app, state } = addQueue(addQueue(new History(), 'usual', 100e6), 'huge', 10e9)
  const growth = new Growth(app.catalog, null)
  const exceedsAfter = (channel: string, bytes: number): boolean => {
    growth.add('publications', lineOf({ channel }, bytes))
    return growth.exceeds(state.storage.policies)
  }
  assert.ok(!exceedsAfter('huge', 2 * PACES.piece))
  assert.ok(!exceedsAfter('usual', PACES.piece / 2))
  assert.ok(exceedsAfter('usual', PACES.piece / 2))
})

test('K18: rings do not gather, and pieces count for a queue whose first line is counted later', () => {
  const { app, state } = addQueue(new History(), 'q', 1 << 20)
  const ofRing = new Growth(app.catalog, null)
  ofRing.add('routes', lineOf({}, PACES.piece))
  assert.ok(ofRing.exceeds(state.storage.policies))
  const ofPieces = new Growth(app.catalog, null)
  ofPieces.add('_pieces', lineOf({ queue: 'second' }, 2 << 20))
  ofPieces.add('queues', lineOf({ op: 'set', queue: 'second', channel: 'q' }))
  assert.ok(ofPieces.exceeds(state.storage.policies))
})
