/** The bearer tokens of `keys add --http`. rights-table.test.ts sends all services through /rpc. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type Client, connect, type Data } from '../../../src/client/client.ts'
import { readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { EXCHANGE_KEYS } from '../../../src/platform/keys/exchange.ts'
import { readKeyFile } from '../../../src/platform/keys/key-file.ts'
import { weaken } from '../../../src/platform/keys/tokens.ts'
import { ask } from '../../../src/platform/net/ask.ts'
import { compasso } from '../../support/clients/command.ts'
import { type EventReader, readEvents } from '../../support/clients/events.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { callOverHttp, makeKey, makeToken } from '../../support/cluster/limited.ts'

let cluster: Cluster
let operator: Client
let gateway: string

const asOperator = (...words: string[]) =>
  compasso(words, { ACCESS: 'keys', DATA_DIR: cluster.dataDir, PORT_OFFSET: String(cluster.portOffset) })
const bearer = (token: string) => ({ authorization: `Bearer ${token}` })
const get = (path: string, token: string) =>
  waitFor(async () => {
    // A change of the key also ends a stream that is just beginning.
    const response = await fetch(gateway + path, { headers: bearer(token) }).catch(() => null)
    if (response === null) return false
    if (response.ok) await response.body?.cancel()
    return (
      response.status !== 503 && { status: response.status, ...(!response.ok && ((await response.json()) as Data)) }
    )
  }, `an answer to ${path}`) as Promise<Data>
const publish = (channel: string, payload: unknown) => operator.call('publish', { user: 'ana', channel, payload })

before(async () => {
  cluster = await startCluster({ servers: 1, env: { ACCESS: 'keys' } })
  await cluster.ready
  gateway = `http://127.0.0.1:${cluster.config.httpPort}`
  operator = connect({ key: makeKey(cluster.config, 'operator', null) })
  for (const queue of ['orders', 'payroll', 'café']) await operator.call('queue.set', { queue }, { deadlineMs: 60_000 })
})
after(async () => {
  await operator?.close(0)
  await cluster?.stop()
})

test('keys add --http prints a token that works until its key is removed, and that nothing stores', async () => {
  const { out, errors } = await asOperator('keys', 'add', 'hook', '--http', '--send', 'orders')
  assert.match(out, /^compasso_key_[0-9a-f]{64}\n$/)
  assert.equal(errors, 'compasso: the key of hook has only --send orders\n')
  const token = out.trim()
  const enqueue = (channel: string) => callOverHttp(gateway, token, 'enqueue', { channel, payload: 1 })
  assert.equal((await enqueue('orders')).status, 'OK')
  assert.equal((await enqueue('payroll')).description, 'key hook lacks the right --send for "payroll"')
  assert.match((await asOperator('keys', 'list')).out, /hook +\w{8} +an HTTP client, only --send orders\n/)
  const folder = join(cluster.config.keysDir, 'limited')
  const stored = readdirSync(folder).map((file) => readFileSync(join(folder, file), 'utf8'))
  assert.ok(![...stored, cluster.log()].some((text) => text.includes(token.slice(-64))))

  assert.equal((await asOperator('keys', 'remove', 'hook')).code, 0)
  await waitFor(async () => (await get('/events?channel=orders', token)).status === 401, 'the refusal')
  assert.deepEqual(await enqueue('orders'), { status: 401, error: 'the key of this token is unknown or was removed' })
  assert.match(
    (await asOperator('keys', 'add', 'x', '--http', '--worker', 'y')).errors,
    /'--http' cannot be used with option '--worker/,
  )
})

test('a token opens no other route, even with all rights, and a guessed one opens none', async () => {
  const token = makeToken(cluster.config, 'mighty', null)
  for (const path of [
    '/live',
    '/line',
    '/past',
    '/storage',
    '/queues',
    '/queues/of',
    '/metrics',
    '/summary',
    '/audit',
    '/logs',
    '/amqp',
  ])
    assert.match(
      String((await get(path, token)).error),
      /^the token of key mighty opens only \/rpc and \/events$/,
      path,
    )
  await waitFor(() => cluster.log().includes('refused /live: the token of key mighty'), 'the record')
  assert.equal((await get('/events?channel=payroll', token)).status, 200)
  const { secretKey } = readKeyFile(makeKey(cluster.config, 'filed', null)).credentials
  for (const wrong of [`${token}0`, `compasso_key_${secretKey.toString('hex')}`])
    assert.equal((await get('/events?channel=payroll', wrong)).status, 401)
})

test('a stream needs --read, in every spelling, and no right opens direct messages', async () => {
  const token = makeToken(cluster.config, 'reader', { read: ['café', 'cafe*', 'missing'], send: ['*'] })
  const statusOf = async (query: string) => (await get(`/events?${encodeURI(query)}`, token)).status
  assert.deepEqual(await get('/events?channel=payroll', token), {
    status: 403,
    error: 'key reader lacks the right --read for "payroll"',
    reason: 'no_right',
  })
  const expected = {
    'channel=cafe\u0301': 200,
    'channel=missing': 404,
    'user=ana': 403,
    'channel=café&channel=payroll': 400,
  }
  for (const [query, status] of Object.entries(expected)) assert.equal(await statusOf(query), status, query)
  const sly = makeToken(cluster.config, 'sly', { read: ['pay\u200b*'] })
  assert.equal((await get(`/events?channel=${encodeURI('pay\u200broll')}`, sly)).status, 403)
})

test('a stream goes on without a gap when its key keeps the right, and ends when that loses it', async (t) => {
  const token = makeToken(cluster.config, 'screen', { read: ['café'] })
  const reader = readEvents(`${gateway}/events?channel=caf%C3%A9&from=0`, bearer(token))
  t.after(() => reader.close())
  await publish('café', 1)
  await waitFor(() => reader.received.length === 1, 'the first event')
  const before = reader.connections()
  await asOperator('keys', 'set', 'screen', '--read', 'caf*')
  await waitFor(() => reader.connections() > before, 'the next connection')
  await publish('café', 2)
  await waitFor(() => reader.received.length === 2, 'the second event')
  await asOperator('keys', 'set', 'screen', '--read', 'orders')
  await waitFor(() => reader.refusals.includes('403'), 'the refusal')
  await publish('café', 3)
  assert.deepEqual(
    reader.received.map(({ data }) => data.payload),
    [1, 2],
  )
})

test("only the cluster's processes can read or change the list of keys", async () => {
  const request = { run: null, after: 0, entries: [{ key: '11'.repeat(32), name: 'intruder', worker: null }] }
  const to = { url: cluster.config.brokerUrls[0]!, port: 'clients', identity: EXCHANGE_KEYS, limitMs: 30_000 } as const
  const { credentials } = readKeyFile(makeKey(cluster.config, 'full', null))
  await assert.rejects(ask({ ...to, credentials }, EXCHANGE_KEYS, request), { code: 'unknown_service' })
  // A user's calls come with the key of the cluster's own clients.
  const { token } = await operator.call('login', { user: 'rita', password: 'hush-hush one', claim: true })
  assert.equal((await callOverHttp(gateway, token!, EXCHANGE_KEYS, request)).code, 'unknown_service')
  assert.doesNotMatch((await asOperator('keys', 'list')).out, /intruder/)
  const own = readClusterKey(cluster.config.keysDir).clientCredentials
  await ask({ ...to, credentials: own }, EXCHANGE_KEYS, request)
  assert.match((await asOperator('keys', 'list')).out, /intruder/)
})

test('the weak token that a worker gets opens no route', async () => {
  const { token } = await operator.call('login', { user: 'caller', password: 'correct horse' })
  for (const path of ['/logs', '/events?channel=payroll'])
    assert.deepEqual([(await get(path, token!)).status, (await get(path, weaken(token!))).status], [200, 401])
  assert.equal((await callOverHttp(gateway, weaken(token!), 'history', { channel: 'payroll' })).status, 401)
})

test('keys list warns of a name that was added on two hosts', async () => {
  for (const rights of [null, { send: ['orders'] }]) makeToken(cluster.config, 'twice', rights)
  assert.match((await asOperator('keys', 'list')).errors, /^compasso: twice has 2 keys \(\w{8}, \w{8}\), .*\n$/)
})

test('the commands say that a key can read a channel through a queue', async () => {
  const { out, errors } = await asOperator('keys', 'add', 'spy', '--http', '--manage', '*', '--work', 'spy')
  assert.match(errors, /--manage '\*' also lets this key read what it matches/)
  await callOverHttp(gateway, out.trim(), 'queue.set', { queue: 'spy', channel: 'payroll' })
  assert.equal(
    (await asOperator('keys', 'set', 'spy', '--work', 'spy')).errors,
    'compasso: spy still gets the messages of "payroll", through --work for the queue "spy"\n',
  )
})

test('a limited key gets the receipt of its channel.delete, which is audited', async () => {
  const token = makeToken(cluster.config, 'tidy', { manage: ['brief'] })
  const call = (method: string, params: Data, as = token) => callOverHttp(gateway, as, method, params)
  await call('queue.set', { queue: 'brief', keep_ms: 3_600_000, deletable: true })
  await call('queue.delete', { queue: 'brief' })
  const { erasure } = await call('channel.delete', { channel: 'brief' })
  assert.equal((await call('erasure', { erasure })).kind, 'channel')
  await waitFor(() => /key tidy deleted channel \W+brief/.test(cluster.log()), 'the record')

  const login = await operator.call('login', { user: 'leaver', password: 'correct horse' })
  const ofUser = await operator.call('account.erase', { user: 'leaver', token: login.token! })
  const refusals = [
    await call('erasure', { erasure: ofUser.erasure }),
    await call('erasure', { erasure }, makeToken(cluster.config, 'sender', { send: ['*'] })),
    await call('channel.delete', { channel: 'brief', term: 1 }),
  ]
  for (const { reason } of refusals) assert.equal(reason, 'no_right')
})

test('keys set names the schedules that it stops', async () => {
  const token = makeToken(cluster.config, 'cron', null)
  for (const channel of ['orders', 'payroll'])
    await callOverHttp(gateway, token, 'schedule.set', { schedule: channel, channel, payload: 1, every_ms: 86_400_000 })
  assert.equal(
    (await asOperator('keys', 'set', 'cron', '--send', 'orders')).errors,
    'compasso: stopped until it has a key with the rights: the schedule "payroll" of channel "payroll"\n',
  )
})

test('large values pass /rpc and /events whole, with the rights of their token', async (t) => {
  const [queue, payload, result] = ['scans', 'João "x"\n'.repeat(150_000), { $bin: 'AAAA'.repeat(1_100_000) }]
  await operator.call('queue.set', { queue })
  const [sender, worker, reader] = ['send', 'work', 'read'].map((right) =>
    makeToken(cluster.config, `scans-${right}`, { [right]: [queue] }),
  ) as [string, string, string]
  const follow = (): EventReader => {
    const events = readEvents(`${gateway}/events?channel=${queue}&from=0`, bearer(reader))
    t.after(events.close)
    return events
  }
  const live = follow()
  await waitFor(() => live.connections() > 0, 'the stream')
  const enqueue = (token: string) => callOverHttp(gateway, token, 'enqueue', { channel: queue, payload }, 'scan')
  assert.equal((await enqueue(reader)).code, 'unauthorised')
  const { n } = await enqueue(sender)
  assert.equal((await enqueue(sender)).n, n)
  const { lease, jobs } = await callOverHttp(gateway, worker, 'queue.take', { queue, wait_ms: 20_000 })
  assert.ok((jobs as Data[])[0]!.payload === payload)
  await callOverHttp(gateway, worker, 'queue.finish', { queue, lease, done: [{ n, result }] })
  assert.equal((await callOverHttp(gateway, sender, 'queue.job', { queue, n })).code, 'unauthorised')
  assert.ok(((await callOverHttp(gateway, reader, 'queue.job', { queue, n })).result as Data).$bin === result.$bin)
  await publish(queue, 'short')
  for (const { received } of [live, follow()]) {
    await waitFor(() => received.length === 2, 'both events')
    assert.ok(received[0]!.data.payload === payload && received[1]!.data.payload === 'short')
  }
})
