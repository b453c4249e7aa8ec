/** The Lab's faults really happen, always heal, and cannot be caused by strangers. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { type Client, connect } from '../../../src/client/client.ts'
import { probe, readServers, readStatus } from '../../../src/console/course/servers.ts'
import { rosterFromRef } from '../../../src/console/watch/roster.ts'
import { askWith } from '../../../src/console/watch/servers.ts'
import { postLab, useLab } from '../../support/clients/lab.ts'
import { areEqual, type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { TEST_KEY } from '../../support/cluster/keys.ts'

askWith(TEST_KEY.credentials)

const ALL = [1, 2, 3]
const FRIEND = 'http://friend.example'
let cluster: Cluster
let client: Client

before(async () => {
  cluster = await startCluster({ env: { HTTP_CORS_ORIGIN: FRIEND } })
  client = connect({ broker: cluster.config.brokerUrls })
  await cluster.ready
})
after(async () => {
  await client.close(0)
  await cluster.stop()
})

const breakServers = (kind: string, servers: number[], more = {}) =>
  useLab(cluster, '/faults', { kind, servers, seconds: 60, ...more })
const login = (deadlineMs = 30_000) => client.call('login', { user: 'ana' }, { deadlineMs })
const refusal = (deadlineMs: number): Promise<string> => login(deadlineMs).then(() => '', String)

/** Waits until all servers work. @returns their peer ports */
const whole = (): Promise<string[]> =>
  waitFor(async () => {
    const servers = await readServers(await rosterFromRef(cluster.config.refUrl, 3000), ALL)
    return servers?.every(({ isWorking }) => isWorking) && servers.map(({ url }) => url)
  }, 'all servers to work')

async function heal(): Promise<void> {
  assert.deepEqual((await useLab(cluster, '/heal')).faults, [])
  await whole()
  await login()
  await waitFor(() => areEqual(cluster.publicFiles()), 'equal files')
}

test('invalid orders and requests from other sites are refused', async () => {
  const order = { kind: 'kill', servers: [1] }
  for (const [wrong, error] of [
    [{ kind: 'burn' }, /kind: .*pause/],
    [{ servers: [4] }, /servers: .*3/],
    [{ seconds: 61 }, /seconds: .*60/],
    [{ kind: 'delay', ms: -1 }, /ms: /],
  ] as const) {
    const response = await postLab(cluster, '/faults', { ...order, ...wrong })
    assert.equal(response.status, 400)
    assert.match(await response.text(), error)
  }
  assert.equal((await postLab(cluster, '/faults', order, { 'content-type': 'text/plain' })).status, 415)
  assert.equal((await postLab(cluster, '/faults', order, { origin: FRIEND })).status, 403)
  assert.equal((await postLab(cluster, '/prediction', { choice: 'ana' })).status, 409)
  assert.deepEqual((await useLab(cluster)).faults, [])
})

test('a server that is cut off still answers, but writes nothing', async () => {
  const [url] = await whole()
  await breakServers('cut', [1])
  await login()
  await login()
  const [other] = await waitFor(
    async () => readServers(await rosterFromRef(cluster.config.refUrl, 3000), [2]),
    'server 2',
  )
  await login()
  assert.ok((await waitFor(() => readStatus(url!), 'server 1')).position <= other!.position)
  assert.ok(!areEqual(cluster.publicFiles()))
  await heal()
})

test('a server without direct links works through the proxy, and its trace says so', async (t) => {
  const [url] = await whole()
  const routes = async (): Promise<string> => String((await readStatus(url!))?.throughProxy)
  const reading = new AbortController()
  t.after(() => reading.abort())
  await breakServers('links', [1])
  await waitFor(async () => (await routes()) === '2,3', 'server 1 to use the proxy')
  const { body } = await fetch(cluster.healthUrl('server-1').replace('healthz', 'trace'), { signal: reading.signal })
  await whole()
  await login()
  await waitFor(() => areEqual(cluster.publicFiles()), 'equal files')
  let trace = ''
  for await (const bytes of body!) {
    trace += Buffer.from(bytes)
    if (/"link":"server>server ack"[^}]*"carried"[^}]*}/.test(trace)) break
  }
  assert.match(trace, /"link":"server>server ack"[^}]*"throughProxy":true/)
  await heal()
  await waitFor(async () => (await routes()) === '', 'server 1 to use its links again')
})

