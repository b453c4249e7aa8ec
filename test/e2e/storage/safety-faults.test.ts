/**
 * Faults and busy clients neither remove lines, nor bring erased ones back, nor keep a compaction or a server waiting.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { CallError } from '../../../src/client/client.ts'
import { useLab } from '../../support/clients/lab.ts'
import { startLoops } from '../../support/clients/loops.ts'
import {
  keepAndCut,
  recordsOf,
  reportOf,
  SERVERS,
  until,
  untilDoctorFinds,
  untilErased,
  useTool,
} from '../../support/clients/operator.ts'
import { atFullSpeed } from '../../support/clients/pace.ts'
import { connectPatiently, readFresh } from '../../support/clients/patient-client.ts'
import { tracesIn, untilSame } from '../../support/clients/storage.ts'
import { startEtcd } from '../../support/cluster/etcd.ts'
import { startHostile } from '../../support/hostile/hostile.ts'
import { restartServers } from '../../support/hostile/restart.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const DAY_MS = 86_400_000
const skip = isMissing('proc')

const times = <T>(length: number, act: (index: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length }, (_, index) => act(index)))

async function start(t: TestContext, env: Record<string, string> = {}) {
  const hostile = await startHostile({ env })
  const client = connectPatiently(hostile.cluster)
  t.after(async () => {
    await client.close(0)
    await hostile.stop()
  })
  return { hostile, cluster: hostile.cluster, client }
}

/** Takes from the public files what no checkpoint has fsynced. */
function loseUnsynced(folder: string): void {
  const { files } = JSON.parse(readFileSync(join(folder, 'private', 'server.json'), 'utf8'))
  for (const name of readdirSync(folder).filter((one) => one.endsWith('.jsonl')))
    truncateSync(join(folder, name), files[name.replace('.jsonl', '')]?.bytes ?? 0)
}

test('after a power cut of all servers, a token that had ended does not erase its user', { skip }, async (t) => {
  const { hostile, cluster, client } = await start(t)
  const [user, password] = ['rita', 'the leaked one']
  const { token } = await client.call('login', { user, password })
  await client.call('channel', { channel: 'diary' })
  await client.call('publish', { user, token, channel: 'diary', message: 'ten years of notes' })
  // A clean stop makes a checkpoint, in which the token is valid.
  await restartServers(hostile)
  await client.call('login', { user, password, new_password: 'a fresh secret' })
  const assertRefused = (): Promise<void> =>
    assert.rejects(client.call('account.erase', { user, token }, { alone: true }), { code: 'unauthorised' })
  await assertRefused()

  // With one slow server, the recovered events are ordered well after the view is installed.
  await useLab(cluster, '/faults', { kind: 'delay', servers: [3], ms: 150, seconds: 60 })
  await Promise.all(SERVERS.map((name) => hostile.takeDown(name)))
  for (const name of SERVERS) loseUnsynced(join(cluster.dataDir, name))
  for (const name of SERVERS) hostile.bringUp(name)
  await times(6, assertRefused)
  assert.equal((await readFresh(client, 'history', { channel: 'diary' })).items.length, 1)
})

test('one start with clocks a month behind, or a month ahead, removes nothing', { skip }, async (t) => {
  const { hostile, cluster, client } = await start(t)
  const cut = (): Promise<void> => keepAndCut(cluster, { channel: 'orders', ms: 7 * DAY_MS })
  const startWithClocks = async (days: number): Promise<void> => {
    await restartServers(hostile, days * DAY_MS)
    const { timestamp } = await client.call('publish', { channel: 'sensors', payload: days })
    assert.ok(Math.abs(timestamp - Date.now() - days * DAY_MS) < DAY_MS, 'the servers use those clocks')
    await cut()
    assert.equal((await readFresh(client, 'history', { channel: 'orders' })).items.length, 10, `at ${days} days`)
  }
  for (const channel of ['orders', 'sensors']) await client.call('channel', { channel })
  await cut()
  await times(10, (payload) => client.call('publish', { channel: 'orders', payload }))

  await startWithClocks(-30)
  await untilDoctorFinds(cluster, 'the last cut is dated 30 days in the future')
  await startWithClocks(0)
  assert.equal((await reportOf(cluster)).jump, null)
  await startWithClocks(30)
  await untilDoctorFinds(cluster, 'the clocks have jumped 30 days ahead')
  await startWithClocks(0)
  await untilSame(cluster, SERVERS)
})

