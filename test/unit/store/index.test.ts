/** The index of a public file: src/store/files/index. */

import assert from 'node:assert/strict'
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { crc32 } from 'node:zlib'
import { createRandom, type Random } from '../../../sim/random.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import type { JobQuery, Query } from '../../../src/protocol/service.ts'
import { publicPath } from '../../../src/store/files/files.ts'
import { indexPath } from '../../../src/store/files/index/file-index.ts'
import { INDEX_FORMAT } from '../../../src/store/files/index/records.ts'
import { offsetAfter, type Readable } from '../../../src/store/files/lines.ts'
import { queryLines } from '../../../src/store/files/query.ts'
import { declared } from '../../support/declared.ts'
import { counting, lineOf, linesOf, newDirectory, type Opened, open, removeDirectories } from './index-harness.ts'

after(removeDirectories)

const LOG = 'publications'
const NAMES = ['a', 'ab', '', 'é', 'a\u2028b', 'a\\u2028b', 'q"', '\\', '{', '\ud800', '😀', ',"channel":"a"', '\u007f']
const PAGE = { limit: 50, before: null, after: null }
const QUIET: Query = { log: LOG, anyOf: [{ channel: 'quiet' }], ...PAGE }
const ALL = Number.MAX_SAFE_INTEGER

const positions = async (file: Readable | null, query: Query | JobQuery): Promise<unknown[]> =>
  (await queryLines(declared(file), query, ALL)).items.map(({ n }) => n)

function nameOf(random: Random): string {
  if (random.chance(0.6)) return 'busy'
  return random.chance(0.5) ? random.pick(NAMES) : `name-${random.between(1, 40)}`
}

function bodyOf(log: string, random: Random): Data {
  const name = (): string => nameOf(random)
  const job = (): number => random.between(1, 600)
  const decoy = { n: job(), channel: name(), src: name(), user: name(), queue: name(), jobs: [job()], text: '"]}\\' }
  const message = 'x'.repeat(random.chance(0.02) ? 3000 : random.between(0, 40))
  if (log === 'messages') return { src: name(), dst: name(), message }
  if (log === 'plays') return random.chance(0.2) ? { decoy, user: name() } : { user: name(), track: message }
  if (log === LOG) return { user: name(), channel: name(), ...(random.chance(0.3) ? { payload: decoy } : { message }) }
  const outcomes = [{ n: job(), result: decoy }, { n: job() }]
  const lists = [{}, { jobs: [job(), job()] }, { released: [job()], done: outcomes }, { failed: outcomes }, { decoy }]
  return { op: 'finish', queue: name(), ...random.pick<Data>(lists) }
}

function queryOf(log: string, last: number, random: Random): Query | JobQuery {
  const firstName = nameOf(random)
  const secondName = nameOf(random)
  const field = { publications: 'channel', messages: 'src', plays: 'user', queues: 'queue' }[log]!
  const anyOf = random.pick<Data[]>([
    [{ [field]: firstName }],
    [{ [field]: firstName }],
    [{ [field]: firstName }, { dst: firstName }],
    [
      { [field]: firstName, dst: secondName },
      { [field]: secondName, dst: firstName },
    ],
    [{ user: secondName, [field]: firstName }],
    [{ [field]: firstName }, { user: secondName }],
    [{}],
  ])
  const bound = (): number | null => (random.chance(0.5) ? null : random.between(0, last + 2))
  const query = { log, anyOf, limit: random.pick([1, 5, 1000]), before: bound(), after: bound() }
  return log === 'queues' && random.chance(0.7) ? { ...query, job: random.between(1, 600) } : query
}

