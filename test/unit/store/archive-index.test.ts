/** The indexes of segments, and the fine keys of jobs. */
import assert from 'node:assert/strict'
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import { lastPosition, positionAt } from '../../../src/core/records/lines.ts'
import { BlockSums } from '../../../src/core/records/sums.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { emptyArchived, emptyPart, segmentName } from '../../../src/store/compaction/manifest.ts'
import { publicPath } from '../../../src/store/files/files.ts'
import { ArchiveIndex, indexFolder } from '../../../src/store/files/index/archive-index.ts'
import { indexPath } from '../../../src/store/files/index/file-index.ts'
import { SHAPE } from '../../../src/store/files/index/nodes.ts'
import { INDEX_FORMAT } from '../../../src/store/files/index/records.ts'
import { inMemory } from '../../../src/store/files/lines.ts'
import { type FileQuery, queryLines } from '../../../src/store/files/query.ts'
import { joinFiles } from '../../../src/store/files/whole.ts'
import { counting, linesOf, newDirectory, open, removeDirectories, TINY } from './index-harness.ts'

after(removeDirectories)

const LOG = 'queues'
const ALL = Number.MAX_SAFE_INTEGER
const ANY = { log: LOG, anyOf: [{ queue: 'q' }], limit: 1000, after: 0, before: null }
const vector = (name: string): string => join(import.meta.dirname, '../../../../test/vectors', name)
const finish = (n: number): Data => ({ op: 'finish', queue: 'q', done: [{ n: n - 1 }] })
const pathsIn = (directory: string): string[] =>
  readdirSync(indexFolder(directory)).map((name) => join(indexFolder(directory), name))

function archiveOf(t: TestContext, directory: string, contents: readonly Buffer[], indexShape = TINY) {
  const warnings: string[] = []
  const index = new ArchiveIndex({
    app: { catalog: CATALOG },
    directory,
    indexShape,
    logger: { warn: (text) => warnings.push(text) },
  })
  t.after(() => index.close())
  const files = contents.map((bytes) => {
    const sums = new BlockSums()
    sums.update(bytes)
    const part = { ...emptyPart(), ...sums.encode(), first: positionAt(bytes, 0), last: lastPosition(bytes) }
    return Object.assign(counting(inMemory(LOG, bytes)), { segment: { ...part, name: segmentName(LOG, part, 1) } })
  })
  index.setSegments(files)
  const archived = { ...emptyArchived(), pieces: files.map(({ segment }) => segment) }
  const whole = joinFiles(
    LOG,
    CATALOG.of(LOG),
    archived,
    files.map((file) => ({ ...file, index: index.of(file.segment) })),
    null,
  )
  const read = (): number => files.reduce((sum, { bytes }) => sum + bytes, 0)
  const find = async (query: Partial<FileQuery>) => {
    const before = read()
    const { items } = await queryLines(whole, { ...ANY, ...query }, ALL)
    return { positions: items.map(({ n }) => n), bytes: read() - before }
  }
  return { index, files, warnings, find, read }
}

test('K12: queries have the items of a plain filter, while the indexes are built and afterwards', async (t) => {
  let found = 0
  for (let seed = 1; seed <= Number(process.env.SEEDS ?? 2); seed++) {
    const random = createRandom(seed)
    const lines = Array.from({ length: 241 }, (_, n) => ({
      op: random.pick(['retry', 'retry', 'drop']),
      queue: random.chance(0.95) ? 'q' : 'é"',
      jobs: Array.from({ length: random.between(0, 5) }, () => random.between(random.chance(0.98) ? n >> 1 : 0, n)),
    }))
    const contents = Array.from({ length: 10 }, (_, i) => linesOf(24 * i + 1, 24 * i + 24, (n) => lines[n]!))
    const { index, find, warnings } = archiveOf(t, newDirectory(), contents)
    const ask = async (): Promise<void> => {
      const {
        op,
        queue,
        jobs: [job],
      } = random.pick(lines)
      const after = random.pick([null, random.between(0, 150)])
      const before = random.pick([null, random.between(90, 250)])
      const wanted = lines.flatMap((one, n) =>
        n > (after ?? 0) &&
        n < (before ?? ALL) &&
        one.op === op &&
        one.queue === queue &&
        (!job || one.jobs.includes(job))
          ? n
          : [],
      )
      assert.deepEqual(
        (await find({ anyOf: [{ queue, op }], after, before, ...(job && { job }) })).positions,
        wanted,
        `seed ${seed}`,
      )
      found += wanted.length
    }
    for (let round = 0; round < 20; round++) {
      await Promise.all([ask(), ask(), ask(), new Promise(setImmediate)])
      if (round === 4) await index.complete()
    }
    assert.deepEqual(warnings, [])
  }
  assert.ok(found > 200)
})

