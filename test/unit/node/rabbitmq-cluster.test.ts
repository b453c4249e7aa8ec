/** What a container decides from RabbitMQ's cluster settings. docker/rabbitmq-cluster has real containers. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { KEY_OF_COOKIE } from '../../../src/platform/config/access.ts'
import type { Environment } from '../../../src/platform/config/config.ts'
import { clusterKeyFile, makeClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { markUsed } from '../../../src/platform/keys/unused.ts'
import { joinRabbitCluster } from '../../../src/rabbitmq/settings/cluster.ts'
import { secretOfCookie } from '../../../src/rabbitmq/settings/cookie.ts'
import type { Network } from '../../../src/rabbitmq/settings/discovery.ts'
import { membershipIn } from '../../../src/rabbitmq/settings/membership.ts'
import { takeRabbitSettings } from '../../../src/rabbitmq/settings/take.ts'
import { freePorts } from '../../support/cluster/ports.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const COOKIE = 'QWERTYUIOPASDFGHJKLZ'
const SECRET = secretOfCookie(COOKIE)
const OWN = '10.7.0.5'
const BY_ADDRESS = { RABBITMQ_NODENAME: `rabbit@${OWN}` }

const list = (...hosts: string[]): string =>
  hosts.map((host, at) => `cluster_formation.classic_config.nodes.${at + 1} = rabbit@${host}\n`).join('')
const backend = (name: string): string => `cluster_formation.peer_discovery_backend = ${name}\n`
const statefulSet = (size: number): string => `${backend('k8s')}cluster_formation.target_cluster_size_hint = ${size}\n`
const BY_DNS = `${backend('dns')}cluster_formation.dns.hostname = mq\n`

type Start = {
  hostname: string
  longName?: string
  conf?: string
  env?: Environment
  dns?: Record<string, string[]>
  folder?: string
  /** A replica has an address on loopback, where the others ask it. */
  replica?: { address: string; port: number }
}

async function start(
  t: TestContext,
  { hostname, longName, conf = '', env: given, dns = {}, folder = temporaryFolder(t), replica }: Start,
) {
  writeFileSync(join(folder, 'rabbitmq.conf'), conf)
  const own = { BIND_HOST: replica?.address ?? '127.0.0.1', K8S_TOKEN_PATH: join(folder, 'no-token') }
  const env = { DATA_DIR: join(folder, 'data'), RABBITMQ_ERLANG_COOKIE: COOKIE, ...own, ...given }
  const network: Network = {
    hostname,
    longName,
    addresses: [replica?.address ?? OWN],
    addressesOf: async (host) => dns[host] ?? [],
    namesOf: async (address) => Object.keys(dns).filter((host) => dns[host]!.join() === address),
  }
  const notes: string[] = []
  const { settings } = takeRabbitSettings(env, folder)
  const cookieFiles = [join(folder, '.erlang.cookie')]
  const surroundings = { network, patienceMs: replica ? 60_000 : 0, cookieFiles, replicaPort: replica?.port ?? 0 }
  const set = await joinRabbitCluster(settings, env, (text) => notes.push(text), surroundings)
  return { set, notes: notes.join('\n'), folder, ...membershipIn(set) }
}

/** Leaves what a node leaves that has served. */
function markAsRun(folder: string, secret?: string, peers?: string): string {
  const data = join(folder, 'data')
  mkdirSync(join(data, 'server-1'), { recursive: true })
  writeFileSync(join(data, 'server-1', 'cluster.json'), '{"cluster":"abc-r17"}')
  if (peers !== undefined) writeFileSync(join(data, '.peers'), peers)
  makeClusterKey(join(data, 'keys'), secret === undefined ? undefined : Buffer.from(secret, 'hex'))
  markUsed(clusterKeyFile(join(data, 'keys')))
  return folder
}

