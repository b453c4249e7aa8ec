/** A take reads only its own lines: src/store/files/last-lines.ts and by-position.ts. */
import assert from 'node:assert/strict'
import { closeSync, fsyncSync, ftruncateSync, openSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import { lastPosition, positionAt } from '../../../src/core/records/lines.ts'
import { BLOCK_BYTES, BlockSums } from '../../../src/core/records/sums.ts'
import { bindLibc } from '../../../src/platform/base/libc.ts'
import { DamageError } from '../../../src/platform/disk/damage.ts'
import { readFromPageCache } from '../../../src/platform/disk/page-cache.ts'
import { emptyArchived, emptyPart, type Manifest, segmentName } from '../../../src/store/compaction/manifest.ts'
import { readLinesAt } from '../../../src/store/files/by-position.ts'
import { publicPath } from '../../../src/store/files/files.ts'
import type { Shape } from '../../../src/store/files/index/nodes.ts'
import { LastLines } from '../../../src/store/files/last-lines.ts'
import { type Readable, readsBy } from '../../../src/store/files/lines.ts'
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

/** The same file without its ring. Unless a read is exact and passes its own check, it counts with a further block. */
const metered = (file: Readable, read: { count: number; bytes: number }): Readable => ({
  ...file,
  lastLines: undefined,
  ...readsBy((start, end, target, then) =>
    file.readThen!(start, end, target, (error, bytes) => {
      const isExact = target !== undefined && 'into' in target && bytes === target.into
      read.count++
      read.bytes += end - start + (isExact ? 0 : BLOCK_BYTES)
      then(error, bytes)
    }),
  ),
})

/** A log after a start, with half of its lines in a segment. */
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
  const read = { count: 0, bytes: 0 }
  return { file: metered(files.whole(LOG)!, read), read, descriptor }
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
    assert.deepEqual(textsOf(await readLinesAt(file, [2])), [lines.get(2)])
    assert.equal(file.reads, 0)
    files.switchFile(LOG, openSync(join(directory, 'next'), 'a+'), new BlockSums(), [])
    Object.assign(files.archive, { manifest: { cut: 1, erasures: [], erasedAt: 0, files: {}, ...manifest } })
    files.indexArchive()
    const emptied = files.whole(LOG)!
    assert.deepEqual(textsOf(await readLinesAt(emptied, [2])), [isKept ? lines.get(2) : null])
    assert.deepEqual(await readLinesAt(emptied, [2], 2), [null], 'it may have expired')
  }
})

/** The positions of 50 queues' jobs. */
function spread(lines: Map<number, string>): number[][] {
  const queues = Array.from({ length: 50 }, (): number[] => [])
  for (const n of lines.keys()) random.pick(queues).push(n)
  return queues
}

async function assertReads(file: Readable, lines: Map<number, string>, takes: number[][]): Promise<void> {
  const taken = await Promise.all(takes.map((jobs) => readLinesAt(file, jobs)))
  assert.deepEqual(
    textsOf(taken.flat()),
    takes.flat().map((n) => lines.get(n) ?? null),
  )
}

test('takes from 50 queues read exactly their lines, in a segment and in the live file', async (t) => {
  const lines = randomLines(1500, () => random.between(1600, 4800))
  const { file, read } = await started(t, lines)
  await assertReads(file, lines, spread(lines))
  assert.equal(read.bytes, [...lines.values()].join('').length)
})

test('a short line is read with at most 2 KiB of its neighbours, and a dense take needs one read', async (t) => {
  const lines = randomLines(1000, () => (random.chance(0.02) ? 9000 : 100))
  const { file, read } = await started(t, lines)
  for (const [n, text] of lines) {
    read.bytes = 0
    await assertReads(file, lines, [[n]])
    assert.ok(read.bytes <= Math.max(2048, text.length), `${read.bytes} bytes`)
  }
  read.count = 0
  await assertReads(file, lines, [[...lines.keys()].slice(0, 400)])
  assert.equal(read.count, 1)
})

test('a damaged byte is found in a short line, a usual one and a long one, and wherever it is in a take', async (t) => {
  for (const length of [100, 3000, 40_000]) {
    const lines = randomLines(40, () => length)
    const { file, descriptor } = await started(t, lines)
    const older = [...lines].slice(0, 20)
    const positions = older.map(([n]) => n)
    let start = 0
    for (const [n, text] of older) {
      const at = random.between(0, text.length - 1)
      writeSync(descriptor, '#', start + at)
      await assert.rejects(readLinesAt(file, [n]), DamageError)
      await assert.rejects(readLinesAt(file, positions), DamageError)
      writeSync(descriptor, text[at]!, start + at)
      start += text.length
    }
    await assertReads(file, lines, [positions])
    ftruncateSync(descriptor, start - 1)
    await assert.rejects(readLinesAt(file, positions.slice(-1)), DamageError)
  }
})

test('lines that are not in the page cache are read in the thread pool', async (t) => {
  const lines = randomLines(400, () => 3000)
  const { file, descriptor } = await started(t, lines)
  const DONT_NEED = 4
  const evict = (): unknown =>
    bindLibc(({ dlopen }) => {
      const signature = { arguments: ['i32', 'i64', 'i64', 'i32'], return: 'i32' } as const
      return dlopen(null, { posix_fadvise: signature }).functions.posix_fadvise(descriptor, 0n, 0n, DONT_NEED)
    })
  fsyncSync(descriptor)
  evict()
  if (readFromPageCache(descriptor, 0, Buffer.alloc(100)) > 0) return t.skip('this file system is in memory')
  evict()
  await assertReads(file, lines, [[...lines.keys()].filter((_, index) => index % 2 === 0)])
})

test('lines of any length are found, and so are the gaps between them', async (t) => {
  for (const shape of [null, TINY]) {
    const length = (): number => random.between(0, random.chance(0.04) ? random.pick([30_000, 200_000]) : 900)
    const lines = randomLines(shape === null ? 500 : 60, length, () => (random.chance(0.05) ? 5000 : 1))
    const { file } = await started(t, lines, shape)
    const candidates = [...new Set([...lines.keys()].flatMap((n) => [n - 1, n, n + 1]))]
    for (let round = 0; round < 40; round++) {
      const share = random.pick([0.003, 0.02, 0.1, 1])
      await assertReads(file, lines, [candidates.filter(() => random.chance(share))])
    }
  }
})

test('short lines that are appended one by one are read exactly, and later ones do not show', async () => {
  const lines = randomLines(100, () => 50)
  const { files } = open(newDirectory(), LOG, null)
  const written = new Map<number, string>()
  for (const [n, text] of lines) {
    const earlier = files.find(LOG)!
    files.append(LOG, Buffer.from(text))
    await assertReads({ ...earlier, lastLines: undefined }, written, [[...written.keys(), n].slice(-3)])
    written.set(n, text)
    const read = { count: 0, bytes: 0 }
    await assertReads(metered(files.find(LOG)!, read), written, [[n]])
    assert.ok(read.bytes <= 2048, `${read.bytes} bytes`)
  }
})
