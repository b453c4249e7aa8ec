/** What routine compactions read and copy. Sizes have the proportions of an AMQP queue's limit and a real segment. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { bytesByOwner } from '../../../src/store/compaction/expiry.ts'
import { linesIn } from '../../../src/store/compaction/file-access.ts'
import { Growth } from '../../../src/store/compaction/growth.ts'
import { encodeManifest, readManifest, type Segment } from '../../../src/store/compaction/manifest.ts'
import { Tally } from '../../../src/store/compaction/tally.ts'
import { ROOT } from '../../runner/files.ts'
import { History } from './history.ts'

const LIMIT = 100_000
const ROUTINE = { piece: 33_500, eager: false }

/** Each line has about 1,000 bytes. */
function publish(history: History, lines: number): void {
  for (let line = 0; line < lines; line++)
    history.add('publications', { user: 'ana', channel: 'a', message: 'x'.repeat(870) })
}

function limited(level: number, bytes: number): History {
  const history = new History(level)
  history.event('keep', { default: true, bytes })
  return history
}

const segmentsOf = ({ base }: History): Segment[] => base?.files.publications?.pieces ?? []

const hasReadSegment = ({ opened }: History): boolean => [...opened].some((path) => path.startsWith('archive/pub'))

/** Keeps a channel at its limit. @returns how many segments were copied, and the most bytes after a compaction */
function stream(history: History, terms: object = {}): { copies: number; most: number } {
  let copies = 0
  let most = 0
  for (let round = 0; round < 24; round++) {
    const archivedUpTo = segmentsOf(history).at(-1)?.last ?? 0
    publish(history, 27)
    const { cut, files } = history.cut({ ...ROUTINE, ...terms })
    const { pieces, head } = files.publications!
    if (round < 10) continue
    copies += pieces.filter(({ name, first }) => name.includes(`.c${cut}.`) && first <= archivedUpTo).length
    most = Math.max(
      most,
      pieces.reduce((sum, { bytes }) => sum + bytes, head.bytes),
    )
  }
  return { copies, most }
}

test('a channel at its limit loses whole segments, from level 17 on', () => {
  for (const bytes of [0.9 * LIMIT, LIMIT]) {
    const { copies, most } = stream(limited(17, bytes))
    assert.equal(copies, 0)
    assert.ok(most <= 1.25 * bytes, `${most} bytes`)
  }
  assert.ok(stream(limited(16, LIMIT)).copies > 0)
})

test('a mostly expired segment is copied when the stream has ended, or the disk has little room', () => {
  const history = limited(17, 0.9 * LIMIT)
  const hasMostlyExpired = (): boolean => segmentsOf(history).some(({ dead, bytes }) => 2 * dead >= bytes)
  stream(history)
  assert.ok(hasMostlyExpired())
  history.cut(ROUTINE)
  assert.ok(!hasMostlyExpired())
  stream(history, { room: LIMIT / 2 })
  assert.ok(!hasMostlyExpired())
})

test('K38: under load no segment is read, and a channel keeps between its size and twice that', () => {
  const history = limited(LEVELS.streams, LIMIT)
  const random = createRandom(1)
  const kept = (): number => bytesByOwner([...segmentsOf(history), history.base!.files.publications!.head]).get('a')!
  publish(history, 100)
  history.cut(ROUTINE)
  for (let round = 0; round < 10 || history.base!.oversized === undefined; round++) {
    publish(history, random.between(17, 80))
    history.cut(ROUTINE)
    assert.ok(!hasReadSegment(history), `round ${round}`)
    assert.ok(round < 30 && kept() >= LIMIT && kept() <= 2 * LIMIT, `${kept()} bytes`)
  }
  assert.deepEqual([history.base!.oversized, history.base!.next], [['a'], 'aging'])
  const { oversized, next } = history.cut(ROUTINE)
  assert.ok(kept() <= LIMIT && oversized === undefined && next !== 'more')
})

test('K38: a stream that a stored manifest leaves above its size may still grow by a quarter', () => {
  const history = limited(LEVELS.streams, LIMIT)
  const fixture = join(ROOT, 'test/vectors/oversized-level-19.bin')
  for (const lines of [80, 60]) {
    publish(history, lines)
    history.cut(ROUTINE)
  }
  if (process.env.UPDATE === '1' && !existsSync(fixture)) writeFileSync(fixture, encodeManifest(history.base!))
  const growth = new Growth(history.app.catalog, readManifest(readFileSync(fixture)))
  const exceedsAfter = (lines: number): boolean => {
    history.files.delete('publications.jsonl')
    publish(history, lines)
    growth.add('publications', history.files.get('publications.jsonl')!)
    return growth.exceeds(history.state.storage.policies)
  }
  assert.deepEqual([exceedsAfter(20), exceedsAfter(10)], [false, true])
})

test('K38: a stream is not read for the sake of a few lines about jobs', () => {
  const history = new History(LEVELS.streams)
  history.add('channels', { channel: 'a' })
  history.event('keep', { channel: 'a', bytes: LIMIT })
  let deletedAt = 0
  for (let round = 0; round < 20; round++) {
    publish(history, 20)
    for (let index = 0; index < 7; index++) {
      const queue = `q-${round}-${index}`
      history.add('queues', { op: 'set', queue, channel: 'a', deleted_at: deletedAt, now: history.time })
      deletedAt = history.add('queues', { op: 'delete', queue, now: history.time })
    }
    history.cut(ROUTINE)
    assert.ok(round < 8 || !hasReadSegment(history), `round ${round}`)
  }
  assert.ok(segmentsOf(history).reduce((sum, { bytes }) => sum + bytes, 0) <= 2 * LIMIT)
})

test('the lines that have gathered become one segment, from level 17 on', () => {
  const countSegments = (level: number): number => {
    const history = limited(level, 10 * LIMIT)
    publish(history, 280)
    history.cut(ROUTINE)
    return segmentsOf(history).length
  }
  assert.equal(countSegments(17), 1)
  assert.ok(countSegments(16) > 1)
})

test('K26: a build reads a long part only where lines expire, and its summary stays exact', () => {
  const history = limited(17, 1 << 30)
  const random = createRandom(1)
  const terms = { piece: 32 << 20, eager: false }
  const add = (channel: string, bytes: number) =>
    history.add('publications', { user: 'ana', channel, message: 'x'.repeat(bytes) })
  for (const channel of ['a', 'b', 'c']) {
    history.add('channels', { channel })
    history.event('keep', { channel, bytes: LIMIT })
  }
  for (let line = 0; line < 200; line++) add('quiet', 50_000)
  history.cut(terms)
  for (let round = 0; round < 12; round++) {
    for (let line = 0; line < 40; line++) add(random.pick(['a', 'a', 'b', 'c', 'quiet']), random.between(1, 9000))
    history.bytesRead = 0
    const { head, floors } = history.cut(terms).files.publications!
    assert.ok(history.bytesRead < head.bytes / 2, `${history.bytesRead} of ${head.bytes} bytes`)
    const whole = new Tally(() => 0)
    const bytes = Buffer.from(history.files.get('publications.jsonl')!)
    for (const line of linesIn(history.app.catalog, 'publications', bytes)) {
      const channel = line.fields.channel as string
      whole.add(line, channel, line.n > (new Map(floors).get(channel) ?? 0) ? 'stays' : 'expired')
    }
    assert.deepEqual([head.owners, head.dead], [whole.owners, whole.dead])
  }
  assert.equal(history.base!.files.publications!.floors.length, 3)
})
