/** One server has a real disk with too little room for the files of a compaction, while the others have plenty. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import { patiently, peerOf, storedLines, tracesIn, untilSame } from '../../support/clients/storage.ts'
import { startHostile } from '../../support/hostile/hostile.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { waitFor } from '../../support/wait.ts'

const OTHERS = ['server-1', 'server-2']
const SECRET = 'said-by-maria'
/** Each character takes six bytes in a file, so 54 of these messages fit into the policy's size. */
const LARGE = Array.from({ length: 66 }, (_, index) => String(index).padEnd(64_000, '\u0001'))
const RULE = { channel: 'large', bytes: 21e6 }
const KEPT = LARGE.slice(-54)
/** Less than the policy keeps, but more than the 15 MB below which this disk counts as full. */
const FREE_BYTES = 17e6

test('a server without room for a compaction keeps its files and says why, and is clean only after it has room', {
  skip: isMissing('disks'),
}, async (t) => {
  const hostile = await startHostile({ disks: true, env: { LOG_TEXTS: '0' } })
  t.after(() => hostile.stop())
  const { cluster, servers, disks } = hostile
  const client = connect({ broker: hostile.brokerUrl })
  t.after(() => client.close(0))
  const patient = { deadlineMs: 60_000 }
  const publish = (user: string, channel: string, message: string) =>
    client.call('publish', { user, channel, message }, patient)
  const to = await peerOf(cluster, 'server-1')
  const erase = (user: string) => patiently(() => askStorage(to, 'erase', { kind: 'user', user }, { id: user }))
  const untilClean = () => untilSame(cluster, servers, ({ erasures }) => erasures[0]?.state === 'complete')
  const liveFile = (): Buffer => readFileSync(join(cluster.dataDir, 'server-3', 'publications.jsonl'))
  const lacksRoom = (text: RegExp, since = 0) =>
    waitFor(
      () =>
        cluster
          .records()
          .slice(since)
          .some(({ process, msg, why }) => process === 'server-3' && text.test(`${msg}`) && /no space/.test(`${why}`)),
      () => `server-3 to log ${text} with its cause; the log ends\n${cluster.log().slice(-5000)}`,
      90_000,
    )

  for (const channel of ['large', 'diary']) await client.call('channel', { channel }, patient)
  await publish('ana', 'diary', 'before')
  await publish('maria', 'diary', SECRET)
  for (const message of LARGE) await publish('ana', 'large', message)
  // The server could make room in its long journal. After a restart, any erasure replaces that with a short one.
  cluster.kill('server-3', 'SIGTERM')
  await cluster.back('server-3', 1)
  await client.call('login', { user: 'guest' }, patient)
  await erase('guest')
  await untilClean()
  const [before, starts] = [liveFile(), cluster.starts('server-3')]
  await disks.leave('server-3', FREE_BYTES)

  await patiently(() => askStorage(to, 'keep', RULE, { id: 'keep' }))
  await lacksRoom(/a cut could not be built/)
  await publish('ana', 'diary', 'after the rule')
  const { erasure } = await erase('maria')
  await untilSame(cluster, OTHERS, ({ erasures }) => erasures[0]?.erasure === erasure && erasures[0].clean.length >= 2)
  await lacksRoom(/could not be (built|fetched)/, cluster.records().length)
  await publish('ana', 'diary', 'after the erasure')

  const receipt = await patiently(() => askStorage(to, 'erasure', { erasure }))
  assert.deepEqual([receipt.state, receipt.waiting], ['cleaning', [3]])
  assert.deepEqual(receipt.clean.map(({ rank }) => rank).sort(), [1, 2])
  assert.ok(before.includes(SECRET) && liveFile().subarray(0, before.length).equals(before), 'it has deleted nothing')
  for (const server of OTHERS) assert.deepEqual(tracesIn(join(cluster.dataDir, server), [SECRET]), [])

  disks.free('server-3')
  await untilClean()
  assert.deepEqual(tracesIn(cluster.dataDir, [SECRET]), [])
  const shown = (message: unknown): unknown => (LARGE.includes(`${message}`) ? LARGE.indexOf(`${message}`) : message)
  assert.deepEqual(
    storedLines(cluster, 'server-3', 'publications').map(({ message }) => shown(message)),
    ['before', ...KEPT, 'after the rule', 'after the erasure'].map(shown),
  )
  assert.equal(cluster.starts('server-3'), starts, 'it never had to be started again')
})