test('the secret of a cookie never changes', () => {
  assert.equal(secretOfCookie('secret'), '8b6284089adb5d6a8605a83bc425c5b7853b61999e171d4b1239e46a336b5436')
})

test('each container of a list gets the same peers and secret', async (t) => {
  for (const size of [2, 3, 4, 5, 11]) {
    const hosts = Array.from({ length: size }, (_, at) => `mq${at}`)
    const conf = list(...hosts)
      .split('\n')
      .reverse()
      .join('\n')
    for (const hostname of [hosts[0]!, hosts.at(-1)!]) {
      const { set, notes, beginsAlone } = await start(t, { hostname, conf, dns: { mq1: ['10.0.0.9'] } })
      assert.deepEqual([set.PEERS, set.PEER_NAME, set.CLUSTER_SECRET], [hosts.join(), hostname, SECRET])
      assert.equal(beginsAlone, false)
      assert.match(notes, size === 2 ? /two nodes stops when either fails/ : /^$/)
    }
  }
})

test('a folder that has run as a member of the list goes on as one', async (t) => {
  const folder = markAsRun(temporaryFolder(t), SECRET)
  const options = { hostname: 'a', conf: list('a', 'b', 'c'), folder }
  await assert.rejects(start(t, options), /separate broker/)
  cpSync(join(import.meta.dirname, '../../../../test/vectors/notes-3'), join(folder, 'data'), { recursive: true })
  assert.equal((await start(t, options)).set.PEERS, 'a,b,c')
})

test('a list of one, or none, changes nothing', async (t) => {
  for (const conf of ['', list('a'), list('localhost'), backend('classic_config')]) {
    const { set, notes } = await start(t, { hostname: 'a', conf })
    assert.deepEqual(set, {})
    assert.equal(notes, 'the environment: RABBITMQ_ERLANG_COOKIE has no effect')
  }
})

test('a container finds itself by its host name, its node name or its address', async (t) => {
  const conf = list('A.mq.local', 'b.mq.local', 'c_1')
  const nameOf = async (options: Start): Promise<unknown> => (await start(t, { conf, ...options })).set.PEER_NAME
  assert.equal(await nameOf({ hostname: 'a' }), 'a.mq.local')
  assert.equal(await nameOf({ hostname: 'x', env: { RABBITMQ_NODENAME: 'rabbit@B.mq.local' } }), 'b.mq.local')
  assert.equal(await nameOf({ hostname: '0123456789ab', dns: { c_1: [OWN] } }), 'c_1')
  assert.equal(await nameOf({ hostname: 'x', conf: list('a', OWN), env: BY_ADDRESS }), OWN)
})

test('the cookie comes from an argument, a variable or a file, and a secret wins', async (t) => {
  const file = join(temporaryFolder(t), 'cookie')
  writeFileSync(file, `\uFEFF${COOKIE}\r\n`)
  const withVariables = (env: Environment) => start(t, { hostname: 'b', conf: list('a', 'b', 'c'), env })
  for (const env of [
    { RABBITMQ_ERLANG_COOKIE: 'other', RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: `-setcookie ${COOKIE}` },
    { RABBITMQ_ERLANG_COOKIE: '', RABBITMQ_ERL_COOKIE: COOKIE },
    { RABBITMQ_ERLANG_COOKIE: '', RABBITMQ_ERLANG_COOKIE_FILE: file },
  ])
    assert.equal((await withVariables(env)).set.CLUSTER_SECRET, SECRET)
  assert.equal((await withVariables({ CLUSTER_SECRET_FILE: file })).set.CLUSTER_SECRET, undefined)
  const { notes } = await withVariables({ RABBITMQ_ERLANG_COOKIE: 'hush' })
  assert.match(notes, /easy to guess/)
  assert.doesNotMatch(notes, /hush/)
})