for (const log of [LOG, 'messages', 'plays', 'queues'])
  test(`${log}: pages and offsets are the same with and without the index, whatever its state`, async () => {
    let found = 0
    for (let seed = 1; seed <= Number(process.env.SEEDS ?? 2); seed++) {
      const random = createRandom(seed)
      const directory = newDirectory()
      let opened = open(directory, log)
      let last = 0
      const append = (count: number): void => {
        const line = (): string => {
          last += random.between(1, 3)
          return lineOf(last, bodyOf(log, random), random.chance(0.7))
        }
        opened.files.append(log, Buffer.from(Array.from({ length: count }, line).join('')))
      }
      for (let round = 0; round < 12; round++) {
        append(random.between(1, 50))
        if (random.chance(0.6)) await opened.files.indexed()
        if (random.chance(0.3)) {
          assert.deepEqual(opened.warnings, [])
          opened.close()
          opened = open(directory, log)
        }
        for (let count = 0; count < 10; count++) {
          const file = opened.files.find(log)!
          const bytes = readFileSync(publicPath(directory, log))
          const plain: Readable = { log, length: file.length, read: async (start, end) => bytes.subarray(start, end) }
          const query = queryOf(log, last, random)
          const n = random.chance(0.5) ? last : random.between(0, last)
          const asked = Promise.all([queryLines(declared(file), query, n), offsetAfter(file, n)])
          append(1)
          const [page, offset] = await asked
          assert.deepEqual(page, await queryLines(declared(plain), query, n), `seed ${seed}: ${JSON.stringify(query)}`)
          assert.equal(offset, await offsetAfter(plain, n), `seed ${seed}: position ${n}`)
          found += page.items.length
        }
      }
      assert.deepEqual(opened.warnings, [])
      assert.ok(existsSync(indexPath(directory, log)))
    }
    assert.ok(found > 100)
  })

test('a query for a job finds the lines that name it, and reads no others', async () => {
  const { files } = open(newDirectory(), 'queues')
  const own: Record<number, Data> = {
    10: { released: [1, 7] },
    90: { failed: [{ n: 7, error: 'no' }] },
    150: { jobs: [7] },
    200: { queue: 'other', done: [{ n: 7 }] },
    280: { done: [{ n: 17 }, { n: 7 }] },
  }
  const other = (n: number): Data => ({ done: [{ n: 1000 + n, result: { n: 7, jobs: [7] } }] })
  files.append(
    'queues',
    linesOf(1, 300, (n) => ({ op: 'finish', queue: 'emails', ...(own[n] ?? other(n)) })),
  )
  await files.indexed()
  const file = counting(files.find('queues')!)
  const query = { log: 'queues', anyOf: [{ queue: 'emails' }], ...PAGE, job: 7 }
  assert.deepEqual(await positions(file, query), [10, 90, 150, 280])
  assert.ok(file.bytes < 3000, `${file.bytes} bytes`)
})

test('a small file has no index on disk; of a large one, only the stretches that match are read', async () => {
  const directory = newDirectory()
  const first = open(directory, LOG, null)
  const body = (n: number): Data => ({ channel: n % 20_000 === 1 ? 'quiet' : `c${n % 3000}`, message: 'x'.repeat(50) })
  first.files.append(LOG, linesOf(1, 10_000, body))
  await first.files.indexed()
  assert.ok(!existsSync(indexPath(directory, LOG)))
  first.files.append(LOG, linesOf(10_001, 50_000, body))
  await first.files.indexed()
  first.close()
  const { files } = open(directory, LOG, null)
  await files.indexed()
  for (const after of [null, 0]) {
    const file = counting(files.find(LOG)!)
    assert.deepEqual(await positions(file, { ...QUIET, after }), [1, 20_001, 40_001])
    assert.ok(file.bytes < 300_000, `${file.bytes} bytes`)
  }
  const file = counting(files.find(LOG)!)
  assert.equal(await offsetAfter(file, 777), linesOf(1, 777, body).length)
  assert.equal(file.reads, 1)
})

/** The channel `quiet` has the given positions. The lines have the same lengths whichever these are. */
const history = (quiet: readonly number[], count = 200): Buffer =>
  linesOf(1, count, (n) => ({ channel: quiet.includes(n) ? 'quiet' : `loud${n % 7}` }))

async function indexedDirectory(): Promise<string> {
  const directory = newDirectory()
  writeFileSync(publicPath(directory, LOG), history([3, 120]))
  const { files, close } = open(directory, LOG)
  await files.indexed()
  close()
  return directory
}

/** The page is right at once, and takes few reads when the index is complete. */
async function assertFinds({ files }: Opened, expected: readonly number[]): Promise<void> {
  assert.deepEqual(await positions(files.find(LOG), QUIET), expected)
  await files.indexed()
  const file = counting(files.find(LOG)!)
  assert.deepEqual(await positions(file, QUIET), expected)
  assert.ok(file.bytes <= 500 * expected.length, `${file.bytes} bytes`)
}

