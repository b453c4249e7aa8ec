/** Who gets into nodes that stand in for RabbitMQ's cluster. docker/rabbitmq-cluster has real containers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from 'amqplib'
import { MEMBERSHIP } from '../../../src/rabbitmq/settings/membership.ts'
import { planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'

const LIMIT_MS = 90_000
const USERS = { ACCESS: 'passwords', RABBITMQ_DEFAULT_USER: 'app', RABBITMQ_DEFAULT_PASS: 'secret' }

test('a node with users joins no cluster that admits guest, until that has the users too', async (t) => {
  const { nodes, remove } = await planNodes(2, { [MEMBERSHIP]: '{"isMember":true}' })
  t.after(remove)
  const [first, later] = nodes as [TestNode, TestNode]
  const alone = { [MEMBERSHIP]: '{"isMember":true,"beginsAlone":true}' }
  void first.start({ ...alone, ACCESS: 'open' })
  await first.ready()
  void later.start(USERS)
  await waitFor(() => /this node waits: .* admits anybody|node ready|is ready/.test(later.log()), later.log, LIMIT_MS)
  await assert.rejects(connect(later.amqp), /ECONNREFUSED/)
  await first.end()
  void first.start({ ...alone, ...USERS })
  for (const node of nodes) await node.ready()
  for (const { amqp } of nodes) {
    await assert.rejects(connect(amqp), /403/)
    await (await connect(amqp.replace('//', '//app:secret@'))).close()
  }
})
