/** A durable queue stays bound to an exchange that is not durable, while its consumer is away (D51). */
import assert from 'node:assert/strict'
import { rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { type ConfirmChannel, connect } from 'amqplib'
import { PROGRAM, planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { buildCommit, lacksCommit } from '../../support/fixtures/old-build.ts'
import { NEWEST_RELEASE } from '../../support/fixtures/releases.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'

async function withChannel<Result>(node: TestNode, work: (channel: ConfirmChannel) => Promise<Result>) {
  const connection = await waitFor(() => connect(node.amqp).catch(() => null), 'a login', 60_000)
  const channel = await connection.createConfirmChannel()
  await channel.assertExchange('events', 'fanout', { durable: false })
  return work(channel).finally(() => connection.close())
}

const bind = (node: TestNode): Promise<unknown> =>
  withChannel(node, async (channel) => {
    await channel.assertQueue('billing')
    await channel.bindQueue('billing', 'events', '')
  })

/** @returns the depth of the queue afterwards */
const publish = (node: TestNode): Promise<number> =>
  withChannel(node, async (channel) => {
    channel.publish('events', '', Buffer.from('paid'))
    await channel.waitForConfirms()
    return (await channel.checkQueue('billing')).messageCount
  })

async function restart(node: TestNode, signal?: NodeJS.Signals): Promise<void> {
  await node.end(signal)
  void node.start()
  await node.ready()
}

test('a single node keeps the binding after a stop and after a kill', async (t) => {
  const { nodes, start, remove } = await planNodes(1)
  const node = nodes[0]!
  t.after(remove)
  await start()
  await bind(node)
  await restart(node, 'SIGKILL')
  assert.equal(await publish(node), 1)
  await restart(node, 'SIGTERM')
  assert.equal(await publish(node), 2)
})

const { commit } = NEWEST_RELEASE

test('three nodes keep it in rolling restarts, also to the last release and back', {
  skip: lacksCommit(commit),
}, async (t) => {
  const folder = temporaryFolder(t)
  const link = join(folder, 'compasso.js')
  await buildCommit(commit, folder)
  const { nodes, start, remove } = await planNodes(3, { ACCESS: 'open' }, [], link)
  t.after(remove)
  const old = join(folder, 'dist/src/cli/main.js')
  symlinkSync(old, link)
  await start()
  // Its level must stay in force, or that release could not come back.
  for (const { env } of nodes) env.HOLD_RULES = '1'
  const restartAll = async (program: string, then: (node: TestNode) => Promise<unknown>): Promise<void> => {
    rmSync(link)
    symlinkSync(program, link)
    for (const node of nodes) await restart(node).then(() => then(node))
  }
  await restartAll(PROGRAM, async () => {})
  await bind(nodes[0]!)
  let published = 0
  for (const program of [old, PROGRAM])
    await restartAll(program, async (node) => assert.equal(await publish(node), ++published))
})
