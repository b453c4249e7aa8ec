/** Clusters with the same secret stay apart, and one host's folder makes no second cluster. */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Subscriber } from 'zeromq'
import { type Client, type ClientOptions, connect } from '../../../src/client/client.ts'
import { WELCOME_TOPIC } from '../../../src/protocol/welcome.ts'
import { prepare } from '../../../src/run/launcher/checks.ts'
import { endProcess, startProcess } from '../../support/child.ts'
import { compasso, startCommand } from '../../support/clients/command.ts'
import { ENGINES, type TestEngine } from '../../support/cluster/engines.ts'
import { planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { programOf } from '../../support/programs/paths.ts'
import { waitFor } from '../../support/wait.ts'

const PATIENT = { deadlineMs: 60_000 }
const REFUSED = /refused a process of another cluster/
const at = (...ports: number[]): string => ports.map((port) => `tcp://127.0.0.1:${port}`).join()

async function plan(t: TestContext, count: number, variables?: Record<string, string>) {
  const cluster = await planNodes(count, variables)
  t.after(cluster.remove)
  return cluster
}

function clientOf(t: TestContext, options: ClientOptions): Client {
  const client = connect(options)
  t.after(() => client.close(0))
  return client
}

async function start(node: TestNode, changes?: Record<string, string>): Promise<void> {
  void node.start(changes)
  await node.ready()
}

async function run(env: Record<string, string>, ...words: string[]): Promise<string> {
  const { code, out, errors } = await compasso(words, env)
  assert.equal(code, 0, out + errors)
  return out
}

const channelsOf = async (client: Client): Promise<string> =>
  (await client.call('channels', {}, PATIENT)).channels.join()
const shows = (log: () => string, pattern: RegExp) =>
  waitFor(
    () => pattern.test(log()),
    () => `${pattern} in\n${log()}`,
    60_000,
  )

/** A new log, as a value for LOG_URL. */
async function logOf(t: TestContext, engine: TestEngine): Promise<string> {
  const log = await engine.startLog(1)
  t.after(() => log.stop())
  return log.url
}

for (const engine of ENGINES) {
  const options = { skip: engine.isMissing() }
  test(`${engine.name}: a first node that has run alone stops before it serves, and the others go on`, options, (t) =>
    startAlone(t, engine),
  )
  test(`${engine.name}: a restored cluster with the addresses of its origin exchanges nothing with it`, options, (t) =>
    rehearse(t, engine),
  )
}

async function startAlone(t: TestContext, engine: TestEngine): Promise<void> {
  const cluster = await plan(t, 3, { LOG_URL: await logOf(t, engine) })
  const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode]
  const alone = await plan(t, 1, { CLUSTER_SECRET: first.env.CLUSTER_SECRET! })
  await Promise.all([cluster.start(), alone.start()])
  const stranger = alone.nodes[0]!
  await stranger.end()

  // An empty node with a wrong first peer stays out too.
  const PEERS = [first, stranger].map(({ env }) => `127.0.0.1:${env.PORT_OFFSET}`).join()
  void stranger.start({ PEERS, DATA_DIR: join(alone.folder, 'empty') })
  await shows(stranger.log, /this node waits: .* runs as peer number 2/)
  assert.equal(await stranger.end(), 0)

  await first.end()
  const before = first.log().length
  const ended = first.start({ DATA_DIR: stranger.config.dataDir })
  await shows(first.log, /so this node stops/)
  assert.equal(await ended, 1)
  const log = first.log().slice(before)
  assert.ok(log.includes(stranger.config.dataDir), log)
  assert.doesNotMatch(log, /broker|server-1/)
  for (const [index, { broker }] of [second, third].entries())
    await clientOf(t, { broker }).call('channel', { channel: `after-${index}` }, PATIENT)
}

test('a lone node without data of clients waits for a peer, and then grows', async (t) => {
  const [first, second] = (await plan(t, 3)).nodes as [TestNode, TestNode]
  await start(first, { PEERS: '' })
  await first.end()
  void first.start()
  await shows(first.log, /this node waits: it has only run alone/)
  await assert.rejects(clientOf(t, { broker: first.broker }).call('channels', {}, { deadlineMs: 5000 }))
  await start(second)
  await first.ready()
})

