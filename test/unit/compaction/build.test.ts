/** What a compaction keeps and removes. The simulator checks the same in a cluster with faults. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import type { RetentionPolicies } from '../../../src/protocol/storage.ts'
import { ownLogs } from '../../../src/store/compaction/build.ts'
import { createScheduler, nextTask } from '../../../src/store/compaction/scheduler.ts'
import { survey } from '../../../src/store/compaction/survey.ts'
import { History, HOUR } from './history.ts'

function begin(...channels: string[]): History {
  const history = new History()
  for (const channel of channels) history.add('channels', { channel })
  return history
}

/** The newest of these lines that fit into a size. */
function newest(history: History, positions: number[], bytes: number): number[] {
  const sizeFrom = (at: number) => positions.slice(at).reduce((sum, n) => sum + history.all[n - 1]!.text.length, 0)
  return positions.filter((_, at) => sizeFrom(at) <= bytes)
}

function surveyOf(history: History, policies: RetentionPolicies) {
  const holds = history.app.compactable!.holds(history.state)
  const asked = { previous: null, position: history.all.length, own: ownLogs(history.app), erasures: [] }
  return survey(history.access(), {
    ...asked,
    catalog: history.app.catalog,
    policies,
    calendar: [],
    holds,
    now: history.time,
    undatedNow: history.time,
    level: history.state.level,
  })
}

const sorted = (...lists: number[][]): number[] => lists.flat().sort((a, b) => a - b)

test('a compaction moves no file from which nothing is removed', () => {
  const history = begin('chat', 'sensors')
  history.publish('chat', 5)
  history.event('keep', { channel: 'sensors', ms: HOUR })
  const { files, next } = history.cut()
  for (const [log, { pieces, from }] of Object.entries(files))
    if (log !== 'cuts') assert.deepEqual([pieces, from], [[], 0])
  assert.equal(next, 'settled')
})

test('a limit by size keeps exactly the newest lines that fit, and few segments, whatever the room', () => {
  for (let seed = 1; seed <= 9; seed++) {
    const random = createRandom(seed)
    const history = begin('chat', 'sensors')
    const [chat, sensors]: [number[], number[]] = [[], []]
    const write = (times: number): void => {
      for (let i = 0; i < times; i++) {
        sensors.push(...history.publish('sensors', random.between(0, 9)))
        chat.push(...history.publish('chat', random.between(0, 1)))
      }
    }
    write(random.between(0, 40))
    history.event('keep', { channel: 'sensors', bytes: 3000 })
    const room = random.pick([400, 1500, 1 << 20])
    for (let round = 0; round < 12; round++) {
      write(random.between(0, 5))
      for (let cuts = 0; history.cut({ room }).next === 'more'; cuts++) {
        assert.ok(history.written <= room)
        assert.ok(cuts < 200, `seed ${seed} comes to an end`)
      }
      assert.deepEqual(history.stored('publications'), sorted(chat, newest(history, sensors, 3000)), `seed ${seed}`)
    }
    const { pieces, floors } = history.base!.files.publications!
    assert.deepEqual(floors, [['sensors', sensors[sensors.indexOf(newest(history, sensors, 3000)[0]!) - 1]]])
    if (room > 2000) assert.ok(pieces.length <= 12, `seed ${seed} has ${pieces.length} pieces`)
  }
})

test('a line is as old as the next compaction, and its own time counts only before the first compaction', () => {
  const history = begin('news')
  history.publish('news', 3)
  history.time += 2 * HOUR
  const recent = history.publish('news', 2)
  history.event('keep', { default: true, ms: HOUR })
  assert.equal(history.cut().next, 'aging')
  assert.deepEqual(history.stored('publications'), recent)

  history.time -= 100 * HOUR
  const misdated = history.publish('news', 2)
  history.time += 101 * HOUR
  history.cut()
  assert.deepEqual(history.stored('publications'), misdated)
  history.time += HOUR
  assert.equal(history.cut().next, 'settled')
  assert.deepEqual(history.stored('publications'), [])
})

test('a channel that keeps for ever is spared by the default, and a file has its own policy', () => {
  const history = begin('kept', 'other')
  const kept = history.publish('kept', 3)
  history.publish('other', 3)
  const direct = [1, 2, 3].map(() => history.add('messages', { src: 'ana', dst: 'rui', message: 'oi' }))
  history.time += 2 * HOUR
  history.event('keep', { channel: 'kept' })
  history.event('keep', { default: true, ms: HOUR })
  history.cut()
  assert.deepEqual([history.stored('publications'), history.stored('messages')], [kept, direct])
  history.event('keep', { file: 'messages', bytes: 150 })
  history.cut()
  assert.deepEqual(history.stored('messages'), direct.slice(-1))
})

