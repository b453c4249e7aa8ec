import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createStateAt } from '../../../src/console/course/past/fold.ts'
import { lastLines } from '../../../src/console/course/past/lines.ts'
import type { ReadLines } from '../../../src/console/course/past/source.ts'
import { createApplication } from '../../../src/services/index.ts'
import { emptyArchived } from '../../../src/store/compaction/manifest.ts'
import { keptLines } from '../../../src/store/files/kept-lines.ts'
import type { Readable } from '../../../src/store/files/lines.ts'
import type { WholeLog } from '../../../src/store/files/whole.ts'
import { declared } from '../../support/declared.ts'

const ROUNDS = 4000
const round = (i: number): Record<string, object> => ({
  logins: { user: `user-${Math.floor(i / 2)}` },
  playlists: { operation: i % 2 === 0 ? 'create' : 'delete', user: 'rita', name: 'mine' },
  publications: { user: 'rita', channel: 'choro', message: 'ã'.repeat(i % 1000 === 0 ? 30_000 : 1000) },
  messages: { src: 'rita', dst: 'gal', message: 'secret' },
  skipped: { src: 'rita', dst: 'gal', message: 'secret', log: 'messages', skipped: 'duplicate' },
})
const LOGS = Object.keys(round(0))
let bytesRead = 0

function fileOf(log: string, index: number): [string, Readable] {
  const lines = Array.from({ length: ROUNDS }, (_, i) => {
    const n = i * LOGS.length + index + 1
    return `${JSON.stringify({ n, clock: n, origin: 'server-1@1', seq: n, id: `id-${n}`, time: n, ...round(i)[log] })}\n`
  })
  const bytes = Buffer.from(lines.join(''))
  const read = async (start: number, end: number): Promise<Buffer> => {
    bytesRead += end - start
    return bytes.subarray(start, end)
  }
  return [log, { log, length: bytes.length, read }]
}
const files = new Map(LOGS.map(fileOf))
/** The files as a server gives them, with what has expired and is erased. */
const served =
  (removed: (log: string) => Partial<WholeLog> = () => ({})): ReadLines =>
  async (log, after, to) => {
    const file = files.get(log)
    return {
      ...(await keptLines(file === undefined ? null : { ...declared(file)!, ...removed(log) }, after, to)),
      erased: 0,
    }
  }
const POSITIONS = [0, 1, 2, 15_003, 7, 6, 20_000, 19_996, 19_997, 11, 10, 0]

test('the state at a position does not depend on earlier queries', async () => {
  const stateAt = createStateAt(createApplication())
  for (const position of POSITIONS) {
    const { users, playlists } = await stateAt(served(), position)
    const count = Math.ceil(position / 10)
    assert.equal(users.count, count)
    assert.deepEqual(users.newest.at(-1), count === 0 ? undefined : { name: `user-${count - 1}`, n: count * 10 - 9 })
    assert.equal(playlists.count, position % 10 >= 2 && position % 10 < 7 ? 1 : 0, `at ${position}`)
  }
})

test('the last lines are found without reading whole files, and omit the text of direct messages', async () => {
  for (const position of POSITIONS) {
    bytesRead = 0
    const { lines, isComplete } = await lastLines(served(), LOGS, position)
    assert.ok(isComplete)
    assert.deepEqual(
      lines.map(({ n }) => n),
      Array.from({ length: position }, (_, i) => i + 1).slice(-12),
    )
    assert.doesNotMatch(JSON.stringify(lines), /secret/)
    assert.ok(bytesRead < files.get('publications')!.length / 2, `${bytesRead} bytes`)
  }
})

test('an erased user is missing from the past', async () => {
  const read = served(() => ({ isErased: (_, { user }) => user === 'user-1' }))
  const { users } = await createStateAt(createApplication())(read, 25)
  assert.deepEqual(
    users.newest.map(({ name }) => name),
    ['user-0', 'user-2'],
  )
  const { lines, isComplete } = await lastLines(read, LOGS, 11)
  assert.deepEqual([lines.at(-1)!.n, isComplete], [10, true])
})

test('removed lines are a gap, but lines that a server has yet to write are not', async () => {
  const archived = { ...emptyArchived(), from: 13, floors: [['choro', 13] as [string, number]] }
  const gone = { length: 0, archived }
  for (const removed of [{ archived }, gone]) {
    const { lines, isComplete } = await lastLines(
      served((log) => (log === 'publications' ? removed : {})),
      LOGS,
      13,
    )
    assert.deepEqual(
      lines.map(({ n }) => n),
      [2, 4, 5, 6, 7, 9, 10, 11, 12],
    )
    assert.ok(isComplete)
  }
  assert.ok(
    !(
      await lastLines(
        served((log) => (log === 'publications' ? gone : {})),
        LOGS,
        18,
      )
    ).isComplete,
  )
})
