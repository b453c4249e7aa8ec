/** The tool `erase` on a server whose files lack lines that its state has. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { after, test } from 'node:test'
import { Refused } from '../../../src/server/own-request.ts'
import { answerErase } from '../../../src/server/storage/erase.ts'
import type { StorageHost } from '../../../src/server/storage/host.ts'
import { waitFor } from '../../support/wait.ts'
import { createChannels, publish } from './archive-harness.ts'
import { newDirectory, removeDirectories, type Server, start, textOf } from './store-harness.ts'

after(removeDirectories)

/** @returns the code of the refusal, or `ordered` if the tool has found the message and asks for its erasure */
async function tryErasing({ replica: { state, window }, store: { snapshots } }: Server, message: number) {
  const onRequests: StorageHost['engine']['onRequests'] = ([request]) => {
    const { batch } = request!.replyTo as { batch: { complete(done: unknown): void } }
    batch.complete({ answers: [request!.service === 'users' ? { data: {} } : { refusal: { code: 'ordered' } }] })
  }
  const config = { logAddress: null, requestTimeoutMs: 60_000 }
  const host = { config, engine: { onRequests, opened: () => ({ state, window, snapshots }) } }
  const call = { id: 'erasure', signal: new AbortController().signal }
  const error = await answerErase(host as unknown as StorageHost, { kind: 'message', message }, call).catch((e) => e)
  assert.ok(error instanceof Refused, String(error))
  return error.refusal.code
}

test('a message whose line waits for disk space is not called missing', async (t) => {
  const directory = newDirectory()
  const server = await start(directory, { onFull() {} })
  t.after(() => server.close())
  await createChannels(server)
  await publish(server, 'kept', 1, 'written')
  const written = server.replica.position
  const { writeSync } = fs
  let isFull = true
  t.mock.method(fs, 'writeSync', (descriptor: number, bytes: Buffer, ...rest: number[]) => {
    if (isFull && Buffer.from(bytes).toString().startsWith('{"n":'))
      throw Object.assign(new Error('no space left'), { code: 'ENOSPC' })
    return writeSync(descriptor, bytes, ...rest)
  })
  syncBuiltinESMExports()
  await publish(server, 'kept', 1, 'waiting')
  const tryAll = () => Promise.all([0, 1, 2].map((later) => tryErasing(server, written + later)))
  const whileFull = await tryAll().finally(() => {
    isFull = false
  })
  await waitFor(() => textOf(directory, 'publications.jsonl').includes('waiting'), 'the line')
  assert.deepEqual(whileFull, ['ordered', 'unavailable', 'unavailable'])
  assert.deepEqual(await tryAll(), ['ordered', 'ordered', 'not_found'])
})
