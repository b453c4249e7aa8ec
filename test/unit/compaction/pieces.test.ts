/** What compactions do with the pieces of large values, and what that costs. The simulator checks H2 to H4 under faults. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createPieceCheck } from '../../../src/cli/commands/verify-pieces.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { bytesByOwner } from '../../../src/store/compaction/expiry.ts'
import { archivedOf } from '../../../src/store/compaction/manifest.ts'
import { createScheduler, nextTask, type SchedulerInputs } from '../../../src/store/compaction/scheduler.ts'
import { PACES } from '../../../src/store/compaction/timing.ts'
import { History, HOUR } from './history.ts'

const PIECES = '_pieces'
const ROUTINE = { eager: false, piece: 50_000 }

/** Stores two pieces that begin with a text. @returns the field `large` */
function upload(h: History, owner: Data, text: string, size = 5000): Data & { began: number } {
  const value = { upload: `upload-${h.all.length}`.padEnd(16, '-'), as: 'text', bytes: 2 * size }
  const began = h.add(PIECES, { op: 'begin', ...value, ...owner })
  const pieces = [0, 1].map((index) =>
    h.add(PIECES, { op: 'piece', began, channel: owner.channel, size, index, payload: text.padEnd(size, '.') }),
  )
  return { ...value, began, pieces }
}

function send(h: History, channel: string, text: string, size?: number, beforeEnd = (_: number) => {}): number {
  const large = upload(h, { channel, user: 'ana' }, text, size)
  h.add(PIECES, { op: 'claim', uploads: [large.began] })
  const n = h.add('publications', { user: 'ana', channel, large, message: '' })
  beforeEnd(n)
  h.add(PIECES, { op: 'commit', uploads: [large.began] })
  return n
}

const abandon = (h: History, channel: string, text: string): number =>
  h.add(PIECES, { op: 'abandon', began: upload(h, { channel }, text).began })

const segmentsOf = (h: History): string[] => archivedOf(h.base, PIECES).pieces.map(({ name }) => `archive/${name}`)

function isDueAfter(h: History, ms: number, more: Partial<SchedulerInputs> = {}): boolean {
  const scheduler = createScheduler()
  nextTask(scheduler, h.schedulerInputs(0, more))
  return nextTask(scheduler, h.schedulerInputs(ms, more)) !== null
}

test('a limit by size counts pieces, and a steady stream of them is neither copied nor read again', () => {
  const h = new History()
  h.add('channels', { channel: 'a' })
  h.event('keep', { channel: 'a', bytes: 150_000 })
  for (let round = 0; round < 20; round++) {
    for (let i = 0; i < 3; i++) send(h, 'a', `round ${round}.`)
    const { files } = h.cut(ROUTINE)
    assert.ok(h.written < 5000, `${h.written} bytes were written`)
    assert.ok(![...h.opened].some((path) => path.startsWith(`archive/${PIECES}`)))
    const size = bytesByOwner([...files.publications!.pieces, files.publications!.head]).get('a')!
    assert.ok(round < 5 || (size > 135_000 && size < 170_000), `the channel has ${size} bytes`)
  }
  assert.deepEqual([h.traces('round 12.').length, h.traces('round 16.').length], [0, 1])
})

for (const [level, isSplit, hours] of [
  [18, false, 0],
  [18, true, 0],
  [17, false, 24],
] as const)
  test(`at level ${level}, closed jobs leave a ${isSplit ? 'split ' : ''}segment with a large message after ${hours} h`, () => {
    const h = new History(level)
    for (const channel of ['files', 'jobs', 'brief']) h.add('channels', { channel })
    h.add('queues', { op: 'set', queue: 'jobs', now: h.time, from: 'last' })
    const large = send(h, 'files', 'kept')
    const jobs = h.publish('jobs', 20)
    h.publish('brief', 1)
    const [small] = h.publish('files', 1)
    h.time += 2 * HOUR
    for (const channel of ['jobs', 'brief']) h.event('keep', { channel, ms: HOUR })
    h.cut({ piece: ROUTINE.piece, ...(isSplit && { room: 300 }) })
    const [segment] = archivedOf(h.base, 'publications').pieces
    assert.deepEqual([segment!.held, segment!.owners[0]!.last], [20, isSplit ? undefined : small])
    h.add('queues', { op: 'drop', queue: 'jobs', now: h.time, jobs })
    h.cut(ROUTINE)
    assert.equal(h.stored('publications').includes(jobs[0]!), hours > 0)
    h.time += hours * HOUR
    h.cut(ROUTINE)
    assert.deepEqual([h.stored('publications'), h.traces('kept').length > 0], [[large, small], true])
  })