test('an open job stays below the low-water mark, and goes once it is closed', () => {
  const history = begin('emails')
  const queue = (op: string, fields = {}) =>
    history.add('queues', { op, queue: 'emails', now: history.time, ...fields })
  queue('set', { from: 'last' })
  const [open, ...done] = history.publish('emails', 4)
  queue('drop', { jobs: done })
  history.time += 2 * HOUR
  history.event('keep', { channel: 'emails', ms: HOUR })
  assert.equal(surveyOf(history, history.state.storage.policies).held, 1)
  history.cut()
  assert.deepEqual([history.stored('publications'), history.stored('queues')], [[open], []])
  queue('drop', { jobs: [open] })
  history.cut()
  assert.deepEqual(history.stored('publications'), [])
})

test('a queue that has not loaded its channel holds it back', () => {
  const history = begin('emails')
  const waiting = history.publish('emails', 4)
  history.add('queues', { op: 'set', queue: 'emails', now: history.time })
  history.event('keep', { channel: 'emails', bytes: 1 })
  history.cut()
  assert.deepEqual(history.stored('publications'), waiting)
})

for (const room of [1 << 20, 300])
  test(`erasures leave no trace, also in repeats and in the results of jobs, with room for ${room} bytes`, () => {
    const history = begin('chat', 'secret-channel', 'emails')
    const queue = (op: string, fields = {}) => history.add('queues', { op, queue: 'q', now: history.time, ...fields })
    queue('set', { channel: 'secret-channel', from: 'last' })
    queue('drop', { jobs: history.publish('secret-channel', 2), note: 'secret-result' })
    queue('delete')
    const stays = [queue('set', { channel: 'emails', from: 'last' })]
    const others = history.publish('chat', 10)
    const pasted = { user: 'ana', channel: 'chat', message: 'secret-password' }
    const message = history.add('publications', pasted, 'twice')
    history.add('skipped', { ...pasted, log: 'publications', skipped: 'duplicate' }, 'twice')
    history.add('logins', { user: 'secret-user' })
    history.publish('chat', 2, 'secret-user')
    history.add('messages', { src: 'ana', dst: 'secret-user', message: 'oi' })
    const job = history.add('publications', { channel: 'emails', key: 'secret-key', payload: 1 })
    others.push(history.add('publications', { channel: 'emails', key: 'another', payload: 1 }))
    queue('drop', { jobs: [job], note: 'secret-result' })
    others.push(...history.publish('chat', 10))
    const erasures = [
      history.event('erase', { kind: 'message', message }),
      history.event('erase', { kind: 'user', user: 'secret-user' }),
      history.event('erase', { kind: 'key', channel: 'emails', key: 'secret-key' }),
      history.event('erase', { kind: 'channel', channel: 'secret-channel' }),
    ]
    for (let cuts = 0; !history.cut({ room }).isErased; cuts++) assert.ok(cuts < 100)
    assert.deepEqual(history.traces('secret'), [])
    assert.deepEqual([history.stored('publications'), history.stored('queues')], [others, stays])
    const { open, receipts } = history.state.storage
    assert.deepEqual(open, [])
    assert.deepEqual(
      receipts.map(({ n, lines }) => [n, lines]),
      [2, 4, 2, 6].map((lines, index) => [erasures[index], lines]),
    )
  })

test('repeats and results of an erased message go, even if it expires before a compaction takes up its erasure', () => {
  const history = begin('chat')
  const queue = (op: string, fields = {}) => history.add('queues', { op, queue: 'q', now: history.time, ...fields })
  queue('set', { channel: 'chat', from: 'last' })
  const pasted = { user: 'ana', channel: 'chat', message: 'secret-password' }
  const message = history.add('publications', pasted, 'twice')
  history.add('skipped', { ...pasted, log: 'publications', skipped: 'duplicate' }, 'twice')
  queue('drop', { jobs: [message], note: 'secret-result' })
  history.event('keep', { default: true, bytes: 1 })
  history.event('erase', { kind: 'message', message, request: 'twice' })
  history.cut({ known: 0 })
  assert.deepEqual([history.stored('publications'), history.traces('secret').length], [[], 2])
  assert.ok(history.cut().isErased)
  assert.deepEqual(history.traces('secret'), [])
})

test('the files of plug-ins are never changed', () => {
  const history = begin('chat')
  const votes = [history.add('votes', { user: 'maria', channel: 'chat' })]
  history.event('erase', { kind: 'user', user: 'maria' })
  history.event('keep', { default: true, bytes: 1 })
  assert.equal(history.cut().files.votes!.from, 0)
  assert.deepEqual(history.stored('votes'), votes)
})