test('a delay holds messages back, but loses none', async () => {
  await breakServers('delay', ALL, { ms: 100 })
  await login()
  await breakServers('delay', ALL, { ms: 2000 })
  await waitFor(async () => /timeout|unavailable/.test(await refusal(500)), 'a write to miss its deadline')
  await heal()
})

test('servers with full disks refuse writes', async () => {
  await breakServers('disk', ALL)
  await waitFor(async () => /disk of this server is full/.test(await refusal(500)), 'a refusal')
  await heal()
})

test('jobs go on while any one server has a full disk, also the one that gets their requests', async () => {
  const queue = client.queue('full-disk')
  await queue.set()
  for (const rank of ALL) {
    await breakServers('disk', [rank])
    await waitFor(async () => /disk of this server is full/.test(await firstRefusal()), `server ${rank} to refuse`)
    await queue.add(rank)
    await heal()
  }
})

/** The description of the first refusal that a write meets; empty if there is none. */
async function firstRefusal(): Promise<string> {
  const refusals: string[] = []
  await client.call('login', { user: 'ana' }, { onRetry: ({ description }) => refusals.push(description) })
  return refusals[0] ?? ''
}

test('a clock that is an hour ahead ends no lease and starts no delayed job, and is right after healing', async () => {
  const [queue, hourMs] = ['wrong-clock', 3_600_000]
  await client.call('queue.set', { queue, channel: queue, lease_ms: hourMs / 6 })
  await client.call('enqueue', { channel: queue, payload: 'leased' })
  await client.call('enqueue', { channel: queue, payload: 'delayed', delay_ms: hourMs / 6 })
  const take = async () => (await client.call('queue.take', { queue, worker: 'ana' })).lease
  await waitFor(async () => (await take()) !== null, 'the first job to be leased')
  for (const [index, url] of (await whole()).entries()) {
    const readClock = async () => (await waitFor(() => readStatus(url), 'the status')).time!
    const isAhead = async (): Promise<boolean> => (await readClock()).now - Date.now() > hourMs / 2
    await breakServers('clock', [index + 1], { ms: hourMs })
    await waitFor(isAhead, "the server's time to be ahead")
    assert.equal(await take(), null)
    await waitFor(async () => (await readClock()).slewing, 'a round to correct the clock')
    assert.equal(await take(), null)
    await heal()
    await waitFor(async () => !(await isAhead()), "the server's time to be right")
  }
})

test('a killed server restarts by itself, and keeps its wrong clock', async () => {
  const starts = cluster.starts('server-3')
  await breakServers('clock', [3], { ms: -90_000 })
  await breakServers('kill', [3], { seconds: 1 })
  await cluster.back('server-3', starts)
  const url = (await whole())[2]!
  await waitFor(async () => Math.abs((await probe(url)).clockMs! + 90_000) < 5000, 'the clock to be found wrong')
  assert.deepEqual(
    (await useLab(cluster)).faults.map(({ what }) => what?.kind),
    ['clock'],
  )
  await heal()
})

test('servers stay paused or dead until the console exits', async () => {
  const [first] = await whole()
  const starts = { console: cluster.starts('console'), server: cluster.starts('server-2') }
  await breakServers('pause', [1])
  await breakServers('kill', [2])
  assert.equal((await probe(first!)).process, 'silent')
  assert.equal(cluster.starts('server-2'), starts.server)
  cluster.kill('console')
  await whole()
  await cluster.back('console', starts.console)
})

test('Ctrl-C stops a broken cluster cleanly', async () => {
  await breakServers('pause', [1])
  await breakServers('delay', [2])
  await breakServers('kill', [3])
  const starts = cluster.starts('server-3')
  await cluster.stop()
  assert.equal(cluster.starts('server-3'), starts)
})

test('a paused server does not outlive a launcher that is killed', async (t) => {
  const own = await startCluster({ servers: 1 })
  t.after(async () => {
    await own.killAll()
    rmSync(own.dataDir, { recursive: true })
  })
  await own.ready
  const [server] = await waitFor(
    async () => readServers(await rosterFromRef(own.config.refUrl, 3000), [1]),
    'the server',
  )
  assert.match(await (await postLab(own, '/lesson', { number: 1 })).text(), /need 3 servers/)
  await useLab(own, '/faults', { kind: 'pause', servers: [1], seconds: 60 })
  process.kill(own.launcherPid, 'SIGKILL')
  await waitFor(async () => (await probe(server!.url)).process === 'gone', 'the server to end')
})
