/** docker-compose.yml with a defined user and no ACCESS. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import amqplib from 'amqplib'
import { connect } from '../../src/client/client.ts'
import { createProject } from './project.ts'

const USER = { RABBITMQ_DEFAULT_USER: 'app', RABBITMQ_DEFAULT_PASS: 'secret' }
const { env, compose, fetchFrom } = await createProject('passwords', { BOTS: '1', REPLICAS: '1', ...USER })

test("with a defined user, the host needs a login, and the data is closed to the broker's user", async (t) => {
  await compose('build', 'ref')
  await compose('up', '--detach', '--wait', 'server', 'listener', 'client_auto')
  const connection = await amqplib.connect(`amqp://app:secret@127.0.0.1:${env.AMQP_HOST_PORT}`)
  await (await connection.createChannel()).assertQueue('bills')
  await connection.close()
  const broker = `tcp://127.0.0.1:${env.BROKER_HOST_PORT}`
  const [guest, app] = [connect({ broker }), connect({ broker, user: 'app', password: 'secret' })]
  t.after(() => Promise.all([guest.close(), app.close()]))
  await assert.rejects(guest.call('queue.set', { queue: 'native' }), { reason: 'no_right' })
  await app.call('history', { channel: 'bills' })
  assert.match(await compose('exec', '-T', 'ref', 'compasso', 'queues'), /bills/)
  await assert.rejects(compose('exec', '-T', '--user', '1000', 'broker', 'ls', '/root/host'), /Permission denied/)
})

test('the console takes the same login from the host and from another container, until the logout', async () => {
  await compose('up', '--detach', '--wait', 'console')
  const fromHost = async (url: string, options?: RequestInit) => {
    const response = await fetch(url, options)
    return { status: response.status, text: await response.text() }
  }
  const fromBot = (url: string, options?: RequestInit) => fetchFrom('client_auto', url, options)
  for (const [ask, origin] of [
    [fromHost, `http://127.0.0.1:${env.HTTP_HOST_PORT}`],
    [fromBot, 'http://console:8080'],
  ] as const) {
    const post = (path: string, body: object) =>
      ask(origin + path, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      })
    assert.equal((await ask(`${origin}/queues`)).status, 401, origin)
    assert.equal((await post('/lab/faults', { kind: 'kill', servers: [1] })).status, 401, origin)
    assert.equal((await post('/session', { user: 'app', password: 'another' })).status, 401, origin)
    const { token } = JSON.parse((await post('/session', { user: 'app', password: 'secret' })).text)
    const headers = { authorization: `Bearer ${token}` }
    assert.match((await ask(`${origin}/queues`, { headers })).text, /bills/, origin)
    assert.equal((await ask(`${origin}/session`, { method: 'DELETE', headers })).status, 200, origin)
    assert.equal((await ask(`${origin}/queues`, { headers })).status, 401, origin)
  }
})
