/** K22 to K24. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { channelFactsOf } from '../../../src/services/ends.ts'
import { encodeStorage, readStorage } from '../../../src/services/storage/snapshot.ts'
import { endingToReport } from '../../../src/store/compaction/channels.ts'
import { lowWaterMarkIn } from '../../../src/store/compaction/manifest.ts'
import { OLDEST_LEVEL } from '../../../src/upgrade/levels.ts'
import { ROOT } from '../../runner/files.ts'
import { createBench } from '../queues/harness.ts'
import { History, HOUR } from './history.ts'

const DAY = 24 * HOUR

class Queues extends History {
  change = (op: string, queue: string, fields: Data = {}): number =>
    this.add('queues', { op, queue, now: this.time, ...fields })

  make(queue: string, fields: Data = { keep_ms: DAY }): void {
    const channel = String(fields.channel ?? queue)
    const from = this.state.storage.policies.deletions?.get(channel)?.[0]
    this.change('set', queue, { ...(from && { from, deleted_at: from }), ...fields })
    if (!this.state.channels.has(channel)) this.add('channels', { channel, with: 'id' })
  }

  pass(queue: string, fields?: Data): void {
    this.make(queue, fields)
    this.publish(String(fields?.channel ?? queue), 1)
    this.change('delete', queue)
  }

  /** An old queue without a policy, whose lines share the files. */
  withOldQueue(): this {
    this.make('old', {})
    for (const _ of this.publish('old', 20)) this.change('set', 'old')
    return this
  }
}

const ROUTINE = { eager: false, piece: 1e5 }

for (const level of [OLDEST_LEVEL, 16, 17])
  test(`a queue that was deleted at level ${level} leaves no byte once its lines have expired`, () => {
    const history = new Queues(level).withOldQueue()
    history.pass('passing')
    history.age(DAY - 1, ROUTINE)
    if (level < 17) history.age(9 * DAY)
    assert.ok(history.state.channels.has('passing'))
    while (history.state.level < 17) history.add('_rules', { level: history.state.level + 1 })
    history.time++
    history.age(HOUR, ROUTINE)
    assert.deepEqual(history.traces('passing'), [])
    assert.equal(history.stored('publications').length, 20)
  })

test("the names of an ended channel's jobs refuse no job of a new queue", () => {
  const history = new Queues(17)
  for (const _ of [1, 2]) {
    history.make('q')
    history.add('publications', { channel: 'q', dedupe: 'name', payload: 1 })
    assert.equal(history.state.queues.byName.get('q')!.jobs.size, 1)
    history.change('delete', 'q')
    history.age(DAY)
    history.age(HOUR)
  }
})

test('the marks of an ended channel stay until its lines have left the files', () => {
  const history = new Queues(17, 9000).withOldQueue()
  history.pass('passing')
  history.age(DAY, ROUTINE)
  assert.ok(lowWaterMarkIn(history.age(HOUR, ROUTINE), 'publications', 'passing') > 0)
  assert.ok(!history.state.channels.has('passing'))
  history.age(DAY, ROUTINE)
  assert.deepEqual(history.traces('passing'), [])
})

test('queues that come and go on one channel leave no spans, unless a late request still names them', () => {
  const history = new Queues().withOldQueue()
  history.make('shared')
  for (const queue of ['a', 'a', 'b']) history.pass(queue, { channel: 'shared' })
  history.cut()
  history.time += DAY
  history.add('skipped', { op: 'take', queue: 'b', log: 'queues', skipped: 'not_found' })
  assert.deepEqual(
    history.cut().queues.map(([queue]) => queue),
    ['old', 'shared', 'b'],
  )
  assert.equal(history.age(DAY).queues.length, 2)
})

