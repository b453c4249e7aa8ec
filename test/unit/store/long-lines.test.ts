/** The lines of pieces are long, and their segments have no index. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CATALOG } from '../../../src/services/logs.ts'
import { emptyArchived, emptyPart } from '../../../src/store/compaction/manifest.ts'
import { keptLines } from '../../../src/store/files/kept-lines.ts'
import { inMemory, lineAt, offsetAfter, type Readable } from '../../../src/store/files/lines.ts'
import { joinFiles } from '../../../src/store/files/whole.ts'

/** About the length of a full piece in Base64. */
const LONG_BYTES = 350_000

test('a line among long ones is found with few reads', async () => {
  // The positions are 2, 4, … 60, and every fifth line is short.
  const lines = Array.from(
    { length: 30 },
    (_, i) => `{"n":${2 * i + 2},"payload":"${'x'.repeat(i % 5 && LONG_BYTES)}"}\n`,
  )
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

test('the searches in segments of pieces learn from each other', async () => {
  const lineOf = (n: number): string => `{"n":${n},"payload":"${'x'.repeat(n % 7 && LONG_BYTES)}"}\n`
  const pieces = [1, 31].map((first) => ({ ...emptyPart(), name: '', first, last: first + 29 }))
  let reads = 0
  const files = pieces.map(({ first }): Readable => {
    const file = inMemory('', Buffer.from(Array.from({ length: 30 }, (_, i) => lineOf(first + i)).join('')))
    return { ...file, read: (start, end) => file.read(start, end).finally(() => reads++) }
  })
  for (let i = 0; i < 60; i++) {
    // Each of the 60 lines is asked for once, in a scattered order.
    const n = 1 + ((i * 13) % 60)
    const whole = joinFiles('_pieces', CATALOG.of('_pieces'), { ...emptyArchived(), pieces }, files, null)
    assert.ok(`${await lineAt(whole, n)}` === lineOf(n), `line ${n}`)
  }
  assert.ok(reads < 8 * 60, `${reads} reads`)
})

test('H4: tools get no content of a piece', async () => {
  const visibleText = async (log: string, text: string): Promise<string> =>
    `${(await keptLines({ ...inMemory(log, Buffer.from(text)), declared: CATALOG.of(log) }, 0, 9)).bytes}`
  assert.equal(
    await visibleText('_pieces', '{"n":1}\n{"n":2,"index":0,"payload":"secret"}\n'),
    '{"n":1}\n{"n":2,"index":0}\n',
  )
  const skipped = (n: number, log: string): string => `{"n":${n},"payload":"text","log":"${log}","skipped":"expired"}\n`
  assert.equal(await visibleText('skipped', skipped(1, '_pieces') + skipped(2, 'other')), skipped(2, 'other'))
})
