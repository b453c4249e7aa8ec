/** K34 to K36. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { BUILT_IN_POLICY, isUnchosen, LISTENER_POLICY, policyOf } from '../../../src/protocol/storage.ts'
import { encodeStorage, readStorage } from '../../../src/services/storage/snapshot.ts'
import { lowWaterMarkIn } from '../../../src/store/compaction/manifest.ts'
import { createScheduler, nextTask, type SchedulerInputs } from '../../../src/store/compaction/scheduler.ts'
import { segmentBytesFor } from '../../../src/store/journal/segments.ts'
import { SERVED_LEVEL } from '../../../src/upgrade/levels.ts'
import { ROOT } from '../../runner/files.ts'
import { createBench } from '../queues/harness.ts'
import { History, HOUR } from './history.ts'

const [DAY, MIB] = [24 * HOUR, 1 << 20]

function setUp(level?: number) {
  const bench = createBench({}, level)
  const term = bench.call('listener.hold', { name: 'listener' }).term as number
  return {
    ...bench,
    set: (queue: string, fields: Data = {}) => bench.call('queue.set', { queue, ...fields }),
    declare: (queue: string, fields: Data = {}) =>
      bench.call('queue.set', { queue, term, ...LISTENER_POLICY, ...fields }),
    policy: (channel: string) => policyOf(bench.state.storage.policies, channel),
  }
}

test('only a channel that a queue creates gets the built-in policy, and no upgrade gives it to one', () => {
  const { call, set, policy, state } = setUp(SERVED_LEVEL)
  set('old')
  state.level++
  call('channel', { channel: 'chat' })
  for (const queue of ['old', 'chat', 'new']) set(queue)
  call('queue.delete', { queue: 'old' })
  set('old', { from: 'last' })
  assert.deepEqual(['old', 'chat', 'new'].map(policy), [null, null, BUILT_IN_POLICY])
})

test('a channel that is used without its deleted queue keeps everything', () => {
  const { call, set, policy } = setUp()
  set('q')
  call('queue.delete', { queue: 'q' })
  assert.equal(policy('q'), BUILT_IN_POLICY)
  call('publish', { user: 'ana', channel: 'q', message: 'hello' })
  assert.equal(policy('q'), null)
})

test('a program replaces the seven days in either direction, and then only lengthens its own time', () => {
  const { set, policy } = setUp()
  for (const ms of [HOUR, 30 * DAY]) {
    set(`q${ms}`)
    assert.deepEqual(set(`q${ms}`, { keep_ms: ms }).keeps, { ms, bytes: 0, by: 'request' })
    assert.equal(isUnchosen(policy(`q${ms}`)), false)
  }
  assert.equal(set(`q${30 * DAY}`, { keep_ms: DAY }).code, 'bad_request')
})

test('nobody uses the built-in policy to shorten the fallback, to erase a channel, or to take it over for AMQP', () => {
  const { call, set, declare, policy } = setUp()
  set('q')
  assert.equal(set('q', { keep_ms: DAY, deletable: true }).code, 'bad_request')
  assert.equal(declare('q').code, 'bad_request')
  assert.equal(set('other', { channel: 'q', keep_ms: DAY, from: 1000 }).code, 'bad_request')
  assert.equal(policy('q'), BUILT_IN_POLICY)
  call('(keep)', { fallback: true, ms: 30 * DAY })
  assert.equal(set('q', { keep_ms: 10 * DAY }).code, 'bad_request')
  assert.equal(set('q', { keep_ms: 40 * DAY }).status, 'OK')
})

for (const target of ['default', 'fallback'])
  test(`the ${target} lowers the limit of all AMQP queues at once, but not by an upgrade`, () => {
    const { call, declare, policy, state } = setUp(SERVED_LEVEL)
    const limits = () => [policy('q')!.ms, policy('q')!.bytes]
    declare('q')
    call('(keep)', { [target]: true, ms: HOUR, bytes: MIB })
    state.level++
    assert.deepEqual(limits(), [DAY, LISTENER_POLICY.keep_bytes])
    call('(keep)', { [target]: true, ms: HOUR, bytes: MIB })
    assert.deepEqual(limits(), [HOUR, MIB])
    call('(keep)', { [target]: true, ms: 0 })
    assert.deepEqual(limits(), target === 'default' ? [0, 0] : [DAY, LISTENER_POLICY.keep_bytes])
    assert.equal(isUnchosen(policy('q')), target === 'fallback')
  })

test("listeners that ask for different ages share a channel, and a program's choice of the same values is chosen", () => {
  const { set, declare, policy } = setUp()
  declare('q', { keep_ms: HOUR })
  assert.equal(declare('q').status, 'OK')
  set('own', LISTENER_POLICY)
  assert.deepEqual([policy('q'), policy('own')].map(isUnchosen), [true, false])
})

/** Its channels `a` and `b` are those of deleted queues, so that all their lines are history. */
function withHistory(): History {
  const history = new History()
  for (const channel of ['a', 'b']) history.add('channels', { channel, expires: true, now: history.time, with: 'id' })
  history.add('channels', { channel: 'chat' })
  return history
}

