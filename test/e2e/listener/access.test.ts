/** Users, keys and TLS, in a cluster with ACCESS=keys. Clients connect through a standby. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { get, request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, type TestContext, test } from 'node:test'
import type { ConfirmChannel } from 'amqplib'
import { type Client, connect } from '../../../src/client/client.ts'
import type { Rights } from '../../../src/protocol/rights.ts'
import { compasso } from '../../support/clients/command.ts'
import {
  type Ability,
  type Ask,
  checkManagementRights,
  EVERYTHING,
  MANAGER,
} from '../../support/clients/management-rights.ts'
import { type Certificates, makeCertificates } from '../../support/cluster/certificates.ts'
import { type Cluster, linesOf, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { makeKey, makeToken } from '../../support/cluster/limited.ts'
import { startListener, type TestListener } from '../../support/cluster/listener.ts'
import { freePorts } from '../../support/cluster/ports.ts'
import { rpc } from '../amqp/clients.ts'
import { open, textsOf } from './connecting.ts'

const PASSWORD = 'correct horse'
const BODY = Buffer.from('x')
const KEYS: Record<string, Partial<Rights> | null> = {
  admin: null,
  web: { send: ['orders', 'shop'] },
  worker: { work: ['orders'] },
  team: { send: ['team.*'], work: ['team.*'], read: ['team.*', 'shop'], manage: ['team.*', 'tidy'] },
  leaving: null,
  binder: null,
  walker: { send: ['walk'], work: ['walk'], read: ['walk'], manage: ['walk'] },
  watcher: { read: ['walk'] },
}

const folder = mkdtempSync(join(tmpdir(), 'compasso-listener-'))
const tokens: Record<string, string> = {}
const [managementPort] = await freePorts(1)
let certificates: Certificates
let cluster: Cluster
let client: Client
let active: TestListener
let standby: TestListener

const logIn = (t: TestContext, user: string, password = tokens[user]!) =>
  open(t, `amqps://${user}:${encodeURIComponent(password)}@127.0.0.1:${standby.port}`, {
    ca: readFileSync(certificates.ca.cert),
  })

const removeKey = (name: string) =>
  compasso(['keys', 'remove', name], {
    ACCESS: 'keys',
    KEYS_DIR: cluster.config.keysDir,
    PORT_OFFSET: String(cluster.portOffset),
  })

before(async () => {
  certificates = makeCertificates(folder)
  cluster = await startCluster({ servers: 1, env: { ACCESS: 'keys' } })
  await cluster.ready
  for (const [name, rights] of Object.entries(KEYS)) tokens[name] = makeToken(cluster.config, name, rights)
  client = connect({ key: makeKey(cluster.config, 'test', null) })
  const env = { LISTENER_CERT_FILE: certificates.server.cert, LISTENER_KEY_FILE: certificates.server.key }
  active = await startListener(cluster, env)
  await active.becomes('active')
  standby = await startListener(cluster, { ...env, AMQP_MANAGEMENT_PORT: String(managementPort) })
  await standby.becomes('standby')
})
after(async () => {
  await Promise.all([active.stop(), standby.stop(), client.close(0)])
  await cluster.stop()
  rmSync(folder, { recursive: true })
})

test('only a user with a password, or a key with its own token, can log in', async (t) => {
  await client.call('login', { user: 'rita', password: PASSWORD })
  await client.call('login', { user: 'open' })
  const logins = () => linesOf(cluster.publicFiles(), 'server-1', 'logins.jsonl').length
  const before = logins()
  const wrong = [
    ['guest', 'guest'],
    ['rita', 'not her password'],
    ['rita', ''],
    ['open', ''],
    ['open', PASSWORD],
    ['nobody', PASSWORD],
    ['admin', tokens.web!],
    ['admin', 'compasso_key_00'],
  ]
  for (const [user, password] of wrong) await assert.rejects(logIn(t, user!, password), /403/, `${user} ${password}`)
  await Promise.all([logIn(t, 'rita', PASSWORD), logIn(t, 'rita', PASSWORD)])
  const { channel, collect } = await logIn(t, 'rita', PASSWORD)
  await waitFor(() => logins() > before, 'the login in the files')
  assert.equal(logins(), before + 1, 'the listener remembers a right password')
  assert.ok(!(await client.call('users', {})).users.includes('nobody'))
  const { queue: replyTo } = await channel.assertQueue('', { exclusive: true })
  channel.sendToQueue('compasso.rpc', Buffer.from(rpc('login', { user: 'friend', password: PASSWORD }, 1)), { replyTo })
  assert.match(textsOf(await (await collect(replyTo))(1))[0]!, /unauthorised/)
  assert.ok(![active.log(), standby.log()].some((log) => log.includes(PASSWORD) || log.includes('compasso_key_')))
})

test('a changed password opens no further connection', async (t) => {
  await client.call('login', { user: 'bia', password: PASSWORD })
  await logIn(t, 'bia', PASSWORD)
  await client.call('login', { user: 'bia', password: PASSWORD, new_password: `new ${PASSWORD}` })
  await assert.rejects(logIn(t, 'bia', PASSWORD), /403/)
  await logIn(t, 'bia', `new ${PASSWORD}`)
})

test('a client without TLS is refused, and the log says why', async (t) => {
  await assert.rejects(open(t, active.url))
  await waitFor(() => active.log().includes('it must use amqps://'), 'the reason in the log')
})

test('a listener does not start with keys beyond loopback but without TLS, or with a wrong certificate', async () => {
  const cases: [Record<string, string>, RegExp][] = [
    [{ BIND_HOST: '0.0.0.0' }, /set LISTENER_CERT_FILE, or passwords would travel in the clear/],
    [{ LISTENER_CERT_FILE: certificates.server.cert }, /has no private key; set LISTENER_KEY_FILE/],
    [{ AMQP_CERT_FILE: certificates.server.cert }, /for AMQP_PORT, set LISTENER_CERT_FILE/],
    [{ LISTENER_KEY_FILE: certificates.server.key }, /LISTENER_CERT_FILE must be set/],
  ]
  for (const [env, reason] of cases) {
    const { child, log } = await startListener(cluster, env)
    assert.deepEqual(await once(child, 'close'), [1, null])
    assert.match(log(), reason)
  }
})

test('limited keys send, work and reply with the rights that they need', async (t) => {
  const [admin, web, worker] = [await logIn(t, 'admin'), await logIn(t, 'web'), await logIn(t, 'worker')]
  for (const { channel } of [admin, web]) {
    await channel.assertExchange('shop', 'fanout')
    await channel.assertQueue('orders')
    await channel.bindQueue('orders', 'shop', '')
  }
  const { queue: replyTo } = await web.channel.assertQueue('', { exclusive: true })
  web.channel.publish('shop', '', Buffer.from('order'), { replyTo })
  await worker.channel.assertQueue('orders')
  const [order] = await (await worker.collect('orders'))(1)
  await worker.send(order!.properties.replyTo, 'done')
  assert.deepEqual(textsOf(await (await web.collect(replyTo))(1)), ['done'])

  const { channel } = await logIn(t, 'team')
  await channel.assertQueue('team.copy', { deadLetterExchange: '', deadLetterRoutingKey: 'team.dead' })
  await channel.bindQueue('team.copy', 'shop', '')
  await channel.deleteQueue('team.copy')
})

test('the management API shows a limited key only its queues, with TLS and through a standby', async (t) => {
  const ask = async (user: string, path: string): Promise<string> => {
    const options = { ca: readFileSync(certificates.ca.cert), auth: `${user}:${tokens[user] ?? user}` }
    return text((await once(get(`https://127.0.0.1:${managementPort}/api/${path}`, options), 'response'))[0])
  }
  const { channel } = await logIn(t, 'admin')
  for (const name of ['orders', 'salaries']) await channel.assertQueue(name)
  assert.match(await ask('admin', 'queues'), /orders.*salaries/)
  assert.equal(await ask('worker', 'queues?columns=name'), '[{"name":"orders"}]')
  assert.match(await ask('worker', 'queues/%2F/salaries'), /Not Found/)
  assert.match(await ask('worker', 'overview'), /"queues":1,/)
  assert.match(await ask('guest', 'queues'), /Login failed/)
})

const askAs =
  (user: string, password = tokens[user]!): Ask =>
  async (method, path, body) => {
    const json = JSON.stringify(body) ?? ''
    // Node sends the body of a DELETE without its length.
    const headers = { 'content-length': Buffer.byteLength(json) }
    const options = { method, headers, ca: readFileSync(certificates.ca.cert), auth: `${user}:${password}` }
    const sent = request(`https://127.0.0.1:${managementPort}/api/${path}`, options).end(json)
    const [response] = await once(sent, 'response')
    await text(response)
    return response.statusCode
  }

test('the management API gives keys and users of the cluster no more than AMQP does', async () => {
  await client.call('login', { user: 'rita', password: PASSWORD })
  const kinds: [string, Ask, Ability[]][] = [
    ['a key with all rights', askAs('admin'), MANAGER],
    ['a key for these names', askAs('walker'), MANAGER],
    ['a key that reads them', askAs('watcher'), ['looking', 'opening']],
    ['a user', askAs('rita', PASSWORD), EVERYTHING.filter((one) => one !== 'users')],
    ['guest', askAs('guest', 'guest'), []],
  ]
  for (const [kind, ask, abilities] of kinds) await checkManagementRights(kind, ask, abilities, askAs('admin'))
})

test('a binding that a key has added by HTTP ends with the key', async () => {
  const [ask, admin] = [askAs('binder'), askAs('admin')]
  assert.equal(await ask('PUT', 'queues/%2F/bound', { durable: true }), 201)
  assert.equal(await ask('PUT', 'exchanges/%2F/bound', { durable: true }), 201)
  assert.equal(await ask('POST', 'bindings/%2F/e/bound/q/bound'), 201)
  const removed = await removeKey('binder')
  assert.match(removed.errors, /stopped until a key .*: the bindings of queue "bound" to exchange "bound"/)
  await waitFor(async () => (await ask('GET', 'whoami')) === 401, 'the end of the key')
  const message = { routing_key: '', properties: {}, payload: 'a', payload_encoding: 'string' }
  assert.equal(await admin('POST', 'exchanges/%2F/bound/publish', message), 200)
  assert.equal(await admin('DELETE', 'queues/%2F/bound?if-empty=true'), 204)
})

test('a limited key is refused everything else, with the name of the missing right', async (t) => {
  for (const queue of ['team.view', 'team.other view']) await client.call('queue.set', { queue, channel: 'secret' })
  const [admin, team] = [await logIn(t, 'admin'), await logIn(t, 'team')]
  await admin.channel.assertExchange('private', 'fanout')
  await admin.channel.assertQueue('team.view')
  await team.channel.assertQueue('team.q')
  await team.channel.assertExchange('team.x', 'fanout')
  const { queue: inbox } = await team.channel.assertQueue('', { exclusive: true })
  const publish =
    (exchange: string, key: string, options = {}) =>
    (channel: ConfirmChannel) => {
      channel.publish(exchange, key, BODY, options)
      return once(channel, 'close')
    }
  const attempts: [string, (channel: ConfirmChannel) => Promise<unknown>][] = [
    ['--send for "orders"', publish('', 'orders')],
    ['--send for "orders"', publish('', 'team.q', { BCC: ['orders'] })],
    ['--send for "orders"', publish('', 'compasso.rpc', { replyTo: 'orders' })],
    ['--send for "secret"', publish('', 'team.view')],
    ['--send for "shop"', publish('shop', '')],
    ['--work for "orders"', (channel) => channel.consume('orders', () => {})],
    ['--work for "orders"', (channel) => channel.get('orders')],
    ['--read for "orders"', (channel) => channel.checkQueue('orders')],
    ['--read for "orders"', (channel) => channel.assertQueue('orders')],
    ['--manage for "orders"', (channel) => channel.purgeQueue('orders')],
    ['--manage for "orders"', (channel) => channel.deleteQueue('orders')],
    ['--manage for "orders"', (channel) => channel.unbindQueue('orders', 'shop', '')],
    ['--manage for "new"', (channel) => channel.assertQueue('new', { exclusive: true })],
    ['--manage for "amq.gen-', (channel) => channel.assertQueue('')],
    ['--manage for "new"', (channel) => channel.assertExchange('new', 'topic')],
    ['--manage for "shop"', (channel) => channel.deleteExchange('shop')],
    ['--manage for "shop"', (channel) => channel.unbindExchange('shop', 'team.x', '')],
    ['--read for "private"', (channel) => channel.checkExchange('private')],
    ['--read for "private"', (channel) => channel.bindQueue(inbox, 'private', '')],
    ['--read for "*"', (channel) => channel.bindQueue(inbox, 'compasso.events', '#')],
    ['--send for "orders"', (channel) => channel.bindQueue('orders', 'team.x', '')],
    ['--send for "shop"', (channel) => channel.bindExchange('shop', 'team.x', '')],
    ['--send for "shop"', (channel) => channel.assertExchange('team.y', 'direct', { alternateExchange: 'shop' })],
    ['--send for "shop"', (channel) => channel.assertQueue('', { exclusive: true, deadLetterExchange: 'shop' })],
    ['--work for "tidy"', (channel) => channel.assertQueue('tidy', { deadLetterExchange: 'team.x' })],
    ['--manage for "secret"', (channel) => channel.assertQueue('team.other view')],
    [
      '--send for "secret"',
      (channel) => channel.assertQueue('team.d', { deadLetterExchange: '', deadLetterRoutingKey: 'team.view' }),
    ],
    ['--send for "*"', (channel) => channel.assertQueue('team.d', { deadLetterExchange: '' })],
  ]
  for (const [right, attempt] of attempts) {
    const outcome = await attempt(await team.newChannel()).catch(String)
    assert.ok(`${outcome}`.includes(`ACCESS_REFUSED - key team lacks the right ${right}`), `${attempt}: ${outcome}`)
  }
  assert.match(active.log(), /"audit":"right_refused","key":"team"/)

  const replies = await team.collect(inbox)
  const enqueue = Buffer.from(rpc('enqueue', { channel: 'orders', payload: 1 }, 1))
  team.channel.sendToQueue('compasso.rpc', enqueue, { replyTo: inbox })
  assert.match(textsOf(await replies(1))[0]!, /key team lacks the right --send/)
})

test('the connections of a key end when it is removed, and the command says what else does', async (t) => {
  const [{ closed, channel }, admin, rita] = [
    await logIn(t, 'leaving'),
    await logIn(t, 'admin'),
    await logIn(t, 'rita', PASSWORD),
  ]
  await channel.assertExchange('news', 'fanout', { alternateExchange: 'shop' })
  const queues = ['own', 'shared', 'public']
  for (const queue of queues) {
    await channel.assertQueue(queue, queue === 'own' ? { deadLetterExchange: 'shop' } : {})
    await channel.bindQueue(queue, 'news', '')
  }
  await admin.channel.bindQueue('shared', 'news', '')
  await rita.channel.bindQueue('public', 'news', '')
  const removed = await removeKey('leaving')
  assert.equal(removed.code, 0, removed.errors)
  assert.match(await closed, /the key was changed or removed/)
  await assert.rejects(logIn(t, 'leaving'), /403/)
  admin.channel.publish('news', '', BODY)
  await admin.channel.waitForConfirms()
  const counts = queues.map(async (queue) => (await admin.channel.checkQueue(queue)).messageCount)
  assert.deepEqual(await Promise.all(counts), [0, 1, 1])
  assert.deepEqual(removed.errors.replaceAll('compasso: ', '').trimEnd().split('\n'), [
    'kept for another key that has declared the same: the bindings of queue "shared" to exchange "news"',
    'kept, because no key is recorded for them: 1 of the AMQP routes',
    'stopped until a key with the rights declares the same: the alternate exchange of "news"',
    'stopped until a key with the rights declares the same: the bindings of queue "own" to exchange "news"',
    'stopped until a key with the rights declares the same: the dead letters of queue "own"',
  ])
})
