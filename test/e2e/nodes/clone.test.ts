/** Copies of a cluster's folders run on other hosts, and leave the original alone (J9, J10, D24). */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cpSync, lstatSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import amqp from 'amqplib'
import { connect } from '../../../src/client/client.ts'
import { formerPeers } from '../../../src/platform/process/former-peers.ts'
import { compasso } from '../../support/clients/command.ts'
import { startCluster } from '../../support/cluster/cluster.ts'
import { planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'

type Three = [TestNode, TestNode, TestNode]

const PATIENT = { deadlineMs: 30_000 }
const listOf = (...nodes: TestNode[]): string => nodes.map(({ env }) => `127.0.0.1:${env.PORT_OFFSET}`).join()
const endAll = (nodes: TestNode[]) => Promise.all(nodes.map((node) => node.end('SIGKILL')))

/** Starts production, and plans as many hosts for staging. */
async function plan(t: TestContext, count: number) {
  const variables = { ACCESS: 'keys', AMQP_PORT: '5672', CLUSTER_SECRET: randomBytes(32).toString('hex') }
  const production = await planNodes(count, variables)
  const staging = await planNodes(count, variables)
  t.after(() => Promise.all([production.remove(), staging.remove()]))
  await production.start()
  const key = join(production.folder, 'app.key')
  assert.equal((await compasso(['keys', 'add', 'app', '--out', key], production.nodes[0]!.env)).code, 0)
  /** @returns all channels, and the port of the active listener */
  const write = async ({ broker }: TestNode, channel: string) => {
    const client = connect({ key, broker })
    try {
      await client.call('channel', { channel }, PATIENT)
      const { channels } = await client.call('channels', {}, PATIENT)
      const { address } = await client.call('listener', {}, PATIENT)
      return { channels: [...channels].sort().join(), port: Number(String(address).split(':')[1]) }
    } finally {
      await client.close(0)
    }
  }
  const snapshot = (): void => {
    for (const node of staging.nodes) node.wipe()
    for (const node of production.nodes) process.kill(node.pid(), 'SIGSTOP')
    const options = { recursive: true, filter: (path: string) => !lstatSync(path).isSocket() }
    for (const [index, { config }] of production.nodes.entries())
      cpSync(config.dataDir, staging.nodes[index]!.config.dataDir, options)
    for (const node of production.nodes) process.kill(node.pid(), 'SIGCONT')
  }
  return { production, staging, write, snapshot }
}

async function startsToWait(node: TestNode, PEERS: string, why: RegExp): Promise<void> {
  const before = node.log().length
  const log = (): string => node.log().slice(before)
  void node.start({ PEERS })
  await waitFor(() => /this node waits|broker/.test(log()), log, 60_000)
  assert.match(log(), why)
}

test('copies of three nodes', async (t) => {
  const { production, staging, write, snapshot } = await plan(t, 3)
  const [a, b, c] = production.nodes as Three
  const [x, y, z] = staging.nodes as Three
  await write(a, 'p1')

  await t.test(
    'with their own list, they are a cluster apart, also after a restart and with an empty node',
    async (t) => {
      t.after(() => endAll(staging.nodes))
      snapshot()
      void x.start()
      await waitFor(() => x.log().includes('server-1'), x.log, 60_000)
      await x.end('SIGKILL')
      await write(a, 'p2')
      z.wipe()
      void z.start()
      await waitFor(() => z.log().includes('server-3'), z.log, 60_000)
      for (const node of [x, y]) void node.start()
      await Promise.all(staging.nodes.map((node) => node.ready()))
      assert.equal(formerPeers(z.config.dataDir).join(), listOf(a, b, c))
      const { channels, port } = await write(x, 's1')
      assert.equal(channels, 'p1,s1')
      assert.ok(staging.nodes.some(({ config }) => config.amqpPort === port))
      assert.equal((await write(b, 'p3')).channels, 'p1,p2,p3')
    },
  )
  await t.test('with a host of production in their list, they wait, and commands refuse', async (t) => {
    t.after(() => endAll(staging.nodes))
    await startsToWait(y, listOf(a, y, z), /runs with the peers/)
    await y.end()
    snapshot()
    const PEERS = listOf(x, y, c)
    await startsToWait(x, PEERS, /runs with the peers/)
    await startsToWait(z, listOf(a, b, z), /runs with the peers/)
    await z.end()
    assert.match((await compasso(['keys', 'remove', 'app'], { ...x.env, PEERS })).errors, /correct PEERS/)
    await c.end()
    await startsToWait(y, PEERS, /does not answer/)
    assert.equal((await write(a, 'p4')).channels, 'p1,p2,p3,p4')
  })
  await t.test('production can still move one node, and then two at once', async () => {
    const move = async (from: TestNode, to: TestNode, PEERS: string): Promise<void> => {
      await from.end()
      void to.start({ PEERS, DATA_DIR: from.config.dataDir })
      await to.ready()
    }
    await move(c, z, listOf(a, b, z))
    await endAll([a, b, z])
    const PEERS = listOf(x, y, z)
    await Promise.all([move(a, x, PEERS), move(b, y, PEERS), move(c, z, PEERS)])
    assert.equal((await write(z, 'p5')).channels, 'p1,p2,p3,p4,p5')
  })
})

test('the copy of a single node passes no AMQP client to the original', async (t) => {
  const { production, staging, write, snapshot } = await plan(t, 1)
  const copy = staging.nodes[0]!
  snapshot()
  await staging.start()
  assert.deepEqual(await write(copy, 's1'), { channels: 's1', port: copy.config.amqpPort })
  assert.equal((await write(production.nodes[0]!, 'p1')).channels, 'p1')
})

test('the copy of a running `npm start` has its own queues, and never calls the servers of the original', async (t) => {
  const env = { AMQP_PORT: '5672', LOG_LEVEL: 'debug' }
  const original = await startCluster({ env })
  t.after(() => original.stop())
  await original.ready
  /** @returns how many messages the queue has afterwards */
  const publish = async ({ config }: typeof original): Promise<number> => {
    const connection = await amqp.connect(`amqp://127.0.0.1:${config.amqpPort}`)
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue('orders')
    channel.sendToQueue('orders', Buffer.from('one'), { persistent: true })
    await channel.waitForConfirms()
    const { messageCount } = await channel.checkQueue('orders')
    await connection.close()
    return messageCount
  }
  assert.equal(await publish(original), 1)
  const dataDir = mkdtempSync(join(tmpdir(), 'compasso-copy-'))
  const pids = [1, 2, 3].map((rank) => original.pid(`server-${rank}`)!)
  for (const pid of pids) process.kill(pid, 'SIGSTOP')
  cpSync(original.dataDir, dataDir, { recursive: true, filter: (path) => !lstatSync(path).isSocket() })
  for (const pid of pids) process.kill(pid, 'SIGCONT')

  const copy = await startCluster({ dataDir, env })
  t.after(() => copy.stop().then(() => rmSync(dataDir, { recursive: true, force: true })))
  const reportsIn = (cluster: typeof original, msg: string): unknown[] =>
    cluster.records().flatMap((one) => (one.link === 'server>server report' && one.msg === msg ? [one.message] : []))
  // Without their ref, the servers have only the stored view.
  await waitFor(() => copy.pid('ref') !== undefined, copy.log)
  copy.kill('ref', 'SIGSTOP')
  await waitFor(() => reportsIn(copy, 'sent').length > 30, copy.log, 60_000).finally(() => copy.kill('ref', 'SIGCONT'))
  await copy.ready
  await t.test('queues', async () => assert.deepEqual([await publish(copy), await publish(original)], [2, 2]))
  await t.test('servers', () => {
    const ofCopy = new Set(reportsIn(copy, 'sent'))
    assert.equal(ofCopy.size, 3)
    assert.ok(!reportsIn(original, 'received').some((sender) => ofCopy.has(sender)))
    assert.match(copy.log(), /this folder is a copy of a running server/)
  })
})