test('a file that was replaced, or cut and continued, never meets its old index', async () => {
  for (const [quiet, count] of [
    [[50, 121], 200],
    [[3, 120, 190], 200],
    [[3], 100],
    [[2], 2],
  ] as const) {
    const directory = await indexedDirectory()
    writeFileSync(publicPath(directory, LOG), history(quiet, count))
    const opened = open(directory, LOG)
    await assertFinds(opened, quiet)
    opened.files.append(LOG, history([...quiet, 230], 250).subarray(history(quiet, count).length))
    await assertFinds(opened, [...quiet, 230])
    assert.deepEqual(opened.warnings, [])
  }
})

test('an index that is missing, cut or damaged anywhere hides no line, and is built again', async () => {
  const directory = await indexedDirectory()
  const path = indexPath(directory, LOG)
  const good = readFileSync(path)
  const flip = (at: number) => () => writeFileSync(path, good.with(at, good[at]! ^ 1))
  const places = Array.from({ length: 20 }, (_, i) => Math.floor((i * (good.length - 1)) / 19))
  const warnings: string[] = []
  for (const damage of [() => rmSync(path), () => truncateSync(path, 900), flip(4), ...places.map(flip)]) {
    damage()
    const opened = open(directory, LOG)
    await assertFinds(opened, [3, 120])
    for (const n of [0, 30, 60, 90, 150])
      assert.equal(await offsetAfter(opened.files.find(LOG)!, n), history([3, 120], n).length)
    warnings.push(...opened.warnings)
    opened.close()
  }
  assert.match(warnings.join('\n'), /the index of publications\.jsonl is built again: it is damaged at byte \d+/)
})

test('when the index cannot be written, lines are still appended and found', async () => {
  const directory = newDirectory()
  mkdirSync(indexPath(directory, LOG))
  const { files, warnings } = open(directory, LOG)
  files.append(LOG, history([3, 120]))
  while (warnings.length === 0) assert.deepEqual(await positions(files.find(LOG), QUIET), [3, 120])
  assert.match(warnings[0]!, /cannot be written, so queries get slower: EISDIR/)
  files.append(LOG, Buffer.from(lineOf(201, { channel: 'quiet' })))
  assert.deepEqual(await positions(files.find(LOG), QUIET), [3, 120, 201])
})

test('the format of the index has a fixture, which is used as it is', async () => {
  const fixture = join(import.meta.dirname, `../../../../test/vectors/index-${INDEX_FORMAT}.bin`)
  if (process.env.UPDATE === '1' && !existsSync(fixture))
    copyFileSync(indexPath(await indexedDirectory(), LOG), fixture)
  const directory = newDirectory()
  writeFileSync(publicPath(directory, LOG), history([3, 120]))
  copyFileSync(fixture, indexPath(directory, LOG))
  // In the real shape, a file of this size would be one stretch and have no index on disk.
  const { files, warnings } = open(directory, LOG, null)
  await files.indexed()
  const file = counting(files.find(LOG)!)
  assert.deepEqual(await positions(file, QUIET), [3, 120])
  assert.ok(file.bytes <= 1000, `${file.bytes} bytes`)
  const table = (await file.index!.tableOf!(120))!
  const { start, end, sum } = table.extents.find(120, table.start)
  const extent = history([3, 120]).subarray(start, end)
  assert.ok(extent.includes('{"n":120,') && sum === crc32(extent))
  assert.deepEqual(warnings, [])
  assert.deepEqual(readFileSync(indexPath(directory, LOG)), readFileSync(fixture))
})

test('an index in an earlier format is built again without a warning', async () => {
  const directory = await indexedDirectory()
  copyFileSync(join(import.meta.dirname, '../../../../test/vectors/index-1.bin'), indexPath(directory, LOG))
  const opened = open(directory, LOG)
  await assertFinds(opened, [3, 120])
  assert.deepEqual([readFileSync(indexPath(directory, LOG)).readUInt32LE(4), opened.warnings], [INDEX_FORMAT, []])
})