test('a node learns whether its key comes from a cookie, and ACCESS=keys needs a random one', async (t) => {
  const options = { hostname: 'b', conf: list('a', 'b', 'c') }
  const { set, folder } = await start(t, options)
  assert.equal(set[KEY_OF_COOKIE], '1')
  markAsRun(folder, SECRET, 'a,b,c')
  const markOf = async (env: Environment) => (await start(t, { ...options, folder, env })).set[KEY_OF_COOKIE]
  assert.equal(await markOf({ RABBITMQ_ERLANG_COOKIE: '' }), '1')
  assert.equal(await markOf({ CLUSTER_SECRET: SECRET }), undefined)
  assert.equal(await markOf({ ACCESS: 'keys' }), '1')
  for (const cookie of ['hush', 'SWQOKODSQALRPCLNMEQG', 'my-shared-cluster-secret-value'])
    await assert.rejects(
      start(t, { ...options, env: { ACCESS: 'keys', RABBITMQ_ERLANG_COOKIE: cookie } }),
      /must not be easy to guess/,
    )
})

test('only the first peer begins alone, and only while no other has an address', async (t) => {
  const conf = list('a', 'b', 'c')
  assert.equal((await start(t, { hostname: 'a', conf })).beginsAlone, true)
  assert.equal((await start(t, { hostname: 'b', conf })).beginsAlone, false)
  const { folder, beginsAlone } = await start(t, { hostname: 'a', conf, dns: { c: ['10.0.0.9'] } })
  assert.equal(beginsAlone, false)
  assert.equal((await start(t, { hostname: 'a', conf, folder: markAsRun(folder, SECRET, 'a,b,c') })).beginsAlone, false)
})

