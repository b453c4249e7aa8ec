/** The lines of pieces are long, and their segments have no index. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CATALOG } from '../../../src/services/logs.ts'
import { keptLines } from '../../../src/store/files/kept-lines.ts'
import { inMemory, offsetAfter, type Readable } from '../../../src/store/files/lines.ts'

test('a line among long ones is found with few reads', async () => {
  const lines = Array.from({ length: 30 }, (_, i) => `{"n":${2 * i + 2},"payload":"${'x'.repeat(i % 5 && 350_000)}"}\n`)
  const file = inMemory('_pieces', Buffer.from(lines.join('')))
  for (let n = 0; n <= 61; n++) {
    let reads = 0
    const read: Readable['read'] = (start, end) => {
      reads++
      return file.read(start, end)
    }
    const offset = lines.slice(0, n >> 1).reduce((sum, { length }) => sum + length, 0)
    assert.equal(await offsetAfter({ ...file, read }, n), offset)
    assert.ok(reads < 60, `${reads} reads`)
  }
})

test('P4: tools get no content of a piece', async () => {
  const shown = async (log: string, text: string): Promise<string> =>
    `${(await keptLines({ ...inMemory(log, Buffer.from(text)), declared: CATALOG.of(log) }, 0, 9)).bytes}`
  assert.equal(
    await shown('_pieces', '{"n":1}\n{"n":2,"index":0,"payload":"secret"}\n'),
    '{"n":1}\n{"n":2,"index":0}\n',
  )
  const skipped = (n: number, log: string): string => `{"n":${n},"payload":"text","log":"${log}","skipped":"expired"}\n`
  assert.equal(await shown('skipped', skipped(1, '_pieces') + skipped(2, 'other')), skipped(2, 'other'))
})