async function rehearse(t: TestContext, engine: TestEngine): Promise<void> {
  const variables = { ACCESS: 'keys', AMQP_PORT: '5672', CLUSTER_SECRET: randomBytes(32).toString('hex') }
  const { nodes, folder } = await plan(t, 1, { ...variables, LOG_URL: await logOf(t, engine) })
  const production = nodes[0]!
  const staging = (await plan(t, 1, { ...variables, LOG_URL: await logOf(t, engine) })).nodes[0]!
  const key = join(folder, 'app.key')
  await start(production)
  await run(production.env, 'keys', 'add', 'app', '--out', key)
  const real = clientOf(t, { key })
  await real.call('login', { user: 'ana' }, PATIENT)
  await real.call('channel', { channel: 'news' }, PATIENT)
  await run(production.env, 'backup', join(folder, 'backup'))
  await run(staging.env, 'restore', join(folder, 'backup'))
  const both = (port: 'brokerPort' | 'brokerBackPort' | 'proxyInPort' | 'proxyOutPort'): string =>
    at(production.config[port], staging.config[port])
  await start(staging, {
    BROKER_URL: both('brokerPort'),
    BROKER_BACK_URL: both('brokerBackPort'),
    PROXY_IN_URL: both('proxyInPort'),
    PROXY_OUT_URL: both('proxyOutPort'),
  })
  const trial = clientOf(t, { key, broker: staging.broker, proxy: at(staging.config.proxyOutPort) })

  await t.test('listeners', async () => {
    const { address } = await trial.call('listener', {}, PATIENT)
    assert.equal(address, `127.0.0.1:${staging.config.amqpPort}`)
  })
  await t.test('requests and commands', async () => {
    await run(staging.env, 'channel', 'rehearsal')
    assert.match(await channelsOf(trial), /rehearsal/)
    for (let i = 0; i < 10; i++) assert.doesNotMatch(await channelsOf(real), /rehearsal/)
    const remote = { ...staging.env, DATA_DIR: join(folder, 'none'), BROKER_URL: both('brokerPort') }
    assert.match((await compasso(['channels'], remote)).errors, /correct PEERS or BROKER_URL/)
  })
  await t.test('publications', async () => {
    const publish = (client: Client, message: string) =>
      client.call('publish', { user: 'ana', channel: 'news', message }, PATIENT)
    const tail = startCommand(['tail', 'news'], staging.env)
    t.after(() => tail.child.kill())
    const news = real.subscribe('news', { live: true })
    await news.ready
    await waitFor(() => publish(trial, 'of staging').then(() => tail.out().includes('of staging')), 'tail', 60_000, 300)
    await publish(real, 'of production')
    assert.equal((await news[Symbol.asyncIterator]().next()).value.message, 'of production')
    await publish(trial, 'the last')
    await tail.printed('the last')
    assert.doesNotMatch(tail.out(), /of production/)
  })
  await t.test('key files', async () => {
    const file = join(folder, 'new.key')
    await run(staging.env, 'keys', 'add', 'new', '--out', file)
    const addresses = readFileSync(file, 'utf8').match(/tcp:[/\d.:]+/g)
    assert.equal(addresses?.join(), at(staging.config.brokerPort, staging.config.proxyOutPort))
  })
  await t.test('keys', async () => {
    await run(staging.env, 'keys', 'remove', 'app')
    await sleep(2500)
    assert.match(await run(production.env, 'keys', 'list'), /app/)
  })
  await t.test('doctor names a stranger to a restored folder', async () => {
    const restored = { ...production.env, DATA_DIR: join(folder, 'rehearsal'), LOG_URL: '' }
    await run(restored, 'restore', join(folder, 'backup'))
    assert.match((await compasso(['doctor'], restored)).out, /✗ strangers .* belongs to cluster/)
  })
  await t.test('logs and doctor name the stranger', async () => {
    for (const node of [production, staging]) {
      assert.match(node.log(), REFUSED)
      assert.match((await compasso(['doctor'], node.env)).out, /strangers .* belongs to cluster/)
    }
  })
}

