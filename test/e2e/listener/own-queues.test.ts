/** What Compasso answers itself: the old queues, `compasso.rpc` and `compasso.events`, without any RabbitMQ. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../../src/client/client.ts'
import { endProcess, startProcess } from '../../support/child.ts'
import { compasso } from '../../support/clients/command.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { historyOf, idsIn, openSender, pikaIsMissing, playOf, readOldAnswers, startPika } from '../amqp/clients.ts'
import { open, textsOf } from './connecting.ts'

const GATEWAY = join(import.meta.dirname, '..', '..', '..', 'src', 'amqp', 'main.js')

let cluster: Cluster
let client: Client
let url: string

const allFiles = () => Object.values(Object.values(cluster.publicFiles())[0]!).join('')

before(async () => {
  cluster = await startCluster({ servers: 1, env: { AMQP_PORT: '5672' } })
  await cluster.ready
  client = connect({ broker: cluster.config.brokerUrls })
  url = `amqp://guest:guest@127.0.0.1:${cluster.config.amqpPort}`
})
after(async () => {
  await client.close(0)
  await cluster.stop()
})

test('the old clients get the bytes of the old services', { skip: pikaIsMissing() }, async (t) => {
  const ask = startPika(t, url)
  for (const { queue, body, contentType, answer } of readOldAnswers())
    assert.equal(await ask(queue, body, contentType), answer, body)
})

test("a user's own service takes over while its queue exists", async (t) => {
  const [{ ask }, service] = [await openSender(t, url), await open(t, url)]
  const sum = () => ask('service_soma', '{"a": 10, "b": 5}')
  assert.equal(await sum(), '15')
  await service.channel.assertQueue('service_soma', { durable: false })
  await service.channel.consume('service_soma', (message) => {
    const { replyTo, correlationId } = message?.properties ?? {}
    if (message !== null) service.channel.sendToQueue(replyTo, Buffer.from('fifteen'), { correlationId })
  })
  assert.equal(await sum(), 'fifteen')
  await service.channel.deleteQueue('service_soma')
  assert.equal(await sum(), '15')
})

test('a request is confirmed when it is done, and those of one user keep their order', async (t) => {
  const { channel, send, ask } = await openSender(t, url)
  const ids = Array.from({ length: 50 }, (_, index) => index + 1)
  for (const id of ids) send('usuarios_async_queue', playOf('bia', id))
  await channel.waitForConfirms()
  assert.equal((await client.call('plays', { user: 'bia', limit: 100 })).items.length, 50)
  assert.deepEqual(idsIn(await ask('gateway_queue', historyOf('bia'))), ids)
})

test('compasso.rpc stores no request or reply, and no client can read from it', async (t) => {
  const [{ call }, { channel, newChannel }] = [await openSender(t, url), await open(t, url)]
  await channel.assertQueue('compasso.rpc')
  assert.equal(typeof (await call('login', { user: 'rita', password: 'correct horse' })).token, 'string')
  await waitFor(() => allFiles().includes('rita'), 'the login in the files')
  assert.doesNotMatch(allFiles(), /correct horse|compasso\.rpc/)
  await assert.rejects(channel.get('compasso.rpc'), /403.*Compasso's own/)
  await assert.rejects((await newChannel()).deleteExchange('compasso.events'), /403/)
  const careless = await newChannel()
  const { queue: replyTo } = await careless.assertQueue('')
  careless.sendToQueue('compasso.rpc', Buffer.from('{}'), { replyTo })
  assert.match(`${await once(careless, 'error')}`, /406.*does not reply to a replicated queue/)
})

test('compasso.events has every publication after the binding, also those during a restart', async (t) => {
  const say = (message: string) => client.call('publish', { user: 'ana', channel: 'news', message })
  const said = (texts: string[]) => [...new Set(texts.map((text) => JSON.parse(text).message))]
  await client.call('channel', { channel: 'news' })
  await say('too early')
  const early = await open(t, url)
  await early.channel.assertQueue('all events')
  await early.channel.bindQueue('all events', 'compasso.events', '#')
  await say('first')
  const starts = cluster.starts('listener')
  cluster.kill('listener', 'SIGSTOP')
  await say('meanwhile')
  cluster.kill('listener')
  await cluster.back('listener', starts)
  await say('last')
  const { channel, collect } = await open(t, url)
  const events = await collect('all events')
  await waitFor(async () => said(textsOf(await events(3))).includes('last'), 'the last event')
  // The queue's own messages are publications too.
  await sleep(600)
  assert.deepEqual(said(textsOf(await events(3))), ['first', 'meanwhile', 'last'])
  await channel.deleteQueue('all events')
  await waitFor(async () => !JSON.stringify(await client.call('routes', {})).includes('compasso.events'), 'no position')
})

test('the gateway refuses to use the listener as its RabbitMQ', async (t) => {
  const { keysDir, brokerUrls } = cluster.config
  const env = { AMQP_URL: url, KEYS_DIR: keysDir, BROKER_URL: brokerUrls[0], HEALTH_PORT: '0', HOME: keysDir }
  const gateway = startProcess([process.execPath, GATEWAY], { ...env, PATH: process.env.PATH })
  t.after(() => endProcess(gateway))
  let log = ''
  gateway.stdout!.on('data', (text) => {
    log += text
  })
  await waitFor(() => log.includes("it is Compasso's own listener, which needs no gateway"), 'the refusal')
  assert.doesNotMatch(allFiles(), /compasso\.events\.position/)
})

test('each of several refusals in a row is in the log', async (t) => {
  const { newChannel } = await open(t, url)
  const names = ['x-max-age', 'x-stream-initial-offset', 'x-max-length-bytes']
  for (const name of names) await assert.rejects((await newChannel()).assertQueue('q', { arguments: { [name]: 1 } }))
  await waitFor(() => names.every((name) => cluster.log().includes(name)), 'all refusals in the log')
})

test('the listener does not write the name of an erased channel again', async (t) => {
  const { channel } = await open(t, url)
  await channel.assertQueue('to be forgotten')
  let isCancelled = false
  await channel.consume('to be forgotten', (message) => {
    isCancelled = message === null
  })
  const env = { PORT_OFFSET: String(cluster.portOffset), KEYS_DIR: cluster.config.keysDir }
  const erased = await compasso(['erase', '--channel', 'to be forgotten', '--yes'], env)
  assert.equal(erased.code, 0, erased.errors)
  await waitFor(() => isCancelled, 'the end of the consumer')
  // Routes are written one after the other.
  await channel.assertExchange('afterwards', 'fanout')
  await waitFor(() => !allFiles().includes('to be forgotten'), 'the name to leave the files')
})

test('a password for guest ends the login guest:guest', async (t) => {
  await client.call('login', { user: 'guest', password: 'no longer open' })
  const starts = cluster.starts('listener')
  // The listener would remember the login for a minute.
  cluster.kill('listener')
  await cluster.back('listener', starts)
  await assert.rejects(open(t, url), /403/)
  await open(t, url.replace(':guest', ':no%20longer%20open'))
})
