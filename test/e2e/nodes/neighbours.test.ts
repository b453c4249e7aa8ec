/** A node goes on beside programs that have its ports, and clients that leak connections. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, writeFileSync } from 'node:fs'
import { createServer, get } from 'node:http'
import { type AddressInfo, connect as connectTcp, createServer as createTcpServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { type TestContext, test } from 'node:test'
import amqplib from 'amqplib'
import { connect } from '../../../src/client/client.ts'
import { descriptorLimit } from '../../../src/platform/net/descriptors.ts'
import { HEALTH_OFFSETS } from '../../../src/protocol/ports.ts'
import { succeeds } from '../../support/backup.ts'
import { subscriberHandshake } from '../../support/clients/zmtp.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'

const MOST_FILES = 512
const MANY_FILES = 16_400
/** A port moves behind a relay when only this many descriptors are left. */
const LAST_FILES = 4096

async function occupy(t: TestContext, port: number) {
  const server = createServer((_, response) => response.end('node_load1 0\n')).listen(port, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return server
}

test("a node starts although its roles' health ports are taken, and still reports on the roles", async (t) => {
  const { nodes, folder, start, remove } = await planNodes(1)
  const node = nodes[0]!
  t.after(remove)
  const roles = ['ref', 'broker', 'proxy', 'console', 'listener', 'server'] as const
  for (const role of roles) await occupy(t, node.config.healthPort + HEALTH_OFFSETS[role])
  writeFileSync(join(folder, '.env'), 'MEMORY_LIMIT=300M\n')
  await start()
  assert.match(node.log(), new RegExp(`port ${node.config.healthPort} is in use, so .* ref .*HEALTH_PORT`))
  const metrics = await (await fetch(`${node.health}/metrics`)).text()
  for (const role of roles) assert.match(metrics, new RegExp(`^compasso_up\\{.*role="${role}".*\\} 1$`, 'm'))
  const ofConsole = await (await fetch(`${node.http}/metrics`)).text()
  for (const role of roles) assert.match(ofConsole, new RegExp(`^compasso_up\\{.*role="${role}".*\\} 1$`, 'm'))
  assert.match(await succeeds(['amqp', 'exchanges'], node.env), /amq\.topic/)
  assert.doesNotMatch(await succeeds(['clocks', '--json'], node.env), /"clock": null/)

  await t.test('MEMORY_LIMIT shrinks its budgets, and is logged', () => {
    assert.match(node.log(), /the limit of memory is 300 MiB, from MEMORY_LIMIT/)
    const [, bytes] = /^compasso_queue_limit\{.*request_bytes.*\} (\d+)$/m.exec(metrics)!
    assert.ok(Number(bytes) < 16 << 20, bytes)
  })
})

test('a node names the variable of a taken port that it needs, and of a wrong limit', async (t) => {
  const { nodes, remove } = await planNodes(1)
  const node = nodes[0]!
  t.after(remove)
  const { brokerPort, proxyOutPort, httpPort, healthPort } = node.config
  const ports = {
    BROKER: brokerPort,
    PROXY_OUT: proxyOutPort,
    HTTP: httpPort,
    HEALTH: healthPort + HEALTH_OFFSETS.node,
  }
  for (const [name, port] of Object.entries(ports)) {
    const other = await occupy(t, port)
    assert.equal(await node.start(), 1)
    assert.match(
      node.log(),
      new RegExp(`:${port} is in use by another process; stop that, or choose another ${name}_PORT`),
    )
    await once(other.close(), 'close')
  }
  assert.equal(await node.start({ MEMORY_LIMIT: '512' }), 2)
  assert.match(node.log(), /MEMORY_LIMIT must be a size .* such as 512M/)
})

test('connections on any port leave the store its descriptors', { skip: process.platform !== 'linux' }, async (t) => {
  const { nodes, remove } = await planNodes(1, { AMQP_MANAGEMENT_PORT: '5673', AMQP_PROMETHEUS_PORT: '5674' })
  const node = nodes[0]!
  const { config } = node
  t.after(remove)
  void node.start({}, MOST_FILES)
  await node.ready()
  const client = connect({ broker: node.broker, proxy: `tcp://127.0.0.1:${config.proxyOutPort}` })
  t.after(() => client.close(0))
  await client.call('channel', { channel: 'chat' })
  await client.call('login', { user: 'ana' })
  const subscription = client.subscribe('chat', { live: true })
  await subscription.ready
  const amqp = (await amqplib.connect(node.amqp)).on('error', () => {})
  const channel = await amqp.createConfirmChannel()
  await channel.assertQueue('orders', { durable: true })
  const openFiles = (): number => readdirSync(`/proc/${node.pid()}/fd`).length
  const usual = openFiles()
  /** Like a real probe, each check needs a new connection. */
  const checkHealth = async () => {
    const [response] = await once(get(`${node.health}/healthz`, { agent: false }), 'response')
    return response.resume().statusCode
  }
  /** An erasure makes the store start a thread, and replace its files. */
  const eraseOne = async (): Promise<void> => {
    await client.call('login', { user: 'maria' })
    await succeeds(['erase', '--user', 'maria', '--yes'], node.env)
  }

  const { amqpPort, managementPort, httpPort, brokerPort, proxyOutPort, proxyInPort, brokerBackPort, refPort } = config
  const health = Object.values(HEALTH_OFFSETS).map((offset) => config.healthPort + offset)
  const singly = [amqpPort!, managementPort!, httpPort, brokerPort, proxyOutPort, proxyInPort, brokerBackPort, refPort]
  singly.push(config.prometheus.port!)
  for (const ports of [...[...singly, config.peerPort].map((port) => [port]), [...health, ...singly]]) {
    const flood: Socket[] = []
    t.after(() => flood.forEach((socket) => void socket.destroy()))
    for (let n = 0; n < MOST_FILES + 100; n++)
      flood.push(
        connectTcp(ports[n % ports.length]!, '127.0.0.1')
          .on('error', () => {})
          .resume(),
      )
    await waitFor(() => flood.filter(({ destroyed }) => destroyed).length >= 100, `refusals on ${ports}`)
    assert.ok(openFiles() < MOST_FILES * 0.84, `${openFiles()} descriptors with ${ports}`)
    channel.sendToQueue('orders', Buffer.from('tea'), { persistent: true })
    await channel.waitForConfirms()
    if (ports.length === 1) assert.equal(await checkHealth(), 200, `with ${ports}`)
    if (ports[0] === amqpPort) await eraseOne()
    for (const socket of flood) socket.destroy()
    await waitFor(() => openFiles() < usual + 60, 'the connections to close')
  }

  assert.match(node.log(), /refused a connection, because the limit of 512 open files .* LimitNOFILE/)
  assert.doesNotMatch(node.log(), /EMFILE/)
  assert.equal((await channel.checkQueue('orders')).messageCount, 11)
  await client.call('publish', { user: 'ana', channel: 'chat', message: 'still here' })
  assert.match(JSON.stringify((await subscription[Symbol.asyncIterator]().next()).value), /still here/)
  await (await amqplib.connect(node.amqp)).close()
  await amqp.close()
})

test("under a high limit, the proxy's ports move behind a relay before the descriptors run out", {
  skip: process.platform !== 'linux' || descriptorLimit() < MANY_FILES,
}, async (t) => {
  const { nodes, remove } = await planNodes(1)
  const node = nodes[0]!
  const { proxyInPort, proxyOutPort } = node.config
  t.after(remove)
  void node.start({}, MANY_FILES)
  await node.ready()
  const flood: Socket[] = []
  t.after(() => flood.forEach((socket) => void socket.destroy()))
  // The library closes a connection that has no handshake after 5 s, and the port for publishers needs a key for one.
  // So subscribers take most of the descriptors, and stay however slow the machine is.
  const connectMany = (port: number): Promise<Socket[]> =>
    Promise.all(
      Array.from({ length: 256 }, () => {
        const socket = connectTcp(port, '127.0.0.1').on('error', () => {})
        flood.push(socket)
        if (port === proxyOutPort) socket.write(subscriberHandshake())
        return new Promise<Socket>((resolve) => {
          for (const event of ['data', 'close']) socket.once(event, () => resolve(socket))
        })
      }),
    )
  const floodUntilRelayed = async (port: number): Promise<void> => {
    while (!node.log().includes(`port ${port} ends its connections once`)) {
      assert.ok(flood.filter(({ destroyed }) => !destroyed).length < MANY_FILES - 2048, `port ${port} has no bound`)
      await connectMany(port)
    }
  }
  const [subscriber] = await connectMany(proxyOutPort)
  while (readdirSync(`/proc/${node.pid()}/fd`).length < MANY_FILES - LAST_FILES - 512) await connectMany(proxyOutPort)
  await floodUntilRelayed(proxyInPort)
  assert.equal(subscriber!.destroyed, false)
  await floodUntilRelayed(proxyOutPort)
  await waitFor(() => subscriber!.destroyed, 'the connections to end')
  for (const socket of flood) socket.destroy()
  const client = connect({ broker: node.broker, proxy: `tcp://127.0.0.1:${proxyOutPort}` })
  t.after(() => client.close(0))
  await client.call('channel', { channel: 'chat' })
  await client.call('login', { user: 'ana' })
  const subscription = client.subscribe('chat', { live: true })
  await subscription.ready
  await client.call('publish', { user: 'ana', channel: 'chat', message: 'still here' })
  assert.match(JSON.stringify((await subscription[Symbol.asyncIterator]().next()).value), /still here/)
  assert.doesNotMatch(node.log(), /EMFILE/)
})

test('behind the relay of a low limit, subscribers go on when a key is removed', {
  skip: process.platform !== 'linux',
}, async (t) => {
  const { nodes, folder, remove } = await planNodes(1, { ACCESS: 'keys' })
  const node = nodes[0]!
  t.after(remove)
  void node.start({}, MOST_FILES)
  await node.ready()
  // The log must name this address, and not that of the relay.
  const forwarder = createTcpServer((socket) => {
    const onward = connectTcp({ port: node.config.proxyOutPort, host: '127.0.0.1', localAddress: '127.0.0.7' })
    pipeline(socket, onward, socket, () => {})
  }).listen(0, '127.0.0.1')
  t.after(() => forwarder.close())
  await once(forwarder, 'listening')
  const proxy = `tcp://127.0.0.1:${(forwarder.address() as AddressInfo).port}`
  const clientOf = async (name: string) => {
    const key = join(folder, `${name}.key`)
    await succeeds(['keys', 'add', name, '--out', key], node.env)
    const client = connect({ key, proxy })
    t.after(() => client.close(0))
    return client
  }
  const [kept, removed] = [await clientOf('kept'), await clientOf('removed')]
  await kept.call('channel', { channel: 'chat' })
  await kept.call('login', { user: 'ana' })
  await removed.subscribe('chat', { live: true }).ready
  await succeeds(['keys', 'remove', 'removed'], node.env)
  await waitFor(
    () => /refused 127\.0\.0\.7 at the port for subscribers: key .* was removed/.test(node.log()),
    () => node.log(),
  )
  const subscription = kept.subscribe('chat', { live: true })
  await subscription.ready
  await kept.call('publish', { user: 'ana', channel: 'chat', message: 'still here' })
  assert.match(JSON.stringify((await subscription[Symbol.asyncIterator]().next()).value), /still here/)
})
