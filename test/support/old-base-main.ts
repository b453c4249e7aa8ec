/**
 * Like old-data-main.ts, for directories with a snapshot: `node scripts/run.mjs test/support/old-base-main.js base-2`.
 * A retention policy has removed messages, and a user was erased. The policy is gone again, so a later build makes no
 * further compaction. All processes of `<name>-killed` were killed while a client wrote. In `<name>-etcd`, the servers
 * followed a log.
 */
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Client } from '../../src/client/client.ts'
import { askStorage } from '../../src/platform/net/ask-storage.ts'
import { type Cluster, startCluster } from './cluster.ts'
import { startEtcd } from './etcd.ts'
import { type Answered, answer, connectTo, ETCD_FOLDER, oldData, packData } from './old-data.ts'
import { fill, withClient } from './old-fill.ts'
import { peerOf, untilSame } from './storage.ts'

const SERVERS = ['server-1', 'server-2', 'server-3']

type Asked = { reads: Omit<Answered, 'reply'>[]; writes: Answered[] }

async function fillAndCut(cluster: Cluster, client: Client): Promise<Asked> {
  const { reads, writes } = await fill(cluster, client)
  const [channel, user] = ['sensors', 'maria']
  await client.call('login', { user })
  await client.call('channel', { channel })
  await client.call('publish', { user, channel: 'samba', message: 'to be erased' })
  for (let count = 0; count < 100; count++)
    await client.call('publish', { user: 'ana', channel, message: `${count} °C` })
  const peer = await peerOf(cluster, 'server-1')
  await askStorage(peer, 'keep', { channel, bytes: 4096 })
  await untilSame(cluster, SERVERS)
  const { erasure } = await askStorage(peer, 'erase', { kind: 'user', user })
  await untilSame(cluster, SERVERS, ({ erasures }) => erasures[0]?.state === 'complete')
  const { token } = await client.call('login', { user: 'lia', password: 'soon forgotten' })
  await client.call('message', { src: 'ana', dst: 'lia', message: 'to be withheld' })
  const own = await client.call('account.erase', { user: 'lia', token })
  await untilSame(
    cluster,
    SERVERS,
    ({ erasures: [last] }) => last?.erasure === own.erasure && last.state === 'complete',
  )
  await askStorage(peer, 'keep', { channel, unset: true })
  await untilSame(cluster, SERVERS)
  const further = [
    { service: 'history', data: { channel } },
    { service: 'history', data: { channel, after: 1 } },
    { service: 'erasure', data: { erasure } },
    { service: 'erasure', data: { erasure: own.erasure } },
    { service: 'history', data: { user: 'ana', with: 'lia' } },
  ]
  return { reads: [...reads, ...further], writes }
}

async function store(name: string, cluster: Cluster, end: () => Promise<unknown>): Promise<void> {
  await cluster.ready
  const first = connectTo(cluster)
  const asked = await fillAndCut(cluster, first).finally(() => first.close(0))
  const reads: Answered[] = []
  const last = await withClient(cluster, async (client, writer) => {
    await writer.more(1)
    for (const read of asked.reads) reads.push(await answer(client, read))
    await writer.more(20)
    await end()
  })
  packData(name, cluster.dataDir, { reads, writes: asked.writes, last })
  rmSync(cluster.dataDir, { recursive: true })
}

const name = process.argv[2]
if (name === undefined) throw new Error('usage: old-base-main.js NAME')
// A fixture is never changed.
if (!oldData().includes(`${name}-killed`)) {
  const cluster = await startCluster()
  await store(`${name}-killed`, cluster, () => cluster.killAll())
}

if (!oldData().includes(`${name}-etcd`)) {
  const etcd = await startEtcd()
  try {
    const cluster = await startCluster({ env: { LOG_URL: etcd.url } })
    await store(`${name}-etcd`, cluster, async () => {
      await cluster.stop({ keepData: true })
      await etcd.nodes[0]!.kill()
      cpSync(etcd.nodes[0]!.dataDir, join(cluster.dataDir, ETCD_FOLDER), { recursive: true })
    })
  } finally {
    await etcd.stop()
  }
}