test('a client that keeps making queues from an old position does not delay an erasure', { skip }, async (t) => {
  const { cluster, client } = await start(t)
  await client.call('login', { user: 'maria' })
  await client.call('queue.set', { queue: 'own', keep_ms: DAY_MS })
  const ignoreRefusal = (error: unknown): void => assert.ok(error instanceof CallError, String(error))
  let made = 0
  const replay = async (queue: string): Promise<void> => {
    // The short deadline avoids the library's pauses between retries.
    await client
      .call('queue.set', { queue, channel: 'own', from: 1 }, { deadlineMs: 100, alone: true })
      .then(() => made++, ignoreRefusal)
    void client.call('queue.delete', { queue }).catch(ignoreRefusal)
  }
  const loops = startLoops(Array.from({ length: 12 }, (_, index) => () => replay(`replay-${index}`)))
  try {
    await until(cluster, () => made > 0, 'a queue')
    await loops.more(3)
    const { agreed } = await reportOf(cluster)
    const { erasure } = await atFullSpeed(useTool(cluster, 'erase', { kind: 'user', user: 'maria' }))
    const { cut } = await atFullSpeed(untilErased(cluster, erasure))
    // Each cancelled compaction would use up a number. One compaction may have been under way before the erasure.
    assert.ok(cut! <= agreed + 2, `the erasure came after cut ${agreed}, and took until cut ${cut}`)
  } finally {
    await loops.stop()
  }
})

test('on etcd, a server that was paused brings no erased text back', { skip: skip || isMissing('etcd') }, async (t) => {
  const etcd = await startEtcd(1)
  // Hooks run in the order in which they were added, and etcd must outlive the cluster.
  const { hostile, cluster, client } = await start(t, { LOG_URL: etcd.url }).finally(() => t.after(() => etcd.stop()))
  await client.call('queue.set', { queue: 'emails' })
  // Not every pause catches the server with events that it has not appended.
  for (const key of ['customer-1', 'customer-2', 'customer-3']) {
    const job = { channel: 'emails', key, payload: `diagnosis of ${key}` }
    const loops = startLoops(Array.from({ length: 60 }, () => () => client.call('enqueue', job, { alone: true })))
    await loops.more(5)
    cluster.kill('server-3', 'SIGSTOP')
    await loops.stop()
    const { erasure } = await useTool(cluster, 'erase', { kind: 'key', channel: 'emails', key })
    await untilErased(cluster, erasure, ({ clean }) => clean.length === 2)
    cluster.kill('server-3', 'SIGCONT')
    await untilErased(cluster, erasure)
    await hostile.whole()
    await untilSame(cluster, SERVERS)
    assert.deepEqual(tracesIn(cluster.dataDir, [key]), [])
  }
})

test('a server that comes back amid frequent compactions joins, although the writes go on', { skip }, async (t) => {
  const { hostile, cluster, client } = await start(t)
  const message = '.'.repeat(50_000)
  const tell = (text: string) => client.call('message', { src: 'rui', dst: 'rita', message: text })
  await client.call('login', { user: 'rita' })
  await client.call('channel', { channel: 'sensors' })
  for (let megabytes = 0; megabytes < 20; megabytes++) await times(20, () => tell(message))
  await keepAndCut(cluster, { channel: 'sensors', bytes: 10_000_000 })
  const loops = startLoops([
    // While the test waits, this loop writes 4 MB a second, which causes about one compaction a second.
    () => times(20, () => client.call('publish', { user: 'rita', channel: 'sensors', message })),
    () => tell('hello'),
  ])
  const untilCuts = async (count: number): Promise<void> => {
    const { agreed } = await reportOf(cluster)
    await until(cluster, async () => (await reportOf(cluster)).agreed >= agreed + count, `${count} more cuts`)
  }
  try {
    await hostile.takeDown('server-3')
    await untilCuts(3)
    hostile.bringUp('server-3')
    await hostile.whole(240_000)
    const rebases = recordsOf(cluster, /^rebased on a cut$/).length
    // The pauses between compactions double while a server joins, so only a few fit into that limit.
    assert.ok(rebases >= 1 && rebases <= 5, `the server has fetched ${rebases} bases`)
    await untilCuts(1)
  } finally {
    await loops.stop()
  }
  await untilSame(cluster, SERVERS)
})