test('a job among long results, a purge and a quiet queue each cost one stretch', async (t) => {
  const rare: Record<number, Data> = { 90: { op: 'purge', queue: 'q' }, 20: { op: 'set', queue: 'quiet' } }
  const bodyOf = (n: number): Data => rare[n] ?? { ...finish(n), done: [{ n: n - 1, result: '50,'.repeat(10_000) }] }
  const { index, find } = archiveOf(t, newDirectory(), [linesOf(1, 80, bodyOf), linesOf(81, 120, bodyOf)], SHAPE)
  await index.complete()
  for (const [query, n] of [
    [{ job: 50 }, 51],
    [{ anyOf: [rare[90]!] }, 90],
    [{ anyOf: [{ queue: 'quiet' }] }, 20],
  ] as [Partial<FileQuery>, number][]) {
    const { positions, bytes } = await find(query)
    assert.deepEqual(positions, [n])
    assert.ok(bytes < 3 * SHAPE.stretchBytes, `${bytes} bytes`)
  }
})

test('each of several long results in one line is found without the lines of its neighbours', async (t) => {
  const bodyOf = (n: number): Data => ({
    ...finish(n),
    done: Array.from({ length: 6 }, (_, i) => ({ n: 6 * n + i, result: 'x'.repeat(2000) })),
  })
  const { index, find } = archiveOf(t, newDirectory(), [linesOf(1, 9, bodyOf)])
  await index.complete()
  for (let job = 30; job < 36; job++)
    assert.deepEqual(await find({ job }), { positions: [5], bytes: linesOf(5, 5, bodyOf).length })
})

test('X3, X5: an index that is damaged, missing or of other lines is built again', async (t) => {
  const directory = newDirectory()
  const other = newDirectory()
  const lines = linesOf(1, 40, finish)
  await archiveOf(t, directory, [lines]).index.complete()
  await archiveOf(t, other, [linesOf(1, 40, (n) => ({ ...finish(n), queue: 'r' }))]).index.complete()
  const path = pathsIn(directory)[0]!
  const good = readFileSync(path)
  for (const bad of [
    null,
    '',
    good.subarray(0, -1),
    Buffer.from(good).fill(0, 24, good.length >> 1),
    readFileSync(pathsIn(other)[0]!),
  ]) {
    const { index, find, warnings } = archiveOf(t, directory, [lines])
    if (bad === null) rmSync(path)
    else writeFileSync(path, bad)
    assert.deepEqual((await find({ job: 5 })).positions, [6])
    await index.complete()
    assert.match(warnings.join('\n'), /^the index of archive\/queues\.\S+ is built again: .*$/)
    assert.deepEqual(readFileSync(path), good)
  }
})

test('K8: the index of a segment that goes is deleted at once, also while it is built', async (t) => {
  for (let turns = 0; turns < 60; turns += 6) {
    const directory = newDirectory()
    mkdirSync(indexFolder(directory))
    const { index, warnings } = archiveOf(t, directory, [linesOf(1, 20, finish), linesOf(21, 22, finish)])
    for (let turn = 0; turn < turns; turn++) await new Promise(setImmediate)
    index.setSegments([])
    assert.deepEqual(pathsIn(directory), [])
    await index.complete()
    assert.deepEqual([pathsIn(directory), warnings], [[], []])
  }
})

test('the stored format of a segment’s index is read, and a start reads no segment that has one', async (t) => {
  const directory = newDirectory()
  const lines = linesOf(1, 40, finish)
  const fixture = vector(`segment-index-${INDEX_FORMAT}.bin`)
  await archiveOf(t, directory, [lines]).index.complete()
  if (process.env.UPDATE && !existsSync(fixture)) copyFileSync(pathsIn(directory)[0]!, fixture)
  copyFileSync(fixture, pathsIn(directory)[0]!)
  const { index, find, warnings, read } = archiveOf(t, directory, [lines])
  await index.complete()
  assert.equal(read(), 0)
  for (let job = 1; job < 40; job++) assert.deepEqual((await find({ job })).positions, [job + 1])
  assert.deepEqual([(await find({ job: 99 })).bytes, warnings], [0, []])
})

test('a segment’s index in an earlier format is built again without a warning', async (t) => {
  const directory = newDirectory()
  const lines = linesOf(1, 40, finish)
  await archiveOf(t, directory, [lines]).index.complete()
  const [path] = pathsIn(directory)
  const built = readFileSync(path!)
  copyFileSync(vector('segment-index-1.bin'), path!)
  const { index, find, warnings } = archiveOf(t, directory, [lines])
  assert.deepEqual((await find({ job: 7 })).positions, [8])
  await index.complete()
  assert.deepEqual([readFileSync(path!), warnings], [built, []])
})

test('so is the index of a live file from release 0.3.0', async () => {
  const directory = newDirectory()
  writeFileSync(publicPath(directory, LOG), linesOf(1, 100, finish))
  copyFileSync(vector('index-1-queues.bin'), indexPath(directory, LOG))
  const { files, warnings } = open(directory, LOG)
  await files.indexed()
  for (let job = 1; job < 100; job++) {
    const { items } = await queryLines(files.whole(LOG), { ...ANY, anyOf: [{ op: 'finish', queue: 'q' }], job }, ALL)
    assert.deepEqual(
      items.map(({ n }) => n),
      [job + 1],
    )
  }
  assert.deepEqual(warnings, [])
  assert.equal(readFileSync(indexPath(directory, LOG)).readUInt32LE(4), INDEX_FORMAT)
})