test('channels that somebody has made or uses stay', () => {
  const history = new Queues(17, 1)
  history.add('channels', { channel: 'made' })
  for (const queue of ['made', 'chat', 'ruled', 'reports', 'unused']) history.pass(queue, {})
  history.cut()
  history.time += HOUR - 1
  history.publish('chat', 1)
  history.event('keep', { channel: 'ruled', ms: HOUR })
  history.make('idle', { dead_to: 'reports' })
  history.make('timed', {})
  const { call, prepare } = createBench()
  call('queue.set', { queue: 'timed' })
  history.add('queues', prepare('schedule.set', { schedule: 's', channel: 'timed', every_ms: DAY, payload: 1 }).body)
  history.change('delete', 'timed')
  history.age(DAY)
  assert.deepEqual(history.state.channels.toJSON(), ['made', 'chat', 'ruled', 'reports', 'idle', 'timed'])
})

test('a message that has come too late for its queue does not keep the channel at level 17', () => {
  const history = new Queues(17).withOldQueue()
  history.pass('replies')
  const [late] = history.publish('replies', 1)
  history.age(DAY - 1, ROUTINE)
  assert.ok(history.stored('publications').includes(late!))
  history.time++
  history.age(HOUR, ROUTINE)
  assert.deepEqual(history.traces('replies'), [])
})

test('at level 17, a later message keeps the channel a hundred times as long as it was late', () => {
  const history = new Queues(17)
  history.pass('q')
  history.age(2 * HOUR)
  history.publish('q', 1)
  history.age(199 * HOUR)
  history.cut()
  assert.ok(history.state.channels.has('q'))
  history.age(2 * HOUR)
  history.cut()
  assert.ok(!history.state.channels.has('q'))
})

for (const level of [16, 17, 18])
  test(`a publish at level ${level} keeps its channel for good, however soon after the queue it has come`, () => {
    const history = new Queues(level).withOldQueue()
    for (const queue of ['alerts', 'unused']) history.pass(queue)
    history.publish('alerts', 1)
    while (history.state.level < 18) history.add('_rules', { level: history.state.level + 1 })
    for (const ms of [DAY, HOUR, 999 * DAY]) history.age(ms)
    assert.deepEqual(history.state.channels.toJSON(), ['old', 'alerts'])
    assert.deepEqual(history.traces('unused'), [])
  })

test('while level 17 is held, a server builds the same manifest, but reports no channel that may have had a publish', () => {
  const history = new Queues(17)
  for (const queue of ['alerts', 'unused']) history.pass(queue)
  history.publish('alerts', 1)
  history.cut()
  history.time += DAY
  const { channels } = history.state
  const manifest = history.cut()
  const reported = endingToReport(manifest, history.app.catalog, history.state.storage.policies, channels)
  assert.deepEqual([manifest.ending, reported], [[0, 1], [1]])
})

test('a follow-up that has come too late for its queue does not keep the channel', () => {
  const history = new Queues().withOldQueue()
  history.pass('replies')
  history.add('publications', { channel: 'replies', with: 'id', payload: 1 })
  for (const ms of [DAY, HOUR]) history.age(ms)
  assert.deepEqual(history.traces('replies'), [])
})

test('a publish keeps its channel although a schedule is deleted after it', () => {
  const history = new Queues()
  history.make('q')
  const { call, prepare } = createBench()
  const schedule = { schedule: 's', channel: 'q', every_ms: DAY, payload: 1 }
  call('queue.set', { queue: 'q' })
  history.add('queues', prepare('schedule.set', schedule).body)
  history.change('delete', 'q')
  history.publish('q', 1)
  call('schedule.set', schedule)
  history.add('queues', prepare('schedule.delete', { schedule: 's', channel: 'q' }).body)
  for (const ms of [DAY, HOUR]) history.age(ms)
  assert.ok(history.state.channels.has('q'))
})

test('such a channel leaves no byte after its erasure, or after a further queue without a publish', () => {
  const history = new Queues().withOldQueue()
  for (const channel of ['erased', 'reused']) {
    history.pass(channel)
    history.publish(channel, 1)
  }
  history.event('erase', { kind: 'channel', channel: 'erased' })
  history.pass('reused')
  for (const ms of [DAY, HOUR, DAY]) history.age(ms)
  assert.deepEqual([history.traces('"erased"'), history.traces('reused')], [[], []])
})

