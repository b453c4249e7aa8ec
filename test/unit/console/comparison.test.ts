import assert from 'node:assert/strict'
import { closeSync, openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { BLOCK_BYTES, BlockSums } from '../../../src/core/records/sums.ts'
import { comparisonOf } from '../../../src/platform/net/comparison.ts'
import { checkedFile } from '../../../src/store/files/sums.ts'
import { temporaryFolder } from '../../support/temporary.ts'

test('a differing byte in the shared prefix is found, and extra length is not a difference', async (t) => {
  const path = join(temporaryFolder(t), 'chat.jsonl')
  const answerOf = async (rank: number, bytes: Buffer, shared: number) => {
    writeFileSync(path, bytes)
    const sums = new BlockSums()
    sums.update(bytes)
    const descriptor = openSync(path, 'r')
    const checksum = await checkedFile(sums, 'chat', descriptor).checksum!(shared)
    closeSync(descriptor)
    return { rank, files: { chat: { length: bytes.length, checksum } } }
  }
  const long = Buffer.alloc(4 * BLOCK_BYTES, 'choro\n')
  for (const shared of [10, 2 * BLOCK_BYTES, 2 * BLOCK_BYTES + 10])
    for (const at of [0, shared - 1, shared]) {
      const changed = Buffer.from(long).fill('!', at, at + 1)
      const answers = [
        await answerOf(1, long, shared),
        await answerOf(2, changed, shared),
        await answerOf(3, long.subarray(0, shared), shared),
      ]
      const expected = at < shared ? [{ log: 'chat', bytes: shared, groups: [[1, 3], [2]], damaged: [] }] : []
      assert.deepEqual(comparisonOf({ chat: shared }, answers).differences, expected, `byte ${at} of ${shared}`)
    }
})

test('damage is still reported after the file has grown beyond the damaged block', async (t) => {
  const path = join(temporaryFolder(t), 'chat.jsonl')
  const bytes = Buffer.alloc(3 * BLOCK_BYTES, 'choro\n')
  const sums = new BlockSums()
  sums.update(bytes)
  writeFileSync(path, bytes.fill('!', 0, 1))
  const descriptor = openSync(path, 'r')
  t.after(() => closeSync(descriptor))
  for (const end of [100, bytes.length])
    await assert.rejects(checkedFile(sums, 'chat', descriptor).checksum!(end), /differ/)
})
