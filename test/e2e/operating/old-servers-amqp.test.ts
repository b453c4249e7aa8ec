/** During an upgrade, a new listener may be active while older servers answer. They refuse fields that they lack. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import amqplib, { type GetMessage } from 'amqplib'
import { connectPatiently } from '../../support/clients/patient-client.ts'
import { buildCommit, lacksCommit } from '../../support/fixtures/old-build.ts'
import { NEWEST_RELEASE } from '../../support/fixtures/releases.ts'
import { startHostile } from '../../support/hostile/hostile.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'

const { name, commit } = NEWEST_RELEASE
const skip = isMissing('proc') || lacksCommit(commit)

test(`the servers of ${name} store each outcome that this listener sends`, { skip }, async (t) => {
  const old = await buildCommit(commit, temporaryFolder(t))
  const prefixes = { 'server-1': old, 'server-2': old, 'server-3': old }
  const hostile = await startHostile({ prefixes, env: { AMQP_PORT: '5672' } })
  const { cluster } = hostile
  const client = connectPatiently(cluster)
  t.after(async () => {
    await client.close(0)
    await hostile.stop()
  })
  const connection = await amqplib.connect(`amqp://127.0.0.1:${cluster.config.amqpPort}`)
  try {
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue('letters')
    await channel.assertQueue('orders', { deadLetterExchange: '', deadLetterRoutingKey: 'letters' })
    channel.sendToQueue('orders', Buffer.from('one'), { persistent: true })
    await channel.waitForConfirms()
    const next = async (queue: string): Promise<GetMessage> => {
      await waitFor(async () => (await channel.checkQueue(queue)).messageCount > 0, `a message in ${queue}`)
      return (await channel.get(queue)) as GetMessage
    }

    channel.nack(await next('orders'), false, true)
    const again = await next('orders')
    assert.equal(again.fields.redelivered, true)
    channel.reject(again, false)
    const letter = await next('letters')
    assert.equal(letter.content.toString(), 'one')
    channel.ack(letter)
    const countDone = async (): Promise<number> => {
      const { queues } = await client.call('queues', {})
      return (queues as { done: number }[]).reduce((sum, { done }) => sum + done, 0)
    }
    await waitFor(async () => (await countDone()) === 2, 'both jobs to be done')
    assert.doesNotMatch(cluster.log(), /unknown field/)
  } finally {
    await connection.close()
  }
})