test('the oldest lines of all such channels go first, in whichever segment they are', () => {
  const history = withHistory()
  const lines: number[] = []
  for (const channel of ['a', 'chat', 'a', 'b', 'chat', 'b', 'a']) {
    const written = history.publish(channel, 20)
    if (channel !== 'chat') lines.push(...written)
    history.cut({ eager: false })
  }
  const sizeOf = (positions: number[]) => positions.reduce((sum, n) => sum + history.all[n - 1]!.text.length, 0)
  const bound = sizeOf(lines.slice(-30))
  const manifest = history.cut({ history: bound, eager: false })
  const marks = ['a', 'b', 'chat'].map((channel) => lowWaterMarkIn(manifest, 'publications', channel))
  assert.deepEqual(marks, [lines[39], lines.at(-31), 0])
  assert.equal(manifest.history, bound)
})

test('a backlog pushes no history out', () => {
  const history = withHistory()
  history.publish('a', 10)
  history.add('queues', { op: 'set', queue: 'b', now: history.time })
  history.publish('b', 200)
  const manifest = history.cut({ history: 5000 })
  assert.deepEqual(manifest.files.publications!.floors, [])
})

test('a server proposes a bound by its own disk before that is full, and a larger disk proposes nothing', () => {
  const history = withHistory()
  const proposalBy = (disk: Partial<SchedulerInputs>) => {
    const task = nextTask(createScheduler(), history.schedulerInputs(0, { exceedsLimit: () => false, ...disk }))
    return task?.type === 'event' ? task.body : null
  }
  assert.equal(proposalBy({ grown: 10 * MIB, headroom: 30 * MIB }), null)
  assert.equal(proposalBy({ grown: 16 * MIB, headroom: 1000 * MIB }), null)
  assert.partialDeepStrictEqual(proposalBy({ grown: 16 * MIB, headroom: 32 * MIB }), {
    history: 12 * MIB,
    piece: 3 * MIB,
  })
  // What stays must be copied, so a disk that a burst has filled keeps only what its room allows.
  assert.equal(proposalBy({ grown: 40 * MIB, headroom: 0, free: 6 * MIB, isFull: true })!.history, 2 * MIB)
})

test("the journal's segments follow the size of a small disk", () => {
  assert.deepEqual([48 * MIB, 200 * MIB, 1024 * MIB, 2 ** 40].map(segmentBytesFor), [
    MIB / 2,
    2 * MIB,
    16 * MIB,
    16 * MIB,
  ])
})

test('a stored state keeps its built-in policies, what its fallback shortens, and the bound of its compaction', () => {
  const history = withHistory()
  history.event('keep', { fallback: true, ms: DAY })
  history.cut({ history: 5000 }, () => {
    const stored = readFileSync(join(ROOT, 'test/vectors/history-level-19.bin'))
    assert.deepEqual(readStorage(stored), history.state.storage)
    assert.deepEqual(encodeStorage(history.state.storage), [stored])
  })
})