test('separate processes keep to their cluster', async (t) => {
  const { nodes, folder } = await planNodes(3)
  const [one, two, other] = nodes as [TestNode, TestNode, TestNode]
  const children: ChildProcess[] = []
  t.after(async () => {
    await Promise.all([other.end(), ...children.map((child) => endProcess(child))])
    rmSync(folder, { recursive: true })
  })
  const KEYS_DIR = join(folder, 'keys')
  const { refPort, brokerBackPort } = one.config
  let log = ''
  const launch = (
    role: 'ref' | 'broker' | 'proxy' | 'server',
    { env }: TestNode,
    more: Record<string, string> = {},
  ) => {
    const addresses = { REF_URL: at(refPort), BROKER_BACK_URL: at(brokerBackPort), HEALTH_PORT: '0' }
    const own = {
      PATH: process.env.PATH,
      PORT_OFFSET: env.PORT_OFFSET,
      DATA_DIR: env.DATA_DIR,
      KEYS_DIR,
      REPLICAS: '2',
    }
    const child = startProcess([process.execPath, programOf(role)], { ...own, ...addresses, ...more })
    child.stdout!.on('data', (text) => (log += text))
    children.push(child)
    return child
  }
  const launchBroker = (more: Record<string, string> = {}) =>
    launch('broker', one, { DATA_DIR: join(folder, 'none'), ...more })
  const found = (name: string): ChildProcess[] => [
    launch('ref', one, { DATA_DIR: join(folder, name, '1') }),
    ...[one, two].map((host, i) =>
      launch('server', host, { DATA_DIR: join(folder, name, `${i + 1}`), SERVER_NAME: `server-${i + 1}` }),
    ),
  ]
  await start(other, {
    PEERS: '',
    KEYS_DIR,
    BROKER_BACK_URL: at(other.config.brokerBackPort, brokerBackPort),
    PROXY_IN_URL: at(other.config.proxyInPort, one.config.proxyInPort),
  })
  await t.test('a proxy whose cluster has not begun gets no publications of another', async (t) => {
    const ref = launch('ref', one)
    await shows(() => log, /taking heartbeats/)
    const proxy = launch('proxy', one)
    t.after(() => Promise.all([ref, proxy].map((child) => endProcess(child))))
    await shows(() => log, /publishers\W+1/)
    const stranger = clientOf(t, { broker: other.broker })
    const socket = new Subscriber({ linger: 0, receiveTimeout: 60_000 })
    t.after(() => socket.close())
    socket.connect(at(one.config.proxyOutPort))
    socket.subscribe('ana', `${WELCOME_TOPIC}/test`)
    await stranger.call('login', { user: 'ana' }, PATIENT)
    await socket.receive()
    await stranger.call('message', { src: 'ana', dst: 'ana', message: 'foreign' }, PATIENT)
    socket.receiveTimeout = 1000
    await assert.rejects(socket.receive(), { code: 'EAGAIN' })
  })
  await t.test("a broker beside a restored backup does not take the cluster of a stranger's ref", async (t) => {
    const [backup, DATA_DIR] = [join(folder, 'backup'), join(folder, 'trial')]
    assert.equal((await compasso(['backup', backup], { ...other.env, PEERS: '', KEYS_DIR })).code, 0)
    assert.equal((await compasso(['restore', backup], { DATA_DIR, KEYS_DIR })).code, 0)
    const broker = launchBroker({ DATA_DIR, REF_URL: at(other.config.refPort) })
    t.after(() => endProcess(broker))
    await assert.rejects(clientOf(t, { broker: one.broker }).call('channels', {}, { deadlineMs: 10_000 }))
    assert.equal(broker.exitCode, null)
  })
  log = ''
  const old = found('old')
  await shows(() => log, /taking heartbeats/)
  let broker = launchBroker()
  const restartBroker = async (more?: Record<string, string>): Promise<void> => {
    await endProcess(broker)
    broker = launchBroker(more)
  }
  const client = clientOf(t, { broker: one.broker })

  await t.test('a broker without a folder takes the cluster of its ref, not the first that calls', async () => {
    await client.call('channel', { channel: 'old' }, PATIENT)
    for (let i = 0; i < 10; i++) assert.equal(await channelsOf(client), 'old')
    assert.equal(await channelsOf(clientOf(t, { broker: other.broker })), '')
  })
  await t.test('it keeps that cluster if it restarts with a foreign ref', async () => {
    await waitFor(() => existsSync(join(folder, 'none', '.cluster')), 'the note')
    await restartBroker({ REF_URL: at(other.config.refPort) })
    assert.equal(await channelsOf(client), 'old')
  })
  await t.test('or without ref, while only the stranger calls', async () => {
    await Promise.all(old.map((child) => endProcess(child)))
    await restartBroker()
    await assert.rejects(client.call('channels', {}, { deadlineMs: 7000 }))
  })
  await t.test("neither the launcher nor a lone node makes a cluster of one host's folder", async () => {
    const dataDir = join(folder, 'old', '1')
    await waitFor(() => existsSync(join(dataDir, '.peers')), 'the note')
    await other.end()
    await assert.rejects(
      prepare({ ...one.config, dataDir }, []),
      /only some servers of a cluster of separate processes/,
    )
    rmSync(join(dataDir, 'ref'), { recursive: true })
    void other.start({ PEERS: '', KEYS_DIR, DATA_DIR: dataDir })
    await assert.rejects(
      clientOf(t, { broker: other.broker }).call('channel', { channel: 'fork' }, { deadlineMs: 12_000 }),
    )
    await other.end()
  })
  const [ref] = found('new')
  await t.test('the broker outlives its cluster', async () => {
    await client.call('channel', { channel: 'new' }, PATIENT)
  })
  await t.test('a stale folder beside it does not make it a stranger', async () => {
    await restartBroker({ DATA_DIR: join(folder, 'old', '2') })
    assert.equal(await channelsOf(client), 'new')
  })
  await t.test('a new broker can start while ref is away, or has the folder of another cluster', async () => {
    await endProcess(ref!)
    await restartBroker({ DATA_DIR: join(folder, 'second') })
    assert.equal(await channelsOf(client), 'new')
    log = ''
    launch('ref', one, { DATA_DIR: other.config.dataDir })
    await shows(() => log, /taking heartbeats/)
    await restartBroker({ DATA_DIR: join(folder, 'third') })
    assert.equal(await channelsOf(client), 'new')
  })
})
