/** The data structures and readers that queues use, each against a naive model. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import { readHead } from '../../../src/core/records/head.ts'
import { Dedupe } from '../../../src/services/queues/dedupe.ts'
import { Heap } from '../../../src/services/queues/heap.ts'
import { readLinesAt } from '../../../src/store/files/by-position.ts'
import { LastLines } from '../../../src/store/files/last-lines.ts'

test('a heap gives its items in order, whichever were removed', () => {
  const random = createRandom(1)
  type Item = { n: number; heapIndex: number; key: number }
  const heap = new Heap<Item>(({ key }) => key)
  const items: Item[] = []
  for (let n = 0; n < 5000; n++) {
    if (items.length > 0 && random.chance(0.45)) heap.remove(items.splice(random.between(0, items.length - 1), 1)[0]!)
    else heap.add(items[items.push({ n, heapIndex: 0, key: random.between(0, 50) }) - 1]!)
    items.sort((a, b) => a.key - b.key || a.n - b.n)
    assert.equal(heap.first, items[0])
  }
  let count = 0
  heap.upTo(20, () => count++)
  assert.equal(count, items.filter(({ key }) => key <= 20).length)
})

test('exactly the last dedupe names are remembered, also if they share a bucket', () => {
  const dedupe = new Dedupe(7)
  const hashOf = (n: number): number => (n % 3) + n * 2 ** 18
  for (let n = 1; n < 40; n++) {
    dedupe.add(hashOf(n), n, n)
    for (let other = 1; other < 42; other++)
      assert.equal(dedupe.find(hashOf(other)), other <= n && other > n - 7 ? other : 0)
    assert.equal(dedupe.encode().at(-1), n)
    assert.equal(dedupe.encode()[1], Math.max(1, n - 6))
    assert.deepEqual([...dedupe.encodeTags()], [...dedupe.encode().filter((_, index) => index % 2 === 1)])
  }
})

test('the highest job of the ring depends only on the names that it still has', () => {
  const dedupe = new Dedupe(3)
  const jobs = [4, 9, 9, 2, 1, 3, 8, 7, 6, 5, 4, 4, 12]
  assert.equal(dedupe.highest, 0)
  for (const [index, n] of jobs.entries()) {
    dedupe.add(index + 1, n)
    assert.equal(dedupe.highest, Math.max(...jobs.slice(Math.max(0, index - 2), index + 1)))
  }
})

test('the head of a line is read alike with and without its position, whatever its texts contain', () => {
  for (const text of ['a', '","time":5', ',"payload":', ',"meta":', '\\', '",\\"message":', 'é'])
    for (const last of [
      { message: text },
      { payload: { channel: 'other', message: 1 } },
      { meta: { due: 6 }, payload: 1 },
    ]) {
      const fields = { user: text, channel: text, due: 5 }
      const event = { clock: 1, origin: 'server-1@1', seq: 1, id: text, time: 1234, ...fields, ...last }
      const [one, other] = [event, { n: 77, ...event }].map((line) => {
        const bytes = Buffer.from(`{}\n${JSON.stringify(line)}\n`)
        return readHead(77, 1, bytes, 3, bytes.length)
      })
      assert.deepEqual(one, other)
      assert.deepEqual([one!.time, one!.fields], [1234, fields])
    }
})

test('lines are found by position: at the end, far back, far apart, and missing', async () => {
  const random = createRandom(2)
  const lines = new Map<number, string>()
  for (let n = 1; n < 6000; n += random.between(1, 3))
    lines.set(n, `{"n":${n},"text":"${'x'.repeat(random.chance(0.002) ? 200_000 : random.between(0, 600))}"}\n`)
  const bytes = Buffer.from([...lines.values()].join(''))
  const read = async (start: number, end: number) => bytes.subarray(start, end)
  for (let round = 0; round < 300; round++) {
    const step = random.pick([1, 5, 900])
    const last = [...lines.values()].slice(-200).map((line) => Buffer.from(line))
    const lastLines = random.pick([undefined, new LastLines(20_000), new LastLines(100_000)])
    for (const line of last) lastLines?.add(line)
    const positions = [random.pick([1, 5900, 5990, random.between(1, 6010)])]
    for (let left = random.between(0, 30); left > 0; left--) positions.push(positions.at(-1)! + random.between(1, step))
    assert.deepEqual(
      (await readLinesAt({ log: 'a', length: bytes.length, read, lastLines }, positions)).map(
        (line) => line?.toString() ?? null,
      ),
      positions.map((n) => lines.get(n) ?? null),
    )
  }
  assert.deepEqual(await readLinesAt({ log: 'a', length: 0, read: async () => Buffer.alloc(0) }, [1]), [null])
})