test('a container that can neither join the others nor rule them out stops, and prints the peers', async (t) => {
  const other = ['10.0.0.2']
  const pod = { RABBITMQ_NODENAME: 'rabbit@mq-1.mq.shop.svc' }
  const joins = { RABBITMQ_NODE_TYPE: 'queue-disc', RABBITMQ_CLUSTER_NODE_NAME: 'rabbit@stats' }
  const sharing = ['a', 'b'].map((name) => `cluster_formation.classic_config.nodes.${name} = ${name}@localhost\n`)
  const cases: [Start, RegExp][] = [
    [{ hostname: 'mq-1', conf: backend('k8s'), env: pod }, /PEERS=mq-0.mq.shop.svc,mq-1.mq.shop.svc,mq-2.mq.shop.svc /],
    [
      { hostname: 'mq-1', longName: 'mq-1.mq', conf: backend('k8s'), env: BY_ADDRESS },
      /PEERS=mq-0.mq,mq-1.mq,mq-2.mq /,
    ],
    [{ hostname: 'a', conf: list('c', 'b'), dns: { b: other } }, /PEERS=a,b,c /],
    [{ hostname: 'mq-4', conf: backend('rabbit_peer_discovery_k8s') }, /PEERS=mq-0,mq-1,mq-2,mq-3,mq-4 /],
    [{ hostname: 'mq02', conf: backend('consul') }, /PEERS=mq01,mq02,mq03 /],
    [{ hostname: 'mq1', conf: backend('etcd'), dns: { mq0: other } }, /PEERS=mq0,mq1,mq2 /],
    [{ hostname: '0123456789a1', conf: backend('aws'), dns: { 'p-mq-2.net': [OWN] } }, /PEERS=p-mq-1.net,p-mq-2.net,/],
    [{ hostname: 'b', conf: `${backend('k8s')}cluster_formation.k8s.seed_node = rabbit@a` }, /PEERS=a,b /],
    [{ hostname: 'mq-3', longName: 'mq-3.mq', conf: statefulSet(3) }, /Raise .*target_cluster_size_hint/],
    [{ hostname: 'mq-1', conf: statefulSet(3) }, /PEERS=mq-0,mq-1,mq-2 /],
    [{ hostname: 'b', conf: list('a'), dns: { a: other } }, /PEERS=a,b /],
    [{ hostname: 'b', env: joins }, /PEERS=stats,b /],
    [{ hostname: 'x', conf: sharing.join(''), env: { RABBITMQ_NODENAME: 'b@localhost' } }, /PORT_OFFSET/],
    [
      { hostname: 'b', conf: list('a', 'b'), env: { RABBITMQ_ERLANG_COOKIE: '' } },
      /the same random RABBITMQ_ERLANG_COOKIE/,
    ],
    [{ hostname: 'a', conf: list('a', 'b'), env: { RABBITMQ_ERLANG_COOKIE: '' } }, /the same random/],
    [{ hostname: 'x', conf: list('a', 'b') }, /PEERS=a,b,x /],
    [{ hostname: 'mq-east', conf: backend('consul') }, /Give every container PEERS,/],
    [{ hostname: 'mq1', conf: `${backend('consul')}cluster_formation.target_cluster_size_hint = 1` }, /PEERS=mq1 /],
    [{ hostname: 'ip-10-0-0-12', conf: backend('aws') }, /Give every container PEERS,/],
    [{ hostname: 'mq', conf: backend('dns') }, /Give every container PEERS,/],
    [{ hostname: 'mq-0', conf: `${backend('k8s')}cluster_formation.k8s.ordinal_start = 1` }, /PEERS=mq-1,/],
    [{ hostname: 'mq-5d8f7c9b4-x2k42', conf: backend('k8s') }, /cannot rule out.*may not list/],
    [{ hostname: 'mq', conf: BY_DNS }, /cannot rule out.*lacks this one/],
  ]
  for (const [options, message] of cases) {
    await assert.rejects(start(t, options), message)
    const folder = markAsRun(temporaryFolder(t))
    await assert.rejects(start(t, { ...options, folder }), /To run alone.*CHANGELOG.md#replicas-that-cannot-join$/)
    assert.deepEqual((await start(t, { hostname: options.hostname, folder })).set, {})
  }
})

test('the first pod runs alone, because all others stop', async (t) => {
  for (const options of [
    { hostname: 'mq-0', conf: backend('k8s') },
    { hostname: 'mq-0', conf: statefulSet(1) },
    { hostname: 'mq-1', conf: `${backend('k8s')}cluster_formation.k8s.ordinal_start = 1` },
    { hostname: 'a', conf: `${backend('k8s')}cluster_formation.k8s.seed_node = rabbit@a` },
  ]) {
    const { set, notes } = await start(t, options)
    assert.deepEqual([set, notes], [{ CLUSTER_SECRET: SECRET }, ''])
  }
  const weak = { conf: backend('k8s'), env: { RABBITMQ_ERLANG_COOKIE: 'hush' } }
  assert.equal((await start(t, { hostname: 'mq-0', ...weak })).set.CLUSTER_SECRET, undefined)
  await assert.rejects(start(t, { hostname: 'mq-1', ...weak }), /random RABBITMQ_ERLANG_COOKIE.*empty volumes/)
})

const podOf = (number: number, size: number): Start => ({
  hostname: `mq-${number}`,
  conf: statefulSet(size),
  env: { RABBITMQ_NODENAME: `rabbit@mq-${number}.nodes.shop` },
})
const THREE_PODS = 'mq-0.nodes.shop,mq-1.nodes.shop,mq-2.nodes.shop'

test('the pods of a StatefulSet with a stated size form a cluster', async (t) => {
  for (const number of [0, 1, 2]) {
    const { set, targetSize } = await start(t, podOf(number, 3))
    assert.deepEqual([set.PEERS, set.PEER_NAME, set.CLUSTER_SECRET], [THREE_PODS, `mq-${number}.nodes.shop`, SECRET])
    assert.equal(targetSize, 3)
  }
  await assert.rejects(start(t, { ...podOf(1, 3), folder: markAsRun(temporaryFolder(t)) }), /with empty volumes/)
})

test('a pod beyond the stated size names that setting, and joins once it is raised', async (t) => {
  const weakPod = (size: number): Start => {
    const pod = podOf(3, size)
    return { ...pod, env: { ...pod.env, RABBITMQ_ERLANG_COOKIE: 'hush' } }
  }
  await assert.rejects(start(t, weakPod(3)), /Raise cluster_formation.target_cluster_size_hint .* one by one$/)
  assert.equal((await start(t, weakPod(5))).set.PEERS, `${THREE_PODS},mq-3.nodes.shop,mq-4.nodes.shop`)
})

test('a StatefulSet of one runs alone without a warning, and can grow', async (t) => {
  const { set, notes, folder } = await start(t, podOf(0, 1))
  assert.deepEqual([set, notes], [{ CLUSTER_SECRET: SECRET }, ''])
  markAsRun(folder, SECRET)
  assert.deepEqual((await start(t, { ...podOf(0, 1), folder })).set, set)
  assert.equal((await start(t, { ...podOf(0, 3), folder })).set.PEERS, THREE_PODS)
})

const REPLICAS = ['127.0.0.10', '127.0.0.9', '127.0.0.2']
const skip = process.platform !== 'linux' && 'only Linux has many addresses on loopback'

/** @returns a function that starts a replica, and gives its error or `runs` */
async function deploymentOf(t: TestContext, options: Partial<Start>) {
  const [port] = (await freePorts(1)) as [number]
  return (address: string, more: Partial<Start> = {}): Promise<string> =>
    start(t, { hostname: 'mq-5d8f7c9b4-x2k42', replica: { address, port }, ...options, ...more }).then(
      () => 'runs',
      ({ message }: Error) => message,
    )
}

test('of replicas that start together, exactly one runs', { skip }, async (t) => {
  for (const addresses of [REPLICAS, REPLICAS.toReversed()]) {
    const startReplica = await deploymentOf(t, { conf: BY_DNS, dns: { mq: addresses } })
    const outcomes = await Promise.all(addresses.map((address) => startReplica(address)))
    assert.equal(outcomes.filter((outcome) => outcome === 'runs').length, 1, outcomes.join('\n'))
    for (const outcome of outcomes) assert.match(outcome, /^runs$|separate broker.*Run one replica.*PEERS=127.0.0.2,/)
  }
})

test('a replica gives way to one that runs, whatever its address and its folder', { skip }, async (t) => {
  const [running, lower, unlisted] = REPLICAS as [string, string, string]
  const startReplica = await deploymentOf(t, { conf: BY_DNS, dns: { mq: [running, lower] } })
  assert.equal(await startReplica(running, { folder: markAsRun(temporaryFolder(t)) }), 'runs')
  for (const address of [lower, unlisted]) assert.match(await startReplica(address), /one cluster with 127.0.0.10,/)
  assert.match(await startReplica(lower, { folder: markAsRun(temporaryFolder(t)) }), /one cluster with 127.0.0.10,/)
})

test('of replicas that start together, the one with data runs', { skip }, async (t) => {
  const startReplica = await deploymentOf(t, { conf: BY_DNS, dns: { mq: REPLICAS } })
  const folderOf = (at: number): Partial<Start> => (at === 0 ? { folder: markAsRun(temporaryFolder(t)) } : {})
  const outcomes = await Promise.all(REPLICAS.map((address, at) => startReplica(address, folderOf(at))))
  assert.deepEqual(
    outcomes.map((outcome) => outcome === 'runs'),
    [true, false, false],
  )
})

test('a later replica says when the first cannot keep its volume in a cluster', { skip }, async (t) => {
  const [running, later] = REPLICAS as [string, string]
  const startReplica = await deploymentOf(t, { conf: BY_DNS, dns: { mq: [running, later] } })
  assert.equal(await startReplica(running, { folder: markAsRun(temporaryFolder(t)) }), 'runs')
  assert.doesNotMatch(await startReplica(later), /empty volumes/)
  const weak = { env: { RABBITMQ_ERLANG_COOKIE: 'hush' } }
  assert.match(await startReplica(later, weak), /empty volumes, after you have consumed the messages/)
})

test('the replicas of a Deployment find each other through Kubernetes', { skip }, async (t) => {
  const [first, second, third] = REPLICAS as [string, string, string]
  const asked: string[] = []
  const api = createServer(({ url, headers }, response) => {
    asked.push(`${url} ${headers.authorization}`)
    // A new pod is listed only after a while. The third is an old pod with RabbitMQ, which does not answer.
    const subsets = [{ addresses: [{ ip: third }], notReadyAddresses: [{ ip: first }, { ip: second }] }]
    response.writeHead(url!.endsWith('/mq') ? 200 : 403).end(JSON.stringify(asked.length > 1 ? { subsets } : {}))
  })
  await once(api.listen(0, '127.0.0.1'), 'listening')
  t.after(() => api.close())
  const account = temporaryFolder(t)
  for (const name of ['token', 'namespace']) writeFileSync(join(account, name), `own-${name}\n`)
  const { port } = api.address() as AddressInfo
  const keys = {
    scheme: 'http',
    host: '127.0.0.1',
    port,
    service_name: 'mq',
    namespace_path: join(account, 'namespace'),
  }
  const lines = Object.entries(keys).map(([key, value]) => `cluster_formation.k8s.${key} = ${value}\n`)
  const env = { K8S_TOKEN_PATH: join(account, 'token') }
  const startReplica = await deploymentOf(t, { conf: backend('k8s') + lines.join(''), env })
  assert.equal(await startReplica(first), 'runs')
  assert.deepEqual(asked, Array(2).fill('/api/v1/namespaces/own-namespace/endpoints/mq Bearer own-token'))
  assert.match(await startReplica(second), /by k8s.*one cluster with 127.0.0.10,.*StatefulSet.*PEERS with those names/)
  assert.match(await startReplica(second, { env: { ...env, K8S_SERVICE_NAME: 'forbidden' } }), /may not list/)
})

test('with the printed peers, the first container and new ones have one secret', async (t) => {
  const [conf, env] = [backend('k8s'), { PEERS: 'mq-0.mq,mq-1.mq,mq-2.mq' }]
  const first = await start(t, { hostname: 'mq-0', conf })
  const folder = markAsRun(first.folder, first.set.CLUSTER_SECRET)
  for (const options of [{ hostname: 'mq-0', folder }, { hostname: 'mq-1' }]) {
    const { set } = await start(t, { conf, env, ...options })
    assert.deepEqual([set.PEERS, set.PEER_NAME, set.CLUSTER_SECRET], [env.PEERS, `${options.hostname}.mq`, SECRET])
  }
})

test('a folder that has run alone joins no list, and a cluster of PEERS keeps its key and its ACCESS', async (t) => {
  const [hostname, conf, PEERS] = ['b', list('a', 'b', 'c'), 'a,b,c']
  await assert.rejects(start(t, { hostname, conf, folder: markAsRun(temporaryFolder(t)) }), /with empty volumes/)
  const folder = markAsRun(temporaryFolder(t), undefined, PEERS)
  for (const options of [{ folder }, { folder, env: { PEERS } }, { env: { PEERS, CLUSTER_SECRET: SECRET } }])
    assert.deepEqual((await start(t, { hostname, conf, ...options })).set, {})
})

test('a member keeps its key when the cookie changes', async (t) => {
  const options = { hostname: 'b', conf: list('a', 'b', 'c') }
  const folder = markAsRun((await start(t, options)).folder, SECRET, 'a,b,c')
  const { set, notes } = await start(t, { ...options, folder, env: { RABBITMQ_ERLANG_COOKIE: `${COOKIE}2` } })
  assert.deepEqual([set.PEERS, set.CLUSTER_SECRET], ['a,b,c', undefined])
  assert.match(notes, /keeps its key/)
})
