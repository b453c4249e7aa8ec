/** The operator's commands with a login, from a host that reaches only the broker and the console. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import amqplib from 'amqplib'
import type { Finding } from '../../../src/cli/commands/doctor/finding.ts'
import { connect } from '../../../src/client/client.ts'
import { readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { monitoringToken } from '../../../src/platform/keys/tokens.ts'
import { PORTS } from '../../../src/protocol/ports.ts'
import { compasso } from '../../support/clients/command.ts'
import { basic } from '../../support/clients/logins.ts'
import { waitFor } from '../../support/cluster/cluster.ts'
import { type Nodes, planNodes } from '../../support/cluster/nodes.ts'
import { freeOffset } from '../../support/cluster/ports.ts'

type Variables = Record<string, string>

const grant = (user: string, names: string): object => ({
  user,
  vhost: '/',
  configure: names,
  write: names,
  read: names,
})
const DEFINITIONS = {
  vhosts: [{ name: '/' }],
  users: Object.entries({ root: 'administrator', watcher: 'administrator', ana: 'management' }).map(([name, tags]) => ({
    name,
    password: 'secret',
    tags,
  })),
  permissions: [grant('root', '.*'), grant('watcher', '^$'), grant('ana', '.*')],
}
let planned: Nodes
let afar: Variables

async function planWithUsers(): Promise<Nodes> {
  const nodes = await planNodes(1, { AMQP_DEFINITIONS: 'definitions.json' })
  writeFileSync(join(nodes.folder, 'definitions.json'), JSON.stringify(DEFINITIONS))
  return nodes
}

before(async () => {
  planned = await planWithUsers()
  await planned.start()
  afar = {
    // It is subtracted from the ports of the nodes.
    PORT_OFFSET: String(await freeOffset({}, PORTS.amqp)),
    BROKER_URL: planned.nodes[0]!.broker,
    DATA_DIR: join(planned.folder, 'none'),
    COMPASSO_PASSWORD: 'secret',
  }
  afar.HTTP_PORT = portFromAfar(planned.nodes[0]!.config.httpPort)
})
after(() => planned.remove())

const portFromAfar = (port: number): string => String(port - Number(afar.PORT_OFFSET))

const run = (user: string, words: string, more: Variables = {}, input?: string): ReturnType<typeof compasso> =>
  compasso(words.split(' '), { ...afar, COMPASSO_USER: user, ...more }, input)

async function succeeds(user: string, words: string, input?: string): Promise<string> {
  const { code, out, errors } = await run(user, words, {}, input)
  assert.equal(code, 0, `${words}: ${out}${errors}`)
  return out
}

test('an administrator sees the cluster, and closes a connection', async (t) => {
  const { config } = planned.nodes[0]!
  const connection = await amqplib.connect(`amqp://ana:secret@127.0.0.1:${config.amqpPort}`)
  const closed = once(connection, 'close')
  t.after(() => connection.close().catch(() => {}))
  const { ref, servers, listeners, security } = JSON.parse(await succeeds('watcher', 'status --json'))
  assert.deepEqual([ref, servers[0].state, listeners[0].state], [config.refUrl, 'installed', 'active'])
  assert.notEqual(security, null)
  assert.match(await succeeds('watcher', 'clocks'), /broker +\d/)
  assert.match(await succeeds('root', 'doctor'), /✓ servers.*✓ listener/s)
  for (const words of ['storage', 'keep', 'damage', 'top --once', 'amqp policies']) await succeeds('watcher', words)
  const [id] = /\d+-\d+-\w+/.exec(await succeeds('watcher', 'amqp connections --json'))!
  await succeeds('watcher', `amqp close ${id}`)
  assert.match(String(await closed), /CONNECTION.FORCED/)
})

test('an administrator with all permissions sets retention, erases, and manages keys and accounts', async () => {
  const { config, broker } = planned.nodes[0]!
  await succeeds('root', 'channel news')
  await succeeds('root', 'publish news hush')
  await succeeds('root', 'keep news 30d --yes')
  assert.match(await succeeds('root', 'keep'), /news +30/)
  await succeeds('root', 'erase --channel news --yes')
  assert.doesNotMatch((await run('root', 'history news')).out, /hush/)
  assert.match((await run('root', 'forget 1')).errors, /refused: /)
  assert.equal((await succeeds('root', 'monitoring-token')).trim(), monitoringToken(readClusterKey(config.keysDir)))

  const key = join(planned.folder, 'own.key')
  await succeeds('root', `keys add own --out ${key}`)
  const withKey = connect({ key })
  await withKey.call('channels', {}).finally(() => withKey.close())
  const headers = { authorization: `Bearer ${(await succeeds('root', 'keys add web --http')).trim()}` }
  const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'channels', params: {} })
  const options = { method: 'POST', headers: { ...headers, 'content-type': 'application/json' }, body }
  assert.equal((await fetch(`http://127.0.0.1:${config.httpPort}/rpc`, options)).status, 200)
  await succeeds('root', 'keys remove own')
  assert.doesNotMatch(await succeeds('root', 'keys list'), /own/)

  await succeeds('root', 'password rui --operator', 'his-own-password\n')
  const rui = connect({ broker, user: 'rui', password: 'his-own-password' })
  await rui.call('channels', {}).finally(() => rui.close())
})

test("a login's backup lacks the cluster's key, and is restored with that key or with a new one", async (t) => {
  const { config } = planned.nodes[0]!
  const secret = readClusterKey(config.keysDir).reveal()
  await succeeds('root', 'queue set kept')
  const tar = join(planned.folder, 'backup.tar')
  await succeeds('root', `backup --tar ${tar}`)
  assert.ok(!readFileSync(tar).includes(secret))
  const restore = (name: string, flags: string[], more = {}): ReturnType<typeof compasso> =>
    compasso(['restore', tar, ...flags], { DATA_DIR: join(planned.folder, name), ...more })
  assert.match((await restore('refused', [])).errors, /made with a login.*CLUSTER_SECRET.*--new-secret/)
  assert.match(
    (await restore('other', [], { CLUSTER_SECRET: randomBytes(32).toString('hex') })).errors,
    /had another secret/,
  )
  assert.equal((await restore('same', [], { CLUSTER_SECRET: secret })).code, 0)
  assert.equal(readClusterKey(join(planned.folder, 'same', 'keys')).reveal(), secret)

  // The restored node has no definitions, so only the backup has the hash of the password.
  const restored = await planNodes(1, {})
  t.after(() => restored.remove())
  const node = restored.nodes[0]!
  assert.equal((await restore('', ['--new-secret'], { DATA_DIR: node.config.dataDir })).code, 0)
  await restored.start()
  const there = { BROKER_URL: node.broker, HTTP_PORT: portFromAfar(node.config.httpPort) }
  const { out, errors } = await run('root', 'queues', there)
  assert.match(out + errors, /kept/)

  const folder = join(planned.folder, 'backup')
  const { PORT_OFFSET, DATA_DIR } = planned.nodes[0]!.env
  await compasso(['backup', folder], { PORT_OFFSET: PORT_OFFSET!, DATA_DIR: DATA_DIR! })
  await succeeds('root', `backup ${folder}`)
  assert.ok(readFileSync(join(folder, 'backup.json')).includes(secret), 'a further run keeps the key of the first')
})

test("status and doctor describe the node's disk and backup, and not the caller's folder", async () => {
  await succeeds('root', `backup --tar ${join(planned.folder, 'latest.tar')}`)
  const status = await succeeds('watcher', 'status')
  assert.match(status, /^the node is serving, as server-1\n.*\nbackup: the last backup was made /s)
  const findings: Finding[] = JSON.parse(await succeeds('root', 'doctor --json')).findings
  const about = (name: string): string => findings.flatMap(({ check, found }) => (check === name ? found : [])).join()
  assert.equal(about('data'), '')
  assert.match(about('disk'), /^the data takes .*, and the disk has .* free$/)
  assert.match(about('backup'), /^the last backup was made /)
})

test("the command password does not pretend to change a defined user's password", async () => {
  const { code, errors } = await run('root', 'password ana', {}, 'another-password\n')
  assert.match(errors, /"ana" is a defined user.*rabbitmqctl change_password/)
  assert.equal(code, 1)
})

test('a node records a change of keys once', async (t) => {
  const changes = async (): Promise<number> => JSON.parse(await succeeds('root', 'status --json')).security.key_changed
  const [earlier, key] = [await changes(), join(planned.folder, 'audited.key')]
  await succeeds('root', 'channel audited')
  await succeeds('root', `keys add audited --out ${key}`)
  const client = connect({ key, proxy: planned.nodes[0]!.config.proxyOutUrls })
  t.after(() => client.close(0))
  // A live message shows that the proxy knows the key too.
  let isHeard = false
  const messages = client.subscribe('audited', { live: true })[Symbol.asyncIterator]()
  void messages.next().then(() => (isHeard = true))
  await waitFor(() => client.call('publish', { channel: 'audited', payload: 1 }).then(() => isHeard), 'a message')
  assert.equal(planned.nodes[0]!.log().match(/of audited was added/g)?.length, 1)
  assert.equal(await changes(), earlier + 1)
})

test("a command that reaches only the broker's port does not take ref for down", async () => {
  const { COMPASSO_PASSWORD: _, ...nobody } = afar
  const proxy = { PROXY_OUT_URL: planned.nodes[0]!.config.proxyOutUrls[0]! }
  for (const more of [{}, proxy]) {
    const { errors } = await compasso(['storage'], { ...nobody, ...more })
    assert.match(errors, /no ref at .*, although the broker answers — set REF_URL, or an administrator's COMPASSO_USER/)
  }
})

test('a command without the key and without a login names the login', async () => {
  const { COMPASSO_PASSWORD: _, ...nobody } = afar
  for (const words of ['monitoring-token', 'keys list']) {
    const { errors } = await compasso(words.split(' '), nobody)
    assert.match(errors, /an administrator's COMPASSO_USER and COMPASSO_PASSWORD/, words)
  }
  // The console of such a cluster takes no login.
  assert.match((await compasso(['keys', 'list'], { ...nobody, ACCESS: 'open' })).errors, /for the cluster, or see/)
})

test('a lesser user is told what it lacks', async () => {
  for (const words of ['status', 'amqp queues'])
    assert.match((await run('ana', words)).errors, /user "ana" needs the tag administrator for this/, words)
  const changes = ['keep news 1d --yes', 'erase --channel news --yes', 'forget 1', 'keys list', 'monitoring-token']
  for (const words of [...changes, `backup ${join(planned.folder, 'refused')}`]) {
    const { code, errors } = await run('watcher', words)
    assert.match(errors, /user "watcher" needs all permissions in every virtual host for this/, words)
    assert.equal(code, 1)
  }
  assert.match((await run('root', 'status', { COMPASSO_PASSWORD: 'wrong' })).errors, /wrong name or password/)
})

test('doctor says that it cannot check the queues which a user may not list', async () => {
  const scope = /only those that your rights cover were checked/
  assert.match((await run('watcher', 'doctor')).out, scope)
  assert.doesNotMatch((await run('root', 'doctor')).out, scope)
})

test('doctor gives the remedy for a login that cannot ask, and does not take the listener for missing', async () => {
  const AMQP_PORT = portFromAfar(planned.nodes[0]!.config.amqpPort!)
  const cases: [user: string, more: Variables, remedy: RegExp][] = [
    ['ana', {}, /^run this as an administrator/],
    ['root', { COMPASSO_PASSWORD: 'wrong' }, /^check COMPASSO_USER/],
    ['root', { HTTP_PORT: '8080' }, /^set HTTP_PORT/],
  ]
  for (const [user, more, remedy] of cases) {
    const findings: Finding[] = JSON.parse((await run(user, 'doctor --json', { AMQP_PORT, ...more })).out).findings
    const about = (name: string): Finding[] => findings.filter(({ check }) => check === name)
    assert.match(about('servers')[0]!.next, remedy)
    assert.deepEqual(about('listener'), [])
  }
})

test('the console relays only the requests of commands, and only to its own cluster', async () => {
  const { config } = planned.nodes[0]!
  const post = async (body: object, authorization = basic('root:secret')): Promise<number> => {
    const headers = { authorization, 'content-type': 'application/json' }
    const options = { method: 'POST', headers, body: JSON.stringify(body) }
    return (await fetch(`http://127.0.0.1:${config.httpPort}/command`, options)).status
  }
  const { servers } = JSON.parse(await succeeds('root', 'status --json'))
  const request = (service: string): string =>
    btoa(`\x81\xa7service${String.fromCharCode(0xa0 + service.length)}${service}`)
  const ask = { call: 'ask', cluster: '', limitMs: 2000, port: 'peers', url: servers[0].endpoint.peer }
  assert.equal(await post({ ...ask, request: request('status') }), 200)
  assert.equal(await post({ ...ask, request: request('status'), url: config.refUrl }), 404)
  assert.equal(await post({ ...ask, request: request('leave'), port: 'ref' }), 400)
  assert.equal(await post({ ...ask, request: 'AA==' }), 400)
  assert.equal(await post({ ...ask, request: request('erase') }), 421)
  const token = monitoringToken(readClusterKey(config.keysDir))
  assert.equal(await post({ call: 'roster', cluster: '' }, `Bearer ${token}`), 401)
})

test("a command leaves another program or cluster at the console's port alone", async (t) => {
  const heard: unknown[] = []
  const other = createServer(({ headers }, response) => response.end(String(heard.push(headers.authorization))))
  await once(other.listen(0, '127.0.0.1'), 'listening')
  t.after(() => other.close())
  const HTTP_PORT = String((other.address() as AddressInfo).port)
  assert.match(
    (await run('root', 'storage', { HTTP_PORT, PORT_OFFSET: '0' })).errors,
    /no console answers .* HTTP_PORT/,
  )
  assert.deepEqual(heard, [undefined])

  const second = await planWithUsers()
  t.after(() => second.remove())
  await second.start()
  const { errors } = await run('root', 'storage', { BROKER_URL: second.nodes[0]!.broker })
  assert.match(errors, /belongs to another cluster than the broker .* HTTP_PORT/)
})
