/** The bytes for each job that docs/operate/sizing.md computes with. */
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect as connectAmqp } from 'amqplib'
import { connect } from '../../../src/client/client.ts'
import { planNodes } from '../../support/cluster/nodes.ts'

const [JOBS, PAYLOAD] = [100, 'x'.repeat(200)]

test('a single job writes no more than the manual says', async (t) => {
  const planned = await planNodes(1)
  t.after(() => planned.remove())
  await planned.start()
  const node = planned.nodes[0]!
  const folder = join(node.env.DATA_DIR!, 'server-1')
  const stored = (): number =>
    readdirSync(folder).reduce(
      (sum, name) => sum + (name.endsWith('.jsonl') ? statSync(join(folder, name)).size : 0),
      0,
    )
  const check = async (most: number, runOne: () => Promise<unknown>): Promise<void> => {
    const before = stored()
    for (let i = 0; i < JOBS; i++) await runOne()
    const bytes = Math.round((stored() - before) / JOBS - PAYLOAD.length)
    t.diagnostic(`${bytes} bytes`)
    assert.ok(bytes > most / 2 && bytes <= most, `${bytes} bytes`)
  }

  const client = connect({ broker: node.broker })
  t.after(() => client.close(0))
  const emails = client.queue('emails')
  await emails.set({})
  emails.work({ name: 'worker-1' }, () => {})
  await check(620, async () => (await emails.add(PAYLOAD)).result())

  const channel = await (await connectAmqp(node.amqp)).on('error', () => {}).createConfirmChannel()
  await channel.assertQueue('tasks')
  let onAck = (_: unknown): void => {}
  await channel.consume('tasks', (message) => onAck(channel.ack(message!)))
  const send = (resolve: typeof onAck): void => {
    onAck = resolve
    channel.sendToQueue('tasks', Buffer.from(PAYLOAD))
  }
  await check(950, () => new Promise(send))
})
