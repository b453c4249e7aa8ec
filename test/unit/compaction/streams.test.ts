/** What routine compactions read and copy. Sizes have the proportions of an AMQP queue's limit and a real segment. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import { linesIn } from '../../../src/store/compaction/file-access.ts'
import type { Segment } from '../../../src/store/compaction/manifest.ts'
import { Tally } from '../../../src/store/compaction/tally.ts'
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