test('a publish is noticed while the cluster has no queue', () => {
  const { call, state } = createBench()
  call('queue.set', { queue: 'q', keep_ms: HOUR })
  call('queue.delete', { queue: 'q' })
  call('publish', { channel: 'q', payload: 1 })
  assert.ok(channelFactsOf(state).inUse.has('q'))
})

test('a message from before the first policy keeps its channel, because nothing says how late it was', () => {
  const history = new Queues()
  history.pass('q', {})
  history.publish('q', 1)
  history.event('keep', { fallback: true, ms: HOUR })
  history.age(999 * DAY)
  assert.deepEqual([history.stored('publications'), history.state.channels.has('q')], [[], true])
})

const USES: Record<string, (history: Queues) => unknown> = {
  'a message': (history) => history.publish('q', 1),
  'a passing queue': (history) => history.pass('q'),
  'a dead_to': (history) => history.make('other', { dead_to: 'q' }),
  'the erasure of another channel': (history) => history.event('erase', { kind: 'channel', channel: 'before' }),
}
for (const [name, use] of Object.entries(USES))
  test(`no channel ends after ${name} during the compaction`, () => {
    const history = new Queues()
    history.add('channels', { channel: 'before' })
    history.pass('q')
    history.add('channels', { channel: 'after' })
    history.cut()
    history.time += DAY
    assert.deepEqual(history.cut({}, () => use(history)).ending, [1])
    assert.ok(history.state.channels.has('q') && history.state.channels.has('after'))
  })

test('a message from a server that did not know of the end brings the channel back with its policy', () => {
  const history = new Queues(17, 1)
  history.pass('q')
  history.age(DAY)
  history.cut({ known: 0 })
  assert.ok(!history.state.channels.has('q'))
  const late = history.publish('q', 1)
  history.age(DAY - 1)
  assert.deepEqual([history.stored('publications'), history.stored('channels').length], [late, 1])
  assert.ok(history.state.channels.has('q'))
})

test('a queue from such a server is tried again, and has nothing of the old policy', () => {
  const { call, prepare, propose, apply, state, now } = createBench()
  call('queue.set', { queue: 'q', keep_ms: HOUR })
  call('queue.delete', { queue: 'q' })
  const { log, body } = prepare('queue.set', { queue: 'q' })
  apply('cuts', { op: 'built', now, cut: propose().cut, sha256: '', ending: [0] })
  assert.equal(apply(log, body), 'unavailable')
  assert.equal(call('queue.set', { queue: 'q' }).status, 'OK')
  assert.deepEqual([state.channels.has('q'), state.storage.policies.channels.size], [true, 0])
})

test('a stored state keeps its fallback, its ended channels and their uses', () => {
  const history = new Queues(17, 1)
  history.pass('q', { keep_ms: HOUR, keep_bytes: 1 << 20 })
  history.add('channels', { channel: 'chat' })
  history.age(DAY)
  history.cut({ known: 0 }, () => {
    history.publish('chat', 1)
    const stored = readFileSync(join(ROOT, 'test/vectors/ends-level-17.bin'))
    assert.deepEqual(readStorage(stored), history.state.storage)
    assert.deepEqual(encodeStorage(history.state.storage), [stored])
  })
})

for (const [level, target, kept] of [
  [17, { channel: 'q' }, 7],
  [17, { fallback: true }, 7],
  [17, { default: true }, 25],
  [16, { channel: 'q' }, 25],
] as const)
  test(`the size of a ${Object.keys(target)} from level ${level} leaves the newest ${kept} of 25 jobs`, () => {
    const history = new Queues(level)
    history.make('q', {})
    history.event('keep', { ...target, bytes: 30_000 })
    history.add('_rules', { level: 17 })
    const jobs = Array.from({ length: 25 }, (_, i) => {
      const [n] = history.publish('q', 1)
      const lease = history.change('take', 'q', { max: 1 })
      history.change('finish', 'q', { lease, done: [{ n, result: 'x'.repeat(i < 20 ? 10_000 : 1) }] })
      if (i % 6 === 0) history.cut()
      return n
    })
    assert.deepEqual(history.stored('publications'), jobs.slice(-kept))
    assert.equal(history.stored('queues').filter((n) => history.all[n - 1]!.body.op === 'finish').length, kept)
  })
