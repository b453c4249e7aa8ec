/** Queries of a log that lies in segments and a live file: src/store/files/whole.ts. */

import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { createRandom, type Random } from '../../../sim/random.ts'
import type { Query } from '../../../src/protocol/service.ts'
import { checkFloor } from '../../../src/server/clients/expired.ts'
import { Refused } from '../../../src/server/own-request.ts'
import { CATALOG } from '../../../src/services/logs.ts'
import { type ArchivedLog, emptyArchived, emptyPart, type Segment } from '../../../src/store/compaction/manifest.ts'
import { readLinesAt } from '../../../src/store/files/by-position.ts'
import { keptLines } from '../../../src/store/files/kept-lines.ts'
import type { Readable } from '../../../src/store/files/lines.ts'
import { queryLines } from '../../../src/store/files/query.ts'
import { joinFiles, type WholeLog } from '../../../src/store/files/whole.ts'
import { counting, lineOf, newDirectory, open, removeDirectories } from './index-harness.ts'

after(removeDirectories)

const LOG = 'publications'
const CHANNELS = ['busy', 'busy', 'busy', 'a', 'é', 'q"', 'a\u2028b']
const ALL = Number.MAX_SAFE_INTEGER

type Line = { n: number; channel: string; user: string; message: string }

const textOf = ({ n, ...body }: Line): string => lineOf(n, body)
const bytesOf = (lines: readonly Line[]): Buffer => Buffer.from(lines.map(textOf).join(''))

function fileOf(lines: readonly Line[]): Readable {
  const bytes = bytesOf(lines)
  return { log: LOG, length: bytes.length, read: async (start, end) => bytes.subarray(start, end) }
}

function archive(groups: readonly Line[][], floors: ReadonlyMap<string, number>): ArchivedLog {
  const pieces = groups.map((lines): Segment => {
    const kept = new Set(lines.filter(({ n, channel }) => n > (floors.get(channel) ?? 0)).map(({ channel }) => channel))
    const owners = [...kept].map((name) => ({ name, bytes: 0, lines: 0, first: 0, time: 0 }))
    return { ...emptyPart(), name: '', first: lines[0]!.n, last: lines.at(-1)!.n, owners }
  })
  return { ...emptyArchived(), pieces, from: pieces.at(-1)?.last ?? 0, floors: [...floors] }
}

/** Follows `next` to the end. @returns the positions, oldest first */
async function allPages(file: WholeLog, query: Query, upTo: number): Promise<unknown[]> {
  const { items, next } = await queryLines(file, query, upTo)
  assert.ok(items.length <= query.limit)
  const positions = items.map(({ n }) => n)
  if (next === null) return positions
  const rest = await allPages(file, { ...query, [query.after === null ? 'before' : 'after']: next }, upTo)
  return query.after === null ? [...rest, ...positions] : [...positions, ...rest]
}

function randomLog(random: Random): { groups: Line[][]; live: Line[]; last: number } {
  let last = 0
  const some = (least: number): Line[] =>
    Array.from({ length: random.between(least, random.pick([1, 5, 40])) }, () => {
      last += random.between(1, 3)
      const message = 'x'.repeat(random.chance(0.02) ? 40_000 : 10)
      return { n: last, channel: random.pick(CHANNELS), user: random.pick(['ana', 'rui', 'gal']), message }
    })
  const groups = Array.from({ length: random.between(0, 6) }, () => some(1))
  return { groups, live: some(0), last }
}