test('a survey says what a policy would remove', () => {
  const history = begin('chat')
  const lines = history.publish('chat', 20)
  const { storage } = history.state
  const rules = { ...storage.policies, default: { ms: 0, bytes: 1000 } }
  const { stays, goes } = surveyOf(history, rules).files.publications!
  const kept = newest(history, lines, 1000)
  assert.deepEqual([stays[0]!.lines, stays[0]!.first, goes[0]!.lines], [kept.length, kept[0], 20 - kept.length])
})

test('a compaction is agreed only by a majority with the same hash, and is given up if a policy changes', () => {
  const history = begin('chat')
  const { storage } = history.state
  const apply = history.app.folds.get('cuts')!.apply!
  const built = (rank: number, cut: number, sha256: string, now: number) =>
    apply(
      { origin: `server-${rank}@1`, time: 0, clock: 0, body: { op: 'built', cut, sha256, now } } as never,
      history.state,
    )
  const terms = { after: 0, ranks: [1, 2, 3], known: 0, room: 0, piece: 1, eager: false }
  history.event('cut', { cut: 1, ...terms })
  built(1, 1, 'a', 5)
  history.event('keep', { default: true, ms: HOUR })
  built(2, 1, 'a', 5)
  const n = history.event('cut', { cut: 2, ...terms })
  for (const [rank, sha256] of [
    [1, 'a'],
    [1, 'a'],
    [2, 'b'],
    [4, 'a'],
  ] as const)
    built(rank, 2, sha256, 9)
  assert.equal(storage.bases.length, 0)
  built(3, 2, 'a', 7)
  assert.deepEqual(storage.bases, [{ cut: 2, after: 0, n, sha256: 'a', time: 9 }])
})

test('a clock that was ahead at one compaction delays ageing only until the next', () => {
  const history = begin('sensors')
  history.event('keep', { channel: 'sensors', ms: HOUR })
  history.cut()
  history.time += 1000 * HOUR
  history.cut()
  history.time -= 1000 * HOUR
  history.publish('sensors', 3)
  for (let cuts = 0; cuts < 6; cuts++) {
    history.cut()
    history.time += HOUR / 2
  }
  assert.deepEqual(history.stored('publications'), [])
})

test('a queue that is made again after its channel was erased belongs to its new channel', () => {
  const history = begin('old', 'new')
  history.add('queues', { op: 'set', queue: 'inbox', channel: 'old', now: history.time })
  history.event('erase', { kind: 'channel', channel: 'old' })
  const made = history.add('queues', { op: 'set', queue: 'inbox', channel: 'new', now: history.time })
  history.cut()
  assert.deepEqual(history.stored('queues'), [made])
  history.event('erase', { kind: 'channel', channel: 'new' })
  history.cut()
  assert.deepEqual(history.stored('queues'), [])
})

test('erasing a user also removes results whose messages have expired', () => {
  const history = begin('emails')
  const queue = (op: string, fields = {}) =>
    history.add('queues', { op, queue: 'emails', now: history.time, ...fields })
  queue('set', { from: 'last' })
  const [job] = history.publish('emails', 1, 'maria')
  const lease = queue('take', { worker: 'w', max: 1, until: history.time + 1000 })
  queue('finish', { lease, done: [{ n: job, result: 'sent to maria' }] })
  history.event('keep', { default: true, bytes: 1 })
  history.cut()
  assert.deepEqual([history.stored('publications'), history.traces('maria').length], [[], 1])
  history.event('erase', { kind: 'user', user: 'maria' })
  history.cut()
  assert.deepEqual(history.traces('maria'), [])
})

test('a compaction that a wrong clock has dated in the future makes no further compaction due at once', () => {
  const history = begin('news')
  history.publish('news', 1)
  history.event('keep', { default: true, ms: HOUR })
  history.cut()
  const scheduler = createScheduler()
  const taskAt = (now: number) =>
    nextTask(scheduler, history.schedulerInputs(now, { time: history.time - 9 * HOUR + now }))?.type
  assert.deepEqual([0, HOUR / 2, HOUR].map(taskAt), [undefined, undefined, 'event'])
})

test('segments grow with the number of channels that share them, from level 15 on', () => {
  const firstSegment = (level: number, channels: number): number => {
    const history = new History(level)
    for (let i = 0; i < 1500; i++) history.publish(`channel-${i % channels}`, 1)
    history.event('keep', { default: true, ms: HOUR })
    return Math.floor(history.cut({ piece: 20_000 }).files.publications!.pieces[0]!.bytes / 20_000)
  }
  assert.deepEqual([firstSegment(15, 999), firstSegment(15, 1500), firstSegment(14, 1500)], [1, 3, 1])
})
