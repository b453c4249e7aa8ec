/**
 * Like old-data-main.ts, for directories with a base: `node scripts/run.mjs test/support/old-base-main.js base-2`.
 * A rule has removed messages, and a user was erased. The rule is gone again, so a later build makes no further cut.
 * All processes of `<name>-killed` were killed while a client wrote. In `<name>-etcd`, the servers followed a log.
 */
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Client } from '../../src/client/client.ts'
import { askStorage } from '../../src/platform/net/ask-storage.ts'
import { type Cluster, startCluster } from './cluster.ts'
import { startEtcd } from './etcd.ts'
import { answer, ETCD_FOLDER, type Known, packData } from './old-data.ts'
import { fill, withClient } from './old-fill.ts'
import { peerOf, untilSame } from './storage.ts'

const SERVERS = ['server-1', 'server-2', 'server-3']

async function fillAndCut(cluster: Cluster, client: Client): Promise<Omit<Known, 'last'>> {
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
  await askStorage(peer, 'keep', { channel, unset: true })
  await untilSame(cluster, SERVERS)
  const further = [
    { service: 'history', data: { channel } },
    { service: 'history', data: { channel, after: 1 } },
    { service: 'erasure', data: { erasure } },
  ]
  const again: Known['reads'] = []
  for (const asked of [...reads, ...further]) again.push(await answer(client, asked))
  return { reads: again, writes }
}

async function store(name: string, cluster: Cluster, end: () => Promise<unknown>): Promise<void> {
  let answers: Omit<Known, 'last'> = { reads: [], writes: [] }
  let before = 0
  const last = await withClient(cluster, async (client, writer) => {
    answers = await fillAndCut(cluster, client)
    before = writer.operations.length
    await writer.more(20)
    await end()
  })
  // Only the texts after the last cut are in the live file.
  packData(name, cluster.dataDir, { ...answers, last: last.slice(before) })
  rmSync(cluster.dataDir, { recursive: true })
}

const name = process.argv[2]
if (name === undefined) throw new Error('usage: old-base-main.js NAME')
const first = await startCluster()
await store(`${name}-killed`, first, () => first.killAll())

const etcd = await startEtcd()
try {
  const second = await startCluster({ env: { LOG_URL: etcd.url } })
  await store(`${name}-etcd`, second, async () => {
    await second.stop({ keepData: true })
    await etcd.nodes[0]!.kill()
    cpSync(etcd.nodes[0]!.dataDir, join(second.dataDir, ETCD_FOLDER), { recursive: true })
  })
} finally {
  await etcd.stop()
}