test('a query over segments has the items of a plain filter, with and without the index', async () => {
  let found = 0
  for (let seed = 1; seed <= Number(process.env.SEEDS ?? 30); seed++) {
    const random = createRandom(seed)
    const { groups, live, last } = randomLog(random)
    const all = [...groups.flat(), ...live]
    const floors = new Map(CHANNELS.filter(() => random.chance(0.3)).map((name) => [name, random.between(1, last + 1)]))
    const erased = random.chance(0.5) ? 'rui' : null
    const kept = all.filter(({ n, channel, user }) => n > (floors.get(channel) ?? 0) && user !== erased)
    const opened = open(newDirectory(), LOG)
    opened.files.append(LOG, bytesOf(live))
    await opened.files.indexed()
    const joined: WholeLog = {
      ...joinFiles(LOG, CATALOG.of(LOG), archive(groups, floors), groups.map(fileOf), opened.files.find(LOG)),
      isErased: (_, { user }) => user === erased,
    }
    for (const file of [joined, { ...joined, index: undefined }]) {
      for (let round = 0; round < 8; round++) {
        const channels = Array.from({ length: random.between(0, 2) }, () => random.pick(CHANNELS))
        const position = (): number | null => (random.chance(0.5) ? null : random.between(0, last + 1))
        const anyOf = channels.length === 0 ? [{}] : channels.map((channel) => ({ channel }))
        const query = { log: LOG, anyOf, limit: random.pick([3, 50]), before: position(), after: position() }
        const upTo = position() ?? ALL
        const wanted = kept
          .filter(({ n }) => n > (query.after ?? 0) && n < (query.before ?? ALL) && n <= upTo)
          .filter(({ channel }) => channels.length === 0 || channels.includes(channel))
          .map(({ n }) => n)
        assert.deepEqual(await allPages(file, query, upTo), wanted, `seed ${seed}: ${JSON.stringify(query)}`)
        const highest = Math.max(0, ...(channels.length === 0 ? CHANNELS : channels).map((one) => floors.get(one) ?? 0))
        assert.equal((await queryLines(file, query, upTo)).floor, highest || undefined)
        found += wanted.length
      }
      const positions = Array.from({ length: last + 2 }, (_, n) => n + 1).filter(() => random.chance(0.3))
      assert.deepEqual(
        (await readLinesAt(file, positions)).map((line) => line?.toString() ?? null),
        positions.map((n) => all.filter((line) => line.n === n).map(textOf)[0] ?? null),
        `seed ${seed}: the lines of jobs are found below a floor too`,
      )
      const chunks: Buffer[] = []
      for (let from: number | null = 0; from !== null;) {
        const { bytes, next } = await keptLines(file, from, last)
        chunks.push(bytes)
        from = next
      }
      assert.ok(Buffer.concat(chunks).equals(bytesOf(kept)), `seed ${seed}`)
    }
    opened.close()
  }
  assert.ok(found > 1000, `${found} items`)
})

test('segments without the channel are not read', async () => {
  const groups = ['busy', 'rare', 'busy'].map((channel, group) =>
    Array.from({ length: 100 }, (_, i) => ({ n: 100 * group + i + 1, channel, user: 'ana', message: 'oi' })),
  )
  const pieces = groups.map(fileOf).map(counting)
  const file = joinFiles(LOG, CATALOG.of(LOG), archive(groups, new Map()), pieces, null)
  for (const after of [0, null]) {
    const page = await queryLines(
      file,
      { log: LOG, anyOf: [{ channel: 'rare' }], limit: 500, before: null, after },
      ALL,
    )
    assert.equal(page.items.length, 100)
  }
  assert.deepEqual([pieces[0]!.reads, pieces[2]!.reads], [0, 0])
})

test('only a position between 0 and the low-water mark has expired, and never for a reader of all channels', () => {
  const isRefused = (query: Partial<Query>, floor?: number): boolean => {
    try {
      checkFloor({ log: LOG, anyOf: [{ channel: 'a' }], limit: 1, before: null, after: null, ...query }, floor)
      return false
    } catch (error) {
      assert.ok(error instanceof Refused)
      assert.match(error.refusal.description, /up to position 7 have expired; continue after 7, or after 0/)
      return true
    }
  }
  assert.deepEqual(
    [null, 0, 1, 6, 7, 8].map((after) => isRefused({ after }, 7)),
    [false, false, true, true, false, false],
  )
  assert.ok(!isRefused({ after: 1 }))
  assert.ok(!isRefused({ after: 1, anyOf: [{}] }, 7))
  assert.ok(isRefused({ after: 1, log: 'messages', anyOf: [{ src: 'ana' }, { dst: 'ana' }] }, 7))
})
