/** A take reads only its own lines: src/store/files/last-lines.ts and by-position.ts. */
import assert from 'node:assert/strict'
import { closeSync, openSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { createRandom } from '../../../sim/random.ts'
import { lastPosition, positionAt } from '../../../src/core/records/lines.ts'
import { BLOCK_BYTES, BlockSums } from '../../../src/core/records/sums.ts'
import { DamageError } from '../../../src/platform/disk/damage.ts'
import { createLineReader } from '../../../src/server/queues/lines.ts'
import { emptyArchived, emptyPart, type Manifest, segmentName } from '../../../src/store/compaction/manifest.ts'
import { publicPath } from '../../../src/store/files/files.ts'
import type { Shape } from '../../../src/store/files/index/nodes.ts'
import { LastLines } from '../../../src/store/files/last-lines.ts'
import { inMemory, type Readable, readsBy } from '../../../src/store/files/lines.ts'
import { checkedFile } from '../../../src/store/files/sums.ts'
import { counting, lineOf, newDirectory, open, removeDirectories, TINY } from './index-harness.ts'

after(removeDirectories)

const LOG = 'publications'
const ALL = Number.MAX_SAFE_INTEGER
const random = createRandom(1)
const textsOf = (lines: readonly (Buffer | null)[]): (string | null)[] => lines.map((line) => line?.toString() ?? null)

function randomLines(count: number, length: () => number, step = () => random.between(1, 3)): Map<number, string> {
  const lines = new Map<number, string>()
  for (let n = 2; lines.size < count; n += step())
    lines.set(n, lineOf(n, { channel: 'a', message: 'x'.repeat(length()) }))
  return lines
}

/** A log after a start, with half of its lines in a segment. `read.bytes` counts whole blocks. */
async function started(t: TestContext, lines: Map<number, string>, shape: Shape | null = null) {
  const directory = newDirectory()
  const texts = [...lines.values()]
  const older = Buffer.from(texts.splice(0, texts.length >> 1).join(''))
  writeFileSync(publicPath(directory, LOG), texts.join(''))
  const descriptor = openSync(join(directory, 'segment'), 'w+')
  t.after(() => closeSync(descriptor))
  writeSync(descriptor, older)
  const sums = new BlockSums()
  sums.update(older)
  const part = { ...emptyPart(), ...sums.encode(), first: positionAt(older, 0), last: lastPosition(older) }
  const segment = { ...part, name: segmentName(LOG, part, 1) }
  const segments = [{ ...checkedFile(sums, LOG, descriptor), segment }]
  const { files } = open(directory, LOG, shape)
  const manifest = { cut: 1, erasures: [], files: { [LOG]: { ...emptyArchived(), pieces: [segment] } } }
  Object.assign(files.archive, { manifest, segments: () => segments })
  files.indexArchive()
  await files.indexed()
  const whole = files.whole(LOG)!
  const read = { bytes: 0 }
  const file: Readable = {
    ...whole,
    ...readsBy((start, end, room, then) => {
      const origin = start < older.length ? 0 : older.length
      read.bytes += BLOCK_BYTES * (Math.ceil((end - origin) / BLOCK_BYTES) - Math.floor((start - origin) / BLOCK_BYTES))
      whole.readThen!(start, end, room, then)
    }),
  }
  return { file, read, descriptor }
}

test('the ring has the last lines as they were written, and knows when it has all after a position', () => {
  const lines = [...randomLines(600, () => (random.chance(0.01) ? 4000 : random.between(0, 60)))]
  const ring = new LastLines(3000)
  let complete = 0
  for (let end = 0; end < lines.length;) {
    const group = lines.slice(end, end + random.between(1, 4))
    end += group.length
    const bytes = Buffer.from(group.map(([, text]) => text).join(''))
    const isMissed = random.chance(0.05)
    const isPaused = random.chance(0.02)
    ring.setPaused(isPaused)
    if (isMissed) ring.noteGap()
    else for (let times = random.between(1, 2); times > 0; times--) ring.add(bytes)
    const last = lines.slice(0, end).slice(-40)
    const found = textsOf(ring.lend(last.map(([n]) => n)))
    if (isPaused) assert.equal(found.join(''), '')
    else if (!isMissed && bytes.length <= 3000) assert.equal(found.slice(-group.length).join(''), bytes.toString())
    const texts = last.map(([, text]) => text)
    for (const [index, [n, text]] of last.entries()) {
      assert.equal(found[index] ?? text, text)
      const later = ring.after(n, ALL)
      if (later === null) continue
      assert.equal(later.toString(), texts.slice(index + 1).join(''))
      complete++
    }
  }
  assert.ok(complete > 2000, `${complete}`)
})

test('a resumed ring ignores the lines of its pause, which a switch writes again', () => {
  const line = (n: number) => Buffer.from(`{"n":${n},"payload":0}\n`)
  const ring = new LastLines(1000)
  ring.setPaused(true)
  for (const n of [1, 2, 3]) ring.add(line(n))
  ring.setPaused(false)
  for (const n of [1, 4, 5]) ring.add(line(n))
  assert.equal(ring.after(1, 1000), null)
  assert.deepEqual(ring.after(4, 1000), line(5))
})

test('recent lines need no read, also under load and after a switch, unless it may have removed them', async () => {
  const lines = randomLines(500, () => 3000)
  const switches: [Partial<Manifest>, isKept: boolean][] = [
    [{}, true],
    [{ cut: 2 }, false],
    [{ erasedAt: 1 }, false],
    [{ erasures: [[5, 1]] }, false],
  ]
  for (const [manifest, isKept] of switches) {
    const directory = newDirectory()
    const { files } = open(directory, LOG, null)
    files.append(LOG, Buffer.from([...lines.values()].join('')))
    const file = counting(files.whole(LOG)!)
    assert.deepEqual(textsOf(await createLineReader()(file, [2], ALL, null)), [lines.get(2)])
    assert.equal(file.reads, 0)
    files.switchFile(LOG, openSync(join(directory, 'next'), 'a+'), new BlockSums(), [])
    Object.assign(files.archive, { manifest: { cut: 1, erasures: [], erasedAt: 0, files: {}, ...manifest } })
    files.indexArchive()
    const emptied = files.whole(LOG)!
    assert.deepEqual(textsOf(await createLineReader()(emptied, [2], ALL, {})), [isKept ? lines.get(2) : null])
    assert.deepEqual(await createLineReader()(emptied, [2], ALL, {}, 2), [null], 'it may have expired')
  }
})

test('a backlog that is spread over 50 queues costs under 25 KB for each job, and every block is checked', async (t) => {
  const lines = randomLines(1000, () => random.between(1600, 4800))
  const { file, read, descriptor } = await started(t, lines)
  const queues = Array.from({ length: 50 }, (): number[] => [])
  for (const n of lines.keys()) random.pick(queues).push(n)
  const readLines = createLineReader()
  const taken = await Promise.all(queues.map((jobs) => readLines(file, jobs, ALL, null)))
  assert.deepEqual(
    textsOf(taken.flat()),
    queues.flat().map((n) => lines.get(n)),
  )
  assert.ok(read.bytes < 25_000 * lines.size, `${read.bytes / lines.size} bytes for each`)
  writeSync(descriptor, 'y', 500)
  // More failures than there are buffers to lend.
  for (let round = 0; round < 60; round++) await assert.rejects(readLines(file, [2], ALL, {}), DamageError)
})

test('lines are found however wrong the estimates are', async (t) => {
  for (const shape of [null, TINY]) {
    const length = (): number => random.between(0, random.chance(0.04) ? random.pick([30_000, 200_000]) : 900)
    const lines = randomLines(shape === null ? 500 : 60, length, () => (random.chance(0.05) ? 5000 : 1))
    const { file } = await started(t, lines, shape)
    const candidates = [...new Set([...lines.keys()].flatMap((n) => [n - 1, n, n + 1]))]
    const readLines = createLineReader()
    for (let round = 0; round < 40; round++) {
      const share = random.pick([0.003, 0.02, 0.1, 1])
      const positions = candidates.filter(() => random.chance(share))
      assert.deepEqual(
        textsOf(await readLines(file, positions, ALL, null)),
        positions.map((n) => lines.get(n) ?? null),
      )
    }
  }
})

test('a reader that is not used again keeps neither a replaced snapshot, nor lines of it', async () => {
  const readLines = createLineReader()
  const readOnce = async (): Promise<WeakRef<object>[]> => {
    const snapshot = {}
    const bytes = Buffer.from([...randomLines(50, () => 3000).values()].join(''))
    await readLines(inMemory(LOG, bytes), [2], ALL, snapshot)
    return [new WeakRef(snapshot), new WeakRef(bytes.buffer)]
  }
  const references = await readOnce()
  await nextTurn()
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  assert.equal(references.filter((one) => one.deref() !== undefined).length, 0)
})
