/** docker-compose.yml with a defined user and no ACCESS. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import amqplib from 'amqplib'
import { connect } from '../../src/client/client.ts'
import { createProject } from './project.ts'

const USER = { RABBITMQ_DEFAULT_USER: 'app', RABBITMQ_DEFAULT_PASS: 'secret' }
const { env, compose } = await createProject('passwords', { BOTS: '0', REPLICAS: '1', ...USER })

test("a defined user's queue is closed to the host, and the data to the broker's user", async (t) => {
  await compose('build', 'ref')
  await compose('up', '--detach', '--wait', 'server', 'listener')
  const connection = await amqplib.connect(`amqp://app:secret@127.0.0.1:${env.AMQP_HOST_PORT}`)
  await (await connection.createChannel()).assertQueue('bills')
  await connection.close()
  const client = connect({ broker: `tcp://127.0.0.1:${env.BROKER_HOST_PORT}` })
  t.after(() => client.close())
  await client.call('queue.set', { queue: 'native' })
  await assert.rejects(client.call('history', { channel: 'bills' }), { reason: 'no_right' })
  assert.match(await compose('exec', '-T', 'ref', 'compasso', 'queues'), /bills/)
  await assert.rejects(compose('exec', '-T', '--user', '1000', 'broker', 'ls', '/root/host'), /Permission denied/)
})
