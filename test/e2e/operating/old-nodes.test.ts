/** Nodes go on with the folders and the backup of an earlier release. `support/fixtures/old-nodes-main.ts` made them. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import amqplib from 'amqplib'
import { connect } from '../../../src/client/client.ts'
import { hasStoredMark } from '../../../src/platform/config/stored-marks.ts'
import { requireNoPeers } from '../../../src/platform/process/peers-note.ts'
import { MARKS } from '../../../src/protocol/stored-definitions.ts'
import { succeeds } from '../../support/backup.ts'
import { type Nodes, planNodes } from '../../support/cluster/nodes.ts'
import { AFTER_RESTORE, BACKED_UP, QUEUE, VARIABLES, VECTORS } from '../../support/fixtures/old-nodes.ts'
import { NEWEST_RELEASE } from '../../support/fixtures/releases.ts'
import { waitFor } from '../../support/wait.ts'

const FIXTURES = readdirSync(VECTORS).filter((name) => name.startsWith('nodes-'))

async function unpack(t: TestContext, name: string) {
  const cluster = await planNodes(3, VARIABLES)
  t.after(cluster.remove)
  execFileSync('tar', ['-xzf', join(VECTORS, name), '--no-same-owner', '-C', cluster.folder])
  return cluster
}

async function assertJobs({ nodes, start }: Nodes, stored: readonly unknown[]) {
  await start()
  const client = connect({ broker: nodes.map(({ broker }) => broker) })
  const payloads: unknown[] = []
  try {
    await client.queue(QUEUE).add('new')
    client.work(QUEUE, { concurrency: 1 }, ({ payload }) => void payloads.push(payload))
    await waitFor(() => payloads.includes('new'), 'the new job', 60_000)
  } finally {
    await client.close()
  }
  assert.deepEqual(payloads, [...stored, 'new'])
  assert.match(await succeeds(['verify'], nodes[0]!.env), /the files of servers 1, 2 and 3 are identical/)
}

test('the newest release has a fixture of nodes', () =>
  assert.ok(FIXTURES.includes(`nodes-level-${NEWEST_RELEASE.level}.tar.gz`)))

for (const name of FIXTURES) {
  test(`${name}: killed nodes keep their jobs, the key of their secret, and the note of their peers`, async (t) => {
    const cluster = await unpack(t, name)
    const { dataDir } = cluster.nodes[2]!.config
    assert.throws(() => requireNoPeers(dataDir), /node --peers (127\.0\.0\.1:\d+,?){3}\. /)
    await assertJobs(cluster, [...BACKED_UP, AFTER_RESTORE])
  })

  test(`${name}: nodes start from a folder that it has restored`, async (t) => {
    const cluster = await unpack(t, name)
    for (const node of cluster.nodes) node.wipe()
    renameSync(join(cluster.folder, 'just-restored'), cluster.nodes[1]!.config.dataDir)
    await assertJobs(cluster, BACKED_UP)
  })

  test(`${name}: this build restores its backup`, async (t) => {
    const cluster = await unpack(t, name)
    for (const node of cluster.nodes) node.wipe()
    await succeeds(['restore', join(cluster.folder, 'backup')], { DATA_DIR: cluster.nodes[0]!.config.dataDir })
    await assertJobs(cluster, BACKED_UP)
  })
}

const PASSWORD = 'only-for-this-fixture'
const EARLIER_BACKUP = 'backup/earlier-12-86aacc9e60911786'

for (const { source, charge } of [
  { source: 'host-1', charge: 'charged earlier' },
  { source: 'backup', charge: 'charged earlier' },
  { source: EARLIER_BACKUP, charge: 'charged now' },
])
  test(`node-level-17: ${source} keeps its workflow, its fallback policy, and whom its passwords admit`, async (t) => {
    const variables = { ACCESS: 'passwords', RABBITMQ_DEFAULT_USER: 'clerk', RABBITMQ_DEFAULT_PASS: PASSWORD }
    const { nodes, folder, start, remove } = await planNodes(1, variables)
    t.after(remove)
    const node = nodes[0]!
    execFileSync('tar', ['-xzf', join(VECTORS, 'node-level-17.tar.gz'), '--no-same-owner', '-C', folder])
    if (source !== 'host-1') {
      node.wipe()
      await succeeds(['restore', join(folder, source)], { DATA_DIR: node.config.dataDir })
    }
    await start()
    const client = connect({ broker: node.broker, user: 'clerk', password: PASSWORD })
    t.after(() => client.close(0))
    const charges = client.queue('charges')
    await succeeds(['queue', 'convert', 'orders'], node.env)
    const orders = client.workflow('orders')
    charges.work(() => 'charged now')
    orders.work(async (job) => [await job.step('charge', charges, 1), await job.waitFor('approval')])
    const order = await orders.start('first', 'first')
    assert.equal(order.existed, true)
    await orders.signal(order.id, 'approval', 'ana')
    assert.deepEqual(await order.result({ signal: AbortSignal.timeout(60_000) }), [charge, 'ana'])
    await client.close()

    const { rules } = JSON.parse(await succeeds(['keep', '--json'], node.env))
    assert.deepEqual(rules, [{ fallback: true, ms: 3 * 86_400_000, bytes: 0 }])
    const logIn = (user: string) => amqplib.connect(node.amqp.replace('//', `//${user}:${PASSWORD}@`))
    await assert.rejects(logIn('visitor'), /ACCESS.REFUSED/)
    await (await logIn('clerk')).close()
  })

for (const isUpgraded of [false, true])
  test(`the first start of ${isUpgraded ? "0.4.0's" : 'a new'} single node stores its user`, async (t) => {
    const { nodes, folder, remove } = await planNodes(1)
    t.after(remove)
    const node = nodes[0]!
    if (isUpgraded)
      execFileSync('tar', ['-xzf', join(VECTORS, 'node-level-17.tar.gz'), '--no-same-owner', '-C', folder])
    const logIn = async (login: string) => (await amqplib.connect(node.amqp.replace('//', `//${login}@`))).close()
    void node.start({ RABBITMQ_DEFAULT_USER: 'clerk', RABBITMQ_DEFAULT_PASS: PASSWORD })
    await node.ready()
    await waitFor(() => hasStoredMark(node.config.dataDir, MARKS.hadUsers), node.log, 60_000)
    await node.end('SIGKILL')
    void node.start()
    await node.ready()
    await assert.rejects(logIn('guest:guest'), /ACCESS.REFUSED/)
    await logIn(`clerk:${PASSWORD}`)
  })
