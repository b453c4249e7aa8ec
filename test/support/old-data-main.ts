/**
 * Creates data directories with this build, on which `upgrade.test.ts` starts every later build. When a format changes,
 * run `node scripts/run.mjs test/support/old-data-main.js format-6`, with a new name.
 *
 * `<name>-stopped` comes from a clean stop. For `<name>-killed`, all processes were killed while a client wrote and a server
 * copied from the others, so its journals are needed. Both have keys and passwords. In `<name>-etcd`, the servers followed a log.
 * `<name>-moved-etcd` is the killed cluster after `compasso new-log`.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { readSegment } from '../../src/core/records/journal.ts'
import type { Writer } from './clients.ts'
import { type Cluster, startCluster, waitFor } from './cluster.ts'
import { compasso } from './command.ts'
import { startEtcd } from './etcd.ts'
import { ETCD_FOLDER, KEY_FILE, type Known, packData } from './old-data.ts'
import { fill, withClient } from './old-fill.ts'

/** Kills a server while the others write. */
async function killOne(cluster: Cluster, server: string, writer: Writer): Promise<number> {
  const starts = cluster.starts(server)
  await writer.more(20)
  cluster.kill(server)
  await writer.more(50)
  return starts
}

/** Whether the server's newest journal contains lines copied from other servers. */
function isCopying(server: string): boolean {
  const folder = join(dataDir, server, 'private')
  const numbers = readdirSync(folder).map((name) => Number(/^journal-(\d+)\.wal$/.exec(name)?.[1] ?? 0))
  const newest = Math.max(...numbers)
  const { records } = readSegment(readFileSync(join(folder, `journal-${newest}.wal`)), newest)
  return records.some(({ type }) => type === 'copied')
}

function addKey({ dataDir }: Cluster): void {
  const command = join(import.meta.dirname, '..', '..', 'src', 'cli', 'main.js')
  const env = { ...process.env, ...WITH_KEYS, DATA_DIR: dataDir }
  execFileSync(process.execPath, [command, 'keys', 'add', 'ana', '--out', join(dataDir, KEY_FILE)], { env })
}

const WITH_KEYS = { ACCESS: 'keys' }
const name = process.argv[2]
if (name === undefined) throw new Error('usage: old-data-main.js NAME')
let answers: Omit<Known, 'last'> = { reads: [], writes: [] }
const first = await startCluster({ env: WITH_KEYS, ownKey: true })
await first.ready
addKey(first)
const { dataDir } = first
const stopped = await withClient(first, async (client, writer) => {
  answers = await fill(first, client)
  await first.back('server-2', await killOne(first, 'server-2', writer))
  await writer.more(20)
  await writer.stop()
  await first.stop({ keepData: true })
})
packData(`${name}-stopped`, dataDir, { ...answers, last: stopped })

const second = await startCluster({ dataDir, env: WITH_KEYS })
const killed = await withClient(second, async (_, writer) => {
  await killOne(second, 'server-3', writer)
  await waitFor(() => isCopying('server-3'), 'server-3 to copy')
  await second.killAll()
})
packData(`${name}-killed`, dataDir, { ...answers, last: killed })

const newLog = await startEtcd()
try {
  const env = { ...WITH_KEYS, LOG_URL: newLog.url }
  const { portOffset } = second
  const moved = await compasso(['new-log', '--yes'], { ...env, DATA_DIR: dataDir, PORT_OFFSET: String(portOffset) })
  if (moved.code !== 0) throw new Error(moved.errors)
  const cluster = await startCluster({ dataDir, portOffset, env })
  await cluster.ready
  await cluster.stop({ keepData: true })
  await newLog.nodes[0]!.kill()
  cpSync(newLog.nodes[0]!.dataDir, join(dataDir, ETCD_FOLDER), { recursive: true })
  packData(`${name}-moved-etcd`, dataDir, { ...answers, last: killed })
} finally {
  await newLog.stop()
}
rmSync(dataDir, { recursive: true })

const etcd = await startEtcd()
try {
  const third = await startCluster({ env: { LOG_URL: etcd.url } })
  const last = await withClient(third, async (client, writer) => {
    answers = await fill(third, client)
    await writer.stop()
    await third.stop({ keepData: true })
  })
  await etcd.nodes[0]!.kill()
  cpSync(etcd.nodes[0]!.dataDir, join(third.dataDir, ETCD_FOLDER), { recursive: true })
  packData(`${name}-etcd`, third.dataDir, { ...answers, last })
  rmSync(third.dataDir, { recursive: true })
} finally {
  await etcd.stop()
}
