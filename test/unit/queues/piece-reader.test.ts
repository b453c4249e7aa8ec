/** `upload:read` while compactions change the files. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PIECES_LOG } from '../../../src/protocol/large.ts'
import { Refused } from '../../../src/server/own-request.ts'
import { createPieceReader } from '../../../src/server/queues/uploads/pieces.ts'
import { MovedError } from '../../../src/store/files/moved.ts'
import { createUploadBench } from './uploading.ts'

const HEAD = { n: 7, clock: 7, origin: 'server-1@1', seq: 7, id: 'a', time: 1_800_000_000_000, op: 'piece' }
const FIELDS = { upload: 'u', began: 6, channel: 'q', queue: 'q', job: 3, size: 4, index: 0, payload: 'text' }
const LINE = Buffer.from(`${JSON.stringify({ ...HEAD, ...FIELDS })}\n`)

/** A compaction has removed the job's message. @param kept the uploads that it has kept */
async function readResult(kept: string[], switches = 0): Promise<string> {
  const head = { first: 6, last: 9, owners: kept.map((name) => ({ name })) }
  let reads = 0
  const read = async (start: number, end: number): Promise<Buffer> => {
    if (reads++ < switches) throw new MovedError()
    return LINE.subarray(start, end)
  }
  const files = {
    manifest: () => ({ position: 10, files: { [PIECES_LOG]: { pieces: [], head } } }),
    readable: () => ({ length: LINE.length, read }),
  }
  const completion = { messageAt: async () => null, isErasedInSharedLine: () => false }
  const reader = createPieceReader(files as never, createUploadBench().state, completion as never)
  return String((await reader({ queue: 'q', result: true, n: 3, upload: 'u', piece: 7 })).data)
}

test('the result of a removed message is read only if the compaction has kept it, whatever the files have', async () => {
  assert.equal(await readResult(['6']), 'text')
  await assert.rejects(readResult(['8']), Refused)
})

test('a read of a piece is repeated if a switch interrupts it', async () => {
  assert.equal(await readResult(['6'], 1), 'text')
})
