/** Two copies of the library in one process: the ES module, and the CommonJS file of the packages. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import * as first from '../../../src/client/client.ts'
import { startCluster } from '../../../src/run/testing/testing.ts'
import { CHECKOUT } from '../../support/clients/python-package.ts'

const folder = mkdtempSync(join(tmpdir(), 'compasso-copies-'))
symlinkSync(join(CHECKOUT, 'node_modules'), join(folder, 'node_modules'))
const { writeCommonJs } = await import(join(CHECKOUT, 'scripts/commonjs.mjs'))
await writeCommonJs(folder, ['src/client/client'])
const second: typeof first = createRequire(import.meta.url)(join(folder, 'dist/src/client/client.cjs'))

const cluster = await startCluster()
const client = first.connect({ ...cluster, exactPayloads: true })
after(async () => {
  await client.close()
  await cluster.stop()
  rmSync(folder, { recursive: true })
})

test("instanceof accepts the other copy's errors, and still tells classes apart", () => {
  class Declined extends second.JobError {}
  assert.ok(new Declined('no') instanceof first.JobError)
  assert.ok(new Declined('no') instanceof Declined)
  assert.ok(!(new second.JobError('no') instanceof Declined))
  const namesake = Object.assign(new Error(), { name: 'JobError', final: true })
  const others = [null, undefined, 'no', Object.create(null), namesake, new second.CallError('full', '', false)]
  for (const other of others) assert.ok(!(other instanceof first.JobError))
})

test("the other copy's errors end a job, and choose the code of a call", async () => {
  const queue = client.queue('charges')
  await queue.set({ attempts: 3, backoffMs: 10 })
  queue.work({ onError() {} }, () => Promise.reject(new second.JobError('no', { final: true })))
  const job = await queue.add(1)
  await assert.rejects(job.result(), second.isQueueError)
  assert.equal((await queue.get(job.n))?.attempt, 1)
  await client.serve('charge', {}, () => Promise.reject(new second.CallError('not_found', 'no', false))).ready
  await assert.rejects(client.call('charge', {}), { code: 'not_found' })
})

test("the other copy's payload stays exact", async () => {
  const queue = client.queue<first.Payload, first.Payload>('exact')
  await queue.set()
  queue.work((job) => job.payload)
  const json = '[21.0,9007199254740993]'
  assert.equal((await (await queue.add(second.parsePayload(json))).result()).text, json)
})

test("close() ends a handler's wait on the other copy's client, and releases its job", async () => {
  const never = client.queue('never')
  const waits = client.queue('waits')
  await Promise.all([never.set(), waits.set({ attempts: 1 })])
  const awaited = await never.add(1)
  const { n } = await waits.add(1)
  const other = second.connect(cluster)
  await new Promise<void>((begun) =>
    other.work('waits', () => {
      begun()
      return awaited.result({ signal: AbortSignal.timeout(30_000) })
    }),
  )
  await other.close()
  assert.equal((await waits.get(n))?.state, 'waiting')
})
