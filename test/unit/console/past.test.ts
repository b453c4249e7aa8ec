import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createStateAt } from '../../../src/console/past/fold.ts'
import { lastLines } from '../../../src/console/past/lines.ts'
import type { Readable } from '../../../src/platform/files/lines.ts'
import { createApplication } from '../../../src/services/index.ts'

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
const POSITIONS = [0, 1, 2, 15_003, 7, 6, 20_000, 19_996, 19_997, 11, 10, 0]

test('the state at a position does not depend on earlier queries', async () => {
  const stateAt = createStateAt(createApplication())
  for (const position of POSITIONS) {
    const { users, playlists } = await stateAt(files, position)
    const count = Math.ceil(position / 10)
    assert.equal(users.count, count)
    assert.deepEqual(users.newest.at(-1), count === 0 ? undefined : { name: `user-${count - 1}`, n: count * 10 - 9 })
    assert.equal(playlists.count, position % 10 >= 2 && position % 10 < 7 ? 1 : 0, `at ${position}`)
  }
})

test('the last lines are found without reading whole files, and omit the text of direct messages', async () => {
  for (const position of POSITIONS) {
    bytesRead = 0
    const lines = await lastLines(files, position)
    assert.deepEqual(
      lines.map(({ n }) => n),
      Array.from({ length: position }, (_, i) => i + 1).slice(-12),
    )
    assert.doesNotMatch(JSON.stringify(lines), /secret/)
    assert.ok(bytesRead < files.get('publications')!.length / 2, `${bytesRead} bytes`)
  }
})
