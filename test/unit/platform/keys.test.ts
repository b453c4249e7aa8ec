import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { Worker } from 'node:worker_threads'
import { ClusterKey, clusterKeyFile, makeClusterKey, readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { readKeyFile } from '../../../src/platform/keys/key-file.ts'
import { createAudit } from '../../../src/platform/logger/audit.ts'
import { readMetrics } from '../../../src/platform/metrics/measure.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const ROUNDS = 20
/** Threads can begin at the same instant, which processes cannot. They share nothing else. */
const RACER = `
  const { parentPort, workerData: { module, folder, arrived } } = require('node:worker_threads')
  import(module).then(({ makeClusterKey, readClusterKey }) => {
    parentPort.postMessage(Array.from(arrived.keys(), (round) => {
      Atomics.add(arrived, round, 1)
      while (Atomics.load(arrived, round) < 2);
      const made = makeClusterKey(folder + '/' + round)
      return { made, secret: readClusterKey(folder + '/' + round).secretFor('test').toString('hex') }
    }))
  })`

test('two concurrent attempts to create the key yield the same key', async (t) => {
  const folder = temporaryFolder(t)
  const module = new URL('../../../src/platform/keys/cluster-key.js', import.meta.url).href
  const workerData = { module, folder, arrived: new Int32Array(new SharedArrayBuffer(4 * ROUNDS)) }
  const race = async () => (await once(new Worker(RACER, { eval: true, execArgv: [], workerData }), 'message'))[0]
  const [one, other] = await Promise.all([race(), race()])
  for (let round = 0; round < ROUNDS; round++) {
    assert.deepEqual(one[round], { made: !other[round].made, secret: other[round].secret })
    assert.deepEqual(readdirSync(join(folder, String(round))), ['cluster.json', 'cluster.json.unused'])
  }
  assert.notEqual(one[0].secret, one[1].secret)
})

test('a damaged key is not replaced, and no error or printout shows a secret', (t) => {
  const folder = temporaryFolder(t)
  writeFileSync(clusterKeyFile(folder), '{"secret": hidden')
  assert.equal(makeClusterKey(folder), false)
  assert.throws(() => readClusterKey(folder), /^(?!.*hidden).*is damaged; restore it/)
  assert.throws(() => readKeyFile(clusterKeyFile(folder)), /^(?!.*hidden).*is not a key file/)
  assert.equal(inspect(new ClusterKey()), 'ClusterKey {}')
})

test('the audit counts every event, and a flood of one kind hides no other kind', (t) => {
  let now = 0
  t.mock.method(performance, 'now', () => now)
  const records: unknown[] = []
  const write = (fields: unknown): void => void records.push(fields)
  const audit = createAudit({ info: write, warn: write })
  for (let i = 0; i < 100; i++) audit('key_refused', 'refused')
  audit('forget', 'removed')
  now = 30_000
  audit('key_refused', 'refused')
  assert.deepEqual(records.slice(5), [{ audit: 'forget' }, { audit: 'key_refused', suppressed: 95 }])
  assert.equal(readMetrics().security_events_total?.key_refused, 101)
})
