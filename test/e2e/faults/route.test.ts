/** Servers whose direct links are cut go on through the proxy. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Subscriber } from 'zeromq'
import { connect } from '../../../src/client/client.ts'
import { retrying } from '../../support/clients/clients.ts'
import { compasso } from '../../support/clients/command.ts'
import { areEqual, type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { ask } from '../../support/cluster/keys.ts'
import { between, type Direction } from '../../support/hostile/network.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { startTrial } from '../../support/hostile/trial.ts'
import { diskProbe, healthProbe, repeatIfStalled } from '../../support/stalls.ts'

type Heard = { topic: string; body: Buffer }

function watch(t: TestContext, cluster: Cluster, prefix: string): Heard[] {
  const socket = new Subscriber({ linger: 0 })
  t.after(() => socket.close())
  socket.connect(cluster.config.proxyOutUrls[0]!)
  socket.subscribe(prefix)
  const heard: Heard[] = []
  void (async () => {
    for await (const [topic, body] of socket) heard.push({ topic: String(topic), body: body! })
  })()
  return heard
}

/** Waits until the servers' own status has these routes, such as `2|1|` for the proxy between servers 1 and 2. */
async function routesAre(cluster: Cluster, wanted: string): Promise<void> {
  let found = ''
  const read = async (): Promise<boolean> => {
    const { servers } = await ask(cluster.config.refUrl, 'status')
    const listed = (servers as { rank: number; endpoint: { peer: string } }[]).sort((a, b) => a.rank - b.rank)
    const all = await Promise.all(listed.map(({ endpoint }) => ask(endpoint.peer, 'status')))
    found = all.map(({ throughProxy }) => String(throughProxy)).join('|')
    return found === wanted
  }
  await waitFor(
    () => read().catch(() => false),
    () => `the routes ${wanted}; they are ${found}`,
    60_000,
  )
}

const DIRECT = '||'
const ALL_ROUTED = '2,3|1,3|1,2'
const isRouted = ({ topic }: Heard): boolean => topic.startsWith('replica/to/')

test('servers go on through the proxy while their links are cut', {
  skip: isMissing('proc'),
}, async (t) => {
  const { hostile, load, finish } = await startTrial(t, { network: true })
  const { cluster, network, servers } = hostile
  const views = (): number => cluster.records().filter(({ msg }) => msg === 'new view').length
  const mend = async (): Promise<void> => {
    network.mend()
    await routesAre(cluster, DIRECT)
    await hostile.whole()
  }
  await mend()
  const everything = watch(t, cluster, 'replica/')
  const first = watch(t, cluster, 'replica/1')

  await t.test('while the links work, nothing takes the route', async () => {
    await waitFor(() => new Set(everything.map(({ topic }) => topic)).size >= 3, 'the copies for spectators')
    await load.more(10)
    assert.deepEqual(everything.filter(isRouted), [])
  })

  await t.test('a cut link costs nobody its place, whether one direction is cut or both', async () => {
    const keepsItsView = async (directions: Direction[]): Promise<void> => {
      await mend()
      const before = views()
      network.cut(directions)
      try {
        await routesAre(cluster, '2|1|')
        // Without the route, one of the two would be left out by the time that their connections are given up.
        const until = Date.now() + 4500
        while (Date.now() < until) await load.more(5)
      } finally {
        await mend()
      }
      assert.equal(views(), before, `the cut has caused a new view; the log ends\n${cluster.log().slice(-4000)}`)
    }
    // A server that stalls rightly loses its place. unit/server/route-choice has the exact times.
    const probes = [
      ...['ref', 'proxy', ...servers].map((name) => healthProbe(cluster.healthUrl(name))),
      diskProbe(join(hostile.directory, 'probe')),
    ]
    for (const directions of [[{ from: 'server-2', to: 'server-1' }], between('server-1', ['server-2'])])
      await repeatIfStalled(probes, () => keepsItsView(directions))
  })

  await t.test('without any link, clients are served and a restarted server copies and rejoins', async () => {
    network.cut(servers.flatMap((server) => between(server, servers)))
    await routesAre(cluster, ALL_ROUTED)
    const { exact } = load.reads
    await waitFor(() => load.reads.exact > exact + 5, 'exact reads')
    await hostile.takeDown('server-3')
    await load.more(10)
    hostile.bringUp('server-3')
    await hostile.whole()
    await routesAre(cluster, ALL_ROUTED)
    assert.ok(cluster.records().some(({ msg }) => msg === 'no direct link: sending through the proxy'))
    await finish()
  })

  await t.test('a subscriber can read no direct message and no hash of a password', async () => {
    const client = connect({ broker: cluster.config.brokerUrls })
    t.after(() => client.close(0))
    const call = retrying(client)
    const from = everything.length
    const { token } = await call('login', { user: 'rita', password: 'a long enough password' })
    assert.equal((await call('message', { src: 'rita', dst: 'rita', message: 'segredo', token })).status, 'OK')
    await call('channel', { channel: 'the-end' })
    await waitFor(() => everything.some(({ body }) => body.includes('the-end')), 'the spectator to catch up')
    await waitFor(() => areEqual(cluster.publicFiles()), 'equal files')
    const { hash } = JSON.parse(
      readFileSync(join(cluster.dataDir, 'server-1', 'passwords.jsonl'), 'utf8').split('\n')[0]!,
    )
    assert.ok(everything.slice(from).some(isRouted) && hash.length > 20)
    // The load's direct messages were also copied to the restarted server.
    for (const secret of ['segredo', hash, ' writes ']) assert.ok(!everything.some(({ body }) => body.includes(secret)))
    assert.deepEqual(new Set(first.map(({ topic }) => topic)), new Set(['replica/1']))
  })

  await mend()
  assert.ok(cluster.records().some(({ msg }) => msg === 'the direct link is back'))
})

test('REPLICA_ROUTE=proxy makes the proxy the only route, also when clients need keys', async (t) => {
  const cluster = await startCluster({ env: { REPLICA_ROUTE: 'proxy', ACCESS: 'keys' } })
  t.after(() => cluster.stop())
  await cluster.ready
  await routesAre(cluster, ALL_ROUTED)
  const env = { PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir, ACCESS: 'keys' }
  assert.equal((await compasso(['login', 'ana'], env)).code, 0)
  assert.match((await compasso(['status'], env)).out, /^route: through the proxy between all servers$/m)
  await waitFor(() => areEqual(cluster.publicFiles()), 'equal files')
})
