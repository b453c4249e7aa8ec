import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readItems } from '../../../src/cli/cluster/pages.ts'
import type { Client, Data } from '../../../src/client/client.ts'
import { queryLines } from '../../../src/store/files/query.ts'
import { declared } from '../../support/declared.ts'

const LINES = 1100
const line = (n: number): string =>
  `{"n":${n},"channel":"${n === 1 ? 'old' : n === LINES ? 'new' : 'bulk'}","message":"${'x'.repeat(65_536)}"}\n`

test('commands go on after the empty pages of a file that has no index yet', async () => {
  const bytes = Buffer.from(Array.from({ length: LINES }, (_, index) => line(index + 1)).join(''))
  const file = { log: 'publications', length: bytes.length, read: async (a: number, b: number) => bytes.subarray(a, b) }
  const sizes: number[] = []
  const call = async (_: string, { channel, limit, before = null, after = null }: Data) => {
    const page = await queryLines(
      declared(file),
      { log: file.log, anyOf: [{ channel }], limit, before, after } as never,
      LINES,
    )
    sizes.push(page.items.length)
    return page
  }
  const find = async (request: Data) =>
    (await readItems({ call } as unknown as Client, 'history', { limit: 5, ...request })).items.map(({ n }) => n)
  assert.deepEqual([await find({ channel: 'old' }), await find({ channel: 'new', after: 0 })], [[1], [LINES]])
  assert.deepEqual(sizes, [0, 1, 0, 1])
})