test('abandoned pieces go without a policy: at once if they are most of the log, and otherwise after a day', () => {
  const h = new History()
  abandon(h, 'a', 'first')
  assert.deepEqual([isDueAfter(h, PACES.abandoned - 1), isDueAfter(h, PACES.abandoned)], [false, true])
  assert.ok(isDueAfter(h, PACES.quietPause, { isFull: true }))
  h.cut(ROUTINE)
  assert.deepEqual(h.stored(PIECES), [])
  upload(h, { channel: 'a' }, 'unfinished')
  send(h, 'a', 'committed')
  abandon(h, 'a', 'second')
  h.cut(ROUTINE)
  assert.deepEqual([h.written, isDueAfter(h, 2 * HOUR)], [0, false])
  h.time += 24 * HOUR
  assert.ok(isDueAfter(h, HOUR))
  h.cut(ROUTINE)
  assert.deepEqual(
    ['unfinished', 'committed', 'second'].map((text) => h.traces(text).length),
    [1, 1, 0],
  )
  assert.ok(!isDueAfter(h, 100 * HOUR))
})

test("a program's channel.delete rewrites no pieces of other channels, and an operator's erasure all unneeded ones", () => {
  const h = new History()
  h.add('queues', { op: 'set', queue: 'brief', now: h.time, keep_ms: 24 * HOUR, deletable: true })
  h.add('queues', { op: 'delete', queue: 'brief', now: h.time })
  h.add('channels', { channel: 'brief' })
  for (const channel of [null, 'a', 'brief']) {
    send(h, 'a', 'kept', 30_000)
    if (channel !== null) abandon(h, channel, `left in ${channel}`)
    h.cut(ROUTINE)
  }
  const [whole, other] = segmentsOf(h)
  h.event('erase', { kind: 'channel', channel: 'brief', asked: true })
  assert.ok(h.cut(ROUTINE).isErased)
  assert.deepEqual([h.traces('brief'), h.traces('left in a'), h.opened.has(whole!)], [[], [other], false])
  h.event('erase', { kind: 'user', user: 'eva' })
  h.cut(ROUTINE)
  assert.deepEqual([h.traces('left in a'), h.opened.has(whole!)], [[], false])
})

test('an erased line takes its pieces along although its upload has not ended', () => {
  const h = new History()
  send(h, 'a', 'secret', 10, (message) => {
    h.event('erase', { kind: 'message', message })
    assert.ok(h.cut(ROUTINE).isErased)
    assert.deepEqual(h.traces('secret'), [])
  })
})

test('the longest lines of pieces are erased in little room', () => {
  const h = new History()
  const [message] = ['secret', 'second', 'third'].map((text) => send(h, 'a', text, 508 * 1024))
  const kept = h.stored(PIECES).filter((n) => n > message! + 1)
  h.event('erase', { kind: 'message', message })
  const terms = { ...ROUTINE, room: 1_200_000 }
  assert.deepEqual([h.cut(terms).isErased, h.cut(terms).isErased, h.stored(PIECES)], [false, true, kept])
})

test('verify misses the pieces of a line that is kept, and not those of an expired one', () => {
  const h = new History()
  h.add('channels', { channel: 'a' })
  h.event('keep', { channel: 'a', bytes: 15_000 })
  const [, archived] = [send(h, 'a', 'expired'), send(h, 'a', 'archived')]
  const manifest = h.cut()
  const live = send(h, 'a', 'live')
  const lacking = (pieces: number[]): number[] => {
    const check = createPieceCheck(manifest)
    return h.all.filter((line) => (line.log !== PIECES || pieces.includes(line.n)) && check(line)).map(({ n }) => n)
  }
  assert.deepEqual([lacking(h.stored(PIECES)), lacking([])], [[], [archived, live]])
})
