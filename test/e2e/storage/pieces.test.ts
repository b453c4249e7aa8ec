/** The pieces of large messages pass through all that reads, copies or rewrites a server's files. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import { envOf, succeeds } from '../../support/backup.ts'
import { useLab } from '../../support/clients/lab.ts'
import { withFreshReads } from '../../support/clients/patient-client.ts'
import { patiently, peerOf, tracesIn, untilSame } from '../../support/clients/storage.ts'
import { areEqual, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { startEtcd } from '../../support/cluster/etcd.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const SERVERS = ['server-1', 'server-2', 'server-3']
/** Its escapes give the longest lines that pieces can have. */
const QUOTES = `${'"'.repeat(59)}x`.repeat(20_000)

test('pieces survive repairs, a full disk, a backup and a new log, and go with their messages', {
  skip: isMissing('etcd'),
}, async (t) => {
  let cluster = await startCluster()
  let client = withFreshReads(connect({ broker: cluster.config.brokerUrls }))
  const stop = async (): Promise<void> => {
    await client.close(0)
    await cluster.stop()
  }
  t.after(stop)
  const root = temporaryFolder(t)
  const kept: string[] = []
  const publish = (channel: string, payload: string, key?: string) =>
    client.call('publish', { user: 'ana', channel, payload, key }, { deadlineMs: 60_000 })
  const add = async (): Promise<void> => {
    kept.push(QUOTES + randomBytes(200_000).toString('hex'))
    await publish('kept', kept.at(-1)!)
  }
  const assertWhole = async (): Promise<void> => {
    const { items } = await client.call('history', { channel: 'kept' }, { deadlineMs: 60_000 })
    assert.deepEqual(
      items.map(({ payload }) => kept.indexOf(payload as string)),
      [...kept.keys()],
    )
    await succeeds(['verify'], envOf(cluster))
  }
  const untilEqual = () =>
    waitFor(() => Object.keys(cluster.publicFiles()).length === 3 && areEqual(cluster.publicFiles()), 'equal files')
  await cluster.ready
  for (const channel of ['kept', 'brief']) await client.call('channel', { channel })
  await add()
  await publish('brief', 'expiring '.repeat(1_800_000))
  await publish('brief', 'confidential '.repeat(40_000), 'customer')

  await t.test('a deleted and a damaged file are repaired', async () => {
    await untilEqual()
    rmSync(join(cluster.dataDir, 'server-1', '_pieces.jsonl'))
    writeFileSync(join(cluster.dataDir, 'server-2', '_pieces.jsonl'), 'x'.repeat(100_000), { flag: 'r+' })
    await untilEqual()
  })

  await t.test('a server with an empty disk copies them', async () => {
    cluster.kill('server-3', 'SIGSTOP')
    rmSync(join(cluster.dataDir, 'server-3'), { recursive: true })
    cluster.kill('server-3', 'SIGKILL')
    await untilEqual()
    await assertWhole()
  })

  await t.test("they count for a channel's size, and are removed while all disks are full", async () => {
    const peer = await patiently(() => peerOf(cluster, 'server-1'))
    const { channels } = await patiently(() => askStorage(peer, 'storage', { fresh: true }))
    assert.ok(channels.find(({ channel }) => channel === 'brief')!.bytes > 16_700_000)
    await useLab(cluster, '/faults', { kind: 'disk', servers: [1, 2, 3], seconds: 60 })
    await patiently(() => askStorage(peer, 'keep', { channel: 'brief', bytes: 1 << 20 }))
    await untilSame(cluster, SERVERS, ({ files }) => files.every(({ bytes }) => bytes < 4 << 20))
    await useLab(cluster, '/heal')
    await patiently(() => askStorage(peer, 'erase', { kind: 'key', channel: 'brief', key: 'customer' }, { id: 'once' }))
    await untilSame(cluster, SERVERS, ({ erasures }) => erasures[0]?.state === 'complete')
    assert.deepEqual(tracesIn(cluster.dataDir, ['confidential', 'expiring']), [])
  })

  await t.test('a backup restores them, and that cluster moves to etcd', async (inner) => {
    const [backup, dataDir] = [join(root, 'backup'), join(root, 'data')]
    await add()
    await succeeds(['backup', backup], envOf(cluster))
    await stop()
    await succeeds(['restore', backup], { DATA_DIR: dataDir })
    cluster = await startCluster({ dataDir })
    await cluster.ready
    await untilSame(cluster, SERVERS)
    await cluster.stop({ keepData: true })
    const etcd = await startEtcd()
    inner.after(() => stop().finally(etcd.stop))
    await succeeds(['new-log', '--yes'], { ...envOf(cluster), LOG_URL: etcd.url })
    cluster = await startCluster({ dataDir, env: { LOG_URL: etcd.url } })
    client = withFreshReads(connect({ broker: cluster.config.brokerUrls }))
    await cluster.ready
    await add()
    await assertWhole()
  })
})
