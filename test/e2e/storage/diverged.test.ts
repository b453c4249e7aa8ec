/** K3 with real processes: one server has a defect in the code that builds a compaction. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import { patiently, peerOf, storedLines, tracesIn, untilSame } from '../../support/clients/storage.ts'
import { startHostile } from '../../support/hostile/hostile.ts'

const DEFECT = new URL('../../support/hostile/wrong-build.js', import.meta.url)
const SECRET = 'said-by-maria'

test('a server that builds other files than the majority logs DIVERGED, and takes theirs', async (t) => {
  const hostile = await startHostile({ prefixes: { 'server-3': ['env', `NODE_OPTIONS=--import=${DEFECT}`] } })
  t.after(() => hostile.stop())
  const { cluster, servers } = hostile
  const client = connect({ broker: hostile.brokerUrl })
  t.after(() => client.close(0))
  const patient = { deadlineMs: 60_000 }
  const publish = (user: string, message: string) =>
    client.call('publish', { user, channel: 'samba', message }, patient)
  const logged = (text: string) => cluster.records().filter(({ msg }) => String(msg).startsWith(text))
  const texts = () => storedLines(cluster, 'server-3', 'publications').map(({ message }) => message)

  await client.call('channel', { channel: 'samba' }, patient)
  await publish('ana', 'before')
  await publish('maria', SECRET)
  await publish('ana', 'after')
  const to = await peerOf(cluster, 'server-1')
  await patiently(() => askStorage(to, 'erase', { kind: 'user', user: 'maria' }, { id: 'erase' }))
  const { base } = await untilSame(cluster, servers, ({ erasures }) => erasures[0]?.state === 'complete', 'server-3')

  const [diverged] = logged('DIVERGED')
  assert.ok(diverged, 'a server has logged DIVERGED')
  assert.deepEqual([diverged.process, diverged.cut, diverged.agreed], ['server-3', base!.cut, base!.sha256])
  assert.match(String(diverged.own), /^[0-9a-f]{64}$/)
  assert.notEqual(diverged.own, diverged.agreed)
  assert.ok(logged('fetched a cut').some(({ process, bytes }) => process === 'server-3' && Number(bytes) > 0))
  assert.deepEqual(texts(), ['before', 'after'])
  assert.deepEqual(tracesIn(cluster.dataDir, [SECRET]), [])

  // The defect does not touch a compaction without an erasure, so the server builds that one from the files that it
  // fetched.
  await publish('ana', 'later')
  await patiently(() => askStorage(to, 'keep', { channel: 'samba', bytes: 100_000 }, { id: 'keep' }))
  await untilSame(cluster, servers, ({ agreed }) => agreed > base!.cut, 'server-3')
  assert.ok(logged('built a cut').some(({ process, cut }) => process === 'server-3' && Number(cut) > base!.cut))
  assert.ok(logged('DIVERGED').every(({ cut }) => cut === base!.cut))
  assert.deepEqual(texts(), ['before', 'after', 'later'])
  assert.equal(cluster.starts('server-3'), 1)
})
