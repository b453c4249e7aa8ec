/** With ACCESS=open, no change of a user closes the cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { startCluster } from '../../support/cluster/cluster.ts'
import { startActiveListener } from '../../support/cluster/listener.ts'
import { open } from './connecting.ts'

test('once guest has a password, AMQP refuses the password guest', async (t) => {
  const cluster = await startCluster({ servers: 1, env: { ACCESS: 'open' } })
  t.after(() => cluster.stop())
  const listener = await startActiveListener(cluster)
  t.after(() => listener.stop())
  const client = connect({ broker: `tcp://127.0.0.1:${cluster.config.brokerPort}` })
  t.after(() => client.close(0))
  const logIn = (password: string) => open(t, `amqp://guest:${password}@127.0.0.1:${listener.port}`)
  await logIn('guest')
  await client.call('login', { user: 'guest', password: 'correct-horse' })
  await assert.rejects(logIn('guest'), /403/)
  await logIn('correct-horse')
})
