/**
 * Nodes with defined users, and clients from beyond loopback.
 * Run it as root: unshare --net node dist/test/support/programs/passwords-main.js container|namesake|missing|cookie|older|compose|nodes
 */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { gunzipSync } from 'node:zlib'
import amqplib, { type ConfirmChannel } from 'amqplib'
import { connect, type Data } from '../../../src/client/client.ts'
import { readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { createPassSeal, PASS_HEADER } from '../../../src/platform/keys/pass.ts'
import { createTokens, monitoringToken, OPERATOR } from '../../../src/platform/keys/tokens.ts'
import { LISTENER_POLICY } from '../../../src/protocol/storage.ts'
import { MARKS } from '../../../src/protocol/stored-definitions.ts'
import { readMarkCopies } from '../../../src/store/directory/mark-copies.ts'
import { ROOT } from '../../runner/files.ts'
import { endProcess, hasEnded, startProcess } from '../child.ts'
import { type Ability, type Ask, checkManagementRights, EVERYTHING, MANAGER } from '../clients/management-rights.ts'
import {
  assertHidden,
  checkBroker,
  checkEveryPort,
  checkHealth,
  checkPrometheus,
  checkProxy,
  FAR,
  http,
  rpc,
  SECRET,
} from '../clients/outsider.ts'
import { PYTHON, PYTHON_ENV } from '../clients/python-package.ts'
import { checkIdentities, checkRaces, checkSharing } from '../clients/sharing.ts'
import { unpackData } from '../fixtures/old-data.ts'
import { tool } from '../hostile/tools.ts'
import { waitFor } from '../wait.ts'
import { programOf } from './paths.ts'

type Variables = Record<string, string>

assert.deepEqual(Object.keys(networkInterfaces()), [], 'this process needs a new network namespace: unshare --net')
await tool('sh', '-ec', `ip link set lo up; ip address add ${FAR}/32 dev lo`)
const home = mkdtempSync(join(tmpdir(), 'compasso-passwords-'))
const BASE = { PATH: process.env.PATH, HOME: home, DATA_DIR: join(home, 'data') }
const APP = { RABBITMQ_DEFAULT_USER: 'app', RABBITMQ_DEFAULT_PASS: 'secret' }
const ANA = { user: 'ana', password: 'her-own-password' }
const running: ChildProcess[] = []
let log = ''

/** As root, the image's entry point would change to a user who may not be able to read the checkout. */
async function start(variables: Variables, role = 'node'): Promise<void> {
  const command = ['unshare', '--map-user=1000', process.execPath, join(ROOT, 'scripts/container.mjs'), role]
  const child = startProcess(command, { ...BASE, ...variables })
  running.push(child)
  for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (part) => (log += part))
  const port = Number(variables.HEALTH_PORT ?? 9110) + Number(variables.PORT_OFFSET ?? 0)
  await waitFor(
    async () => hasEnded(child) || (await http(port, '/healthz').catch(() => null))?.status === 200,
    () => log,
    120_000,
    200,
  )
  assert.ok(!hasEnded(child), log)
}

/** Starts three servers and the other roles on this host, as `npm start` does. */
async function startCluster(variables: Variables): Promise<void> {
  const child = startProcess([process.execPath, join(ROOT, 'dist/src/run/launcher/main.js')], { ...BASE, ...variables })
  running.push(child)
  for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (part) => (log += part))
  await waitFor(
    () => open('app:secret').catch(() => null),
    () => log,
    120_000,
    200,
  )
}

async function stop(): Promise<void> {
  await Promise.all(running.splice(0).map((child) => endProcess(child, 'SIGTERM')))
  log = ''
}

async function command(words: string, variables: Variables = {}, input = ''): Promise<string> {
  const child = startProcess(
    ['sh', '-c', 'echo "$0" | "$@"', input, process.execPath, programOf('cli'), ...words.split(' ')],
    { ...BASE, ...variables },
  )
  return (await Promise.all([text(child.stdout!), text(child.stderr!)])).join('').replace(/\s+/g, ' ')
}

async function open(login: string, vhost = '', port = 5672): Promise<ConfirmChannel> {
  const connection = await amqplib.connect(`amqp://${login}@${FAR}:${port}/${vhost}`)
  return connection.on('error', () => {}).createConfirmChannel()
}

async function send(channel: ConfirmChannel, queue = SECRET): Promise<void> {
  await channel.assertQueue(queue)
  channel.sendToQueue(queue, Buffer.from(SECRET))
  await channel.waitForConfirms()
}

const logIn = async (user: string, password = 'secret'): Promise<string | undefined> =>
  JSON.parse((await http(8080, '/session', undefined, { user, password })).text).token

const isRefused = async (...call: Parameters<typeof rpc>): Promise<boolean> =>
  (await rpc(...call)).reason === 'no_right'
const namesIn = ({ queues }: Data): string[] => (queues as Data[]).map(({ queue }) => String(queue))

/** `app` is the administrator of `/`, and `reader` may only read in `shop`. @param other the queue in `shop` */
async function checkOwnRights(other: string): Promise<void> {
  assert.equal(await logIn('app', 'wrong'), undefined)
  const app = await logIn('app')
  const reader = await logIn('reader')
  for (const [token, own, foreign] of [
    [app, SECRET, other],
    [reader, other, SECRET],
  ] as const) {
    const listed = namesIn(JSON.parse((await http(8080, '/queues', token)).text))
    assert.deepEqual([listed.includes(own), listed.includes(foreign)], [true, false])
    assert.match(JSON.stringify((await rpc('queue.jobs', { queue: own, previews: true }, token)).jobs), /hush/)
    const follow = (channel: string) => http(8080, `/events?from=0&channel=${encodeURIComponent(channel)}`, token)
    assert.match((await follow(own)).text, /hush/)
    assert.ok((await follow(foreign)).status >= 401)
    assert.ok(await isRefused('queue.purge', { queue: foreign }, token))
    assert.ok(await isRefused('history', { queue: own, channel: foreign }, token))
    assert.ok(await isRefused('queue.set', { queue: own, dead_to: foreign }, token))
    for (const path of ['/past', '/line']) assert.equal((await http(8080, path, token)).status, 403)
    assert.equal((await http(8080, '/amqp', token)).status, token === app ? 200 : 403)
    assert.equal(await isRefused('enqueue', { channel: own, payload: SECRET }, token), token === reader)
    assert.equal(await isRefused('queue.set', { queue: own }, token), token === reader)
  }
}

/** By their tags. Each has all permissions in `/`, and its namesake with `idle-` may only open it. */
const TAGGED: Record<string, Ability[]> = {
  administrator: EVERYTHING,
  policymaker: [...MANAGER, 'policies'],
  monitoring: [...MANAGER, 'nodes'],
  management: MANAGER,
}

const askAs =
  (login: string): Ask =>
  async (method, path, body) => {
    const options = { method, headers: { authorization: `Basic ${btoa(login)}` }, body: JSON.stringify(body) }
    const response = await fetch(`http://${FAR}:15672/api/${path}`, options)
    await response.arrayBuffer()
    return response.status
  }

/** The console declares with the permissions of its user, and reaches nothing else of the management API. */
async function checkDefinedManagers(): Promise<void> {
  const check = (login: string, abilities: Ability[]): Promise<void> =>
    checkManagementRights(login, askAs(login), abilities, askAs('app:secret'))
  const inConsole = async (user: string, method: string, path: string): Promise<number> =>
    (await http(8080, '/amqp/api', await logIn(user), { method, path, body: { durable: true } })).status
  for (const [tag, abilities] of Object.entries(TAGGED)) {
    await check(`${tag}:secret`, abilities)
    await check(
      `idle-${tag}:secret`,
      abilities.filter((one) => one !== 'topology' && one !== 'messages'),
    )
  }
  for (const login of ['clerk:secret', 'guest:guest', `${ANA.user}:${ANA.password}`]) await check(login, [])
  assert.equal(await inConsole('management', 'PUT', 'queues/%2F/walk'), 200)
  assert.equal(await askAs('app:secret')('DELETE', 'queues/%2F/walk'), 204)
  assert.equal(await inConsole('idle-management', 'PUT', 'queues/%2F/walk'), 403)
  assert.equal(await inConsole('administrator', 'PUT', 'queues/shop/walk'), 403)
  assert.equal(await inConsole('administrator', 'PUT', 'users/walk'), 400)
}

/** `reader` has no tag, and Ana has made her account herself. */
function checkScrapers(dataDir: string): Promise<void> {
  const basic = (login: string): string => `Basic ${btoa(login)}`
  const refused = ['app:wrong', 'reader:secret', 'guest:guest', `${ANA.user}:${ANA.password}`].map(basic)
  const tagged = Object.entries(TAGGED).map(([tag, may]) => [basic(`${tag}:secret`), may.includes('nodes')])
  return checkPrometheus(15692, {
    [`Bearer ${monitoringToken(readClusterKey(join(dataDir, 'keys')))}`]: true,
    ...Object.fromEntries([...tagged, ...[...refused, 'Bearer wrong'].map((one) => [one, false])]),
  })
}

async function checkSelfMade(token: string): Promise<void> {
  assert.equal(await logIn(ANA.user, ANA.password), undefined)
  assert.equal((await http(8080, '/logs', token)).status, 401)
  await assert.rejects(open(`${ANA.user}:${ANA.password}`), /ACCESS.REFUSED/)
}

/** Both sides keep what is theirs. */
async function checkTakenNames(channel: ConfirmChannel): Promise<void> {
  const taken: Record<string, Data> = {
    plain: { queue: 'plain', paused: true },
    alike: { queue: 'beside', channel: 'alike', ...LISTENER_POLICY },
    spelt: { queue: 'spelt\u200b', ...LISTENER_POLICY },
  }
  for (const [name, request] of Object.entries(taken)) {
    assert.equal((await rpc('queue.set', request)).status, 'OK')
    await send(channel, name)
    assert.equal((await rpc('enqueue', { channel: name, payload: 1 })).status, 'OK')
    assert.equal((await channel.checkQueue(name)).messageCount, 1)
  }
  assertHidden(await rpc('publications', {}), 'a taken name')
}

async function container(): Promise<void> {
  const grant = (user: string, change: string): Data => ({
    user,
    vhost: 'shop',
    configure: change,
    write: change,
    read: '.*',
  })
  const tagged = Object.keys(TAGGED).flatMap((tags) => [tags, `idle-${tags}`].map((name) => ({ name, tags })))
  const users = [{ name: 'clerk' }, { name: 'reader' }, ...tagged].map((user) => ({ ...user, password: 'secret' }))
  const permissions = [
    ...[grant('clerk', '.*'), grant('reader', '^$')],
    ...tagged.map(({ name, tags }) => {
      const names = name === tags ? '.*' : '^$'
      return { ...grant(name, names), vhost: '/', read: names }
    }),
  ]
  const variables = { ...APP, AMQP_DEFINITIONS: join(home, 'definitions.json') }
  writeFileSync(variables.AMQP_DEFINITIONS, JSON.stringify({ users, vhosts: [{ name: 'shop' }], permissions }))
  await start(variables)
  const root = await open('app:secret')
  const shop = await open('clerk:secret', 'shop')
  const publish = (): Promise<unknown> => Promise.all([send(root), send(shop)])
  await publish()
  await root.assertExchange(SECRET, 'direct')
  root.publish(SECRET, SECRET, Buffer.from('unroutable'))
  await send(root, `${SECRET}-gone`)
  const local = connect({ broker: 'tcp://127.0.0.1:5555' })
  await local.call('queue.set', { queue: `${SECRET}-second`, channel: SECRET })
  await local.call('schedule.set', {
    schedule: SECRET,
    channel: SECRET,
    payload: 1,
    every_ms: 86_400_000,
    paused: true,
  })
  const queues = namesIn(await local.call('queues', {}))
  await local.close()
  await root.deleteQueue(`${SECRET}-gone`)
  await checkEveryPort({ queues, publish })
  assert.equal((await root.checkQueue(SECRET)).messageCount, 2)
  await checkTakenNames(root)
  await checkOwnRights(queues[0]!)
  await rpc('login', { ...ANA, password: 'her-first-password' })
  const { token } = await rpc('login', { ...ANA, password: 'her-first-password', new_password: ANA.password })
  assert.equal((await rpc('account', { user: ANA.user, token })).protected, true)
  await checkSelfMade(String(token))
  assert.ok(await isRefused('history', { channel: SECRET }, String(token)))
  await checkDefinedManagers()
  await checkScrapers(BASE.DATA_DIR)

  await command('backup copy')
  await stop()
  const restored = { ...variables, DATA_DIR: join(home, 'restored') }
  await command('restore copy', restored)
  await start(restored)
  await checkBroker(5555, { queues, publish })
  await stop()

  await start({ ...restored, ACCESS: 'keys', AMQP_WITHOUT_TLS: '1' })
  await checkSelfMade(String(token))
  await checkOwnRights(queues[0]!)
  await checkScrapers(restored.DATA_DIR)
  assert.ok(await isRefused('history', { channel: 'open' }, await logIn('app')))
  await checkDefinedManagers()
  const key = readClusterKey(join(restored.DATA_DIR, 'keys'))
  const operator = connect({ broker: 'tcp://127.0.0.1:5555', key: key.clientCredentials })
  await operator.call<string>('login', {
    ...ANA,
    token: createTokens(key).make(ANA.user, OPERATOR, Date.now() + 60_000),
  })
  assert.equal((await http(8080, '/logs', await logIn(ANA.user, ANA.password))).status, 200)
}

const PYTHON_WORKER = `
import logging, compasso
logging.basicConfig()
compasso.Client("tcp://${FAR}:5555").work("letters", lambda job: None).wait()
`

/** The workers come first, so the AMQP queues get other native names. */
async function namesake(): Promise<void> {
  await start(APP)
  const warnings: string[] = []
  const payloads: unknown[] = []
  const far = connect({ broker: `tcp://${FAR}:5555`, log: { warn: (_, line) => void warnings.push(String(line)) } })
  for (const queue of ['mails', 'letters', 'native']) await far.call('queue.set', { queue })
  for (const queue of ['mails', 'native']) far.work(queue, ({ payload }) => void payloads.push(payload))
  let pythonLog = ''
  const python = startProcess([PYTHON, '-c', PYTHON_WORKER], PYTHON_ENV)
  running.push(python)
  python.stderr!.on('data', (part) => (pythonLog += part))
  await far.call('enqueue', { channel: 'letters', payload: 1 })
  await waitFor(
    async () => (await far.call('queues', { queue: 'letters' })).queues[0]!.done === 1,
    () => pythonLog,
  )
  const readTroubles = async (): Promise<string[]> =>
    (await far.call('queues', { details: true })).queues.flatMap(({ queue, troubles = [] }) =>
      troubles.filter(({ kind }) => kind !== 'no_worker').map(({ kind }) => `${queue} ${kind}`),
    )
  const scrape = async (token?: string): Promise<string> => (await http(9110, '/metrics', token)).text
  assert.deepEqual(await readTroubles(), [])

  const channel = await open('app:secret')
  for (const queue of ['mails', 'letters', SECRET]) await send(channel, queue)
  assert.deepEqual(await readTroubles(), ['letters hidden_namesake', 'mails hidden_namesake'])
  const remedy = /hidden.*that AMQP queue, delete it, and declare it again .* ACCESS=keys or ACCESS=open/
  await waitFor(() => remedy.test(warnings.join()) && remedy.test(pythonLog), 'the warnings of both workers')
  assert.match(await command('doctor'), remedy)
  assert.match(await command('queues'), /mails .*hidden namesake/)
  const metrics = await scrape()
  assert.match(metrics, /^compasso_hidden_queues\S* 3$/m)
  assert.match(metrics, /^compasso_jobs_trouble\S*queue="mails",kind="hidden_namesake"\S* 1$/m)
  const token = monitoringToken(readClusterKey(join(BASE.DATA_DIR, 'keys')))
  assert.match(await scrape(token), /^compasso_hidden_queues\S* 0$/m)
  for (const shown of [metrics, warnings.join(), pythonLog, await far.call('queue.take', { queue: 'mails' })]) {
    assertHidden(shown, 'a warning')
    assert.doesNotMatch(JSON.stringify(shown), /amqp\.\w+~/)
  }
  assert.deepEqual([warnings.length, pythonLog.match(/hidden/g)!.length, payloads], [1, 1, []])

  await stop()
  await start({ ...APP, ACCESS: 'open' })
  const next = await open('app:secret')
  await next.deleteQueue('mails')
  await send(next, 'mails')
  await waitFor(() => payloads.includes(SECRET), 'the message to reach the worker')
  assert.deepEqual(await readTroubles(), ['letters hidden_namesake'])
}

/** As under Compose when `.env` is lost. */
async function missing(): Promise<void> {
  const checkClosed = async (warning: RegExp, variables: Variables): Promise<void> => {
    await start(variables)
    for (const login of ['app:guest', 'guest:guest']) await assert.rejects(open(login), /ACCESS.REFUSED/)
    const channel = await open('app:secret')
    await checkBroker(5555, { queues: [SECRET], publish: () => send(channel) })
    await checkHealth(9110)
    assertHidden((await http(8080, '/queues')).text, 'the console')
    assert.equal(await logIn('app', 'guest'), undefined)
    assert.match((await http(8080, '/queues', await logIn('app'))).text, /hush/)
    for (const told of [log, await command('doctor', variables)]) assert.match(told, warning)
  }
  await start(APP)
  await send(await open('app:secret'))
  await endProcess(running.pop()!, 'SIGKILL')
  await checkClosed(/RABBITMQ_DEFAULT_PASS is missing/, { ...APP, RABBITMQ_DEFAULT_PASS: '' })
  await stop()
  await checkClosed(/names a user any more/, {})
  // After a compaction, only the snapshot has the users.
  await command(`erase --channel ${SECRET} --yes`)
  await send(await open('app:secret'))
  await command('backup copy')
  await stop()
  const restored = { DATA_DIR: join(home, 'restored') }
  await command('restore copy --new-secret', restored)
  await checkClosed(/names a user any more/, restored)
  await stop()
  // A salvage needs this copy to keep guest out.
  assert.deepEqual(readMarkCopies(join(restored.DATA_DIR, 'server-1')), [MARKS.hadUsers])
  await start({ ...restored, ACCESS: 'open' })
  assert.match(await command('doctor', restored), /protect only the AMQP ports/)
  await stop()
  await start({ ...restored, ...APP, RABBITMQ_DEFAULT_PASS: 'guest' })
  assert.match(await command('doctor', restored), /log in as "app" with the password guest/)
}

async function older(): Promise<void> {
  writeFileSync(join(home, 'old.tar'), gunzipSync(readFileSync(join(ROOT, 'test/vectors/backup-archive-1.tar.gz'))))
  assert.match(await command(`restore ${join(home, 'old.tar')} --new-secret`), /now has 67 events/)
  await start(APP)
  assert.match(JSON.stringify(await rpc('channels', {})), /afterwards/)
  const channel = await open('app:secret')
  await send(channel)
  await checkBroker(5555, { queues: [SECRET], publish: () => send(channel) })
  await checkHealth(9110)
  await stop()
  await start({ ...APP, ACCESS: 'open' })
  assert.notEqual(((await rpc('history', { channel: SECRET })).items as Data[]).length, 0)
  await stop()

  // Their AMQP queue `letters` has no mark that says so, and one message. They have three servers.
  for (const name of ['level-10-stopped', 'level-16-killed']) {
    const variables = { ...APP, DATA_DIR: join(home, name), BIND_HOST: '0.0.0.0', AMQP_PORT: '5672' }
    unpackData(name, variables.DATA_DIR)
    await startCluster({ ...variables, ACCESS: 'passwords' })
    const native = namesIn(JSON.parse((await http(8080, '/queues')).text))
    assert.ok(native.length > 0 && !native.includes('letters'), `${name}: ${native}`)
    assert.ok(await isRefused('history', { channel: 'letters' }), name)
    assert.ok(await isRefused('queue.take', { queue: 'letters' }), name)
    assert.ok(await (await open('app:secret')).get('letters'), name)
    await stop()
  }
}

/** As in docker-compose.yml, the processes reach each other from beyond loopback, and only two have the users. */
async function compose(): Promise<void> {
  mkdirSync(BASE.DATA_DIR)
  const ports = { BROKER: 5555, BROKER_BACK: 5556, PROXY_IN: 5557, PROXY_OUT: 5558, REF: 5559 }
  const roles = { ref: 9100, broker: 9101, proxy: 9102, server: 9111, console: 9103, listener: 9105 }
  const common = {
    ...Object.fromEntries(Object.entries(ports).map(([name, port]) => [`${name}_URL`, `tcp://${FAR}:${port}`])),
    BIND_HOST: '0.0.0.0',
    ADVERTISE_HOST: FAR,
    REPLICAS: '1',
    AMQP_PORT: '5672',
    KEYS_DIR: join(home, 'keys'),
    HEALTH_ADDRESSES: Object.values(roles)
      .map((port) => `${FAR}:${port}`)
      .join(),
    COMPOSE_HOST_DIR: home,
    COMPOSE_HAS_USER: '1',
  }
  const starts = Object.entries(roles).map(([role, port]) =>
    start({ ...common, HEALTH_PORT: String(port), ...(['console', 'listener'].includes(role) && APP) }, role),
  )
  await Promise.all(starts)
  const channel = await open('app:secret')
  const target = { queues: [SECRET], publish: () => send(channel) }
  await target.publish()
  await checkBroker(5555, target)
  await checkProxy(5558, target)
  assert.match((await http(8080, '/queues', await logIn('app'))).text, /hush/)
  await checkSharing((queue) => send(channel, queue))
  await checkIdentities()
}

async function cookie(): Promise<void> {
  // Nothing answers for the second peer, whose name has no address here.
  await start({ ...APP, PEERS: `${FAR},second`, PEER_NAME: FAR, RABBITMQ_ERLANG_COOKIE: 'SWQOKODSQALRPCLNMEQG' })
  await send(await open('app:secret'))
  const key = readClusterKey(join(BASE.DATA_DIR, 'keys'))
  const pass = createPassSeal(key).close(
    { address: FAR, user: { name: 'app', isUnlimited: true } },
    Date.now() + 600_000,
  )
  /** The connection's two ends differ, as for a client of another host. */
  const statusOf = (port: number, path: string, headers = {}, localAddress = FAR): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const options = { host: '127.0.0.1', localAddress, port, path, headers }
      get(options, (answer) => resolve(answer.resume().statusCode)).on('error', reject)
    })
  for (const headers of [{ [PASS_HEADER]: pass }, { authorization: `Bearer ${monitoringToken(key)}` }]) {
    assert.equal(await statusOf(8080, '/amqp', headers, '127.0.0.1'), 200)
    assert.equal(await statusOf(8080, '/amqp', headers), 403)
    assert.equal(await statusOf(15672, '/amqp', headers), 501)
    assert.equal(await statusOf(15672, '/api/queues', headers), 401)
  }
  assert.equal(await statusOf(8080, '/healthz'), 200)
  const body = JSON.stringify({ user: 'app', password: 'secret' })
  const { headers } = await fetch(`http://${FAR}:15672/session`, { method: 'POST', body })
  assert.equal(await statusOf(15672, '/amqp', { cookie: headers.get('set-cookie')!.split(';')[0] }), 200)
}

async function nodes(): Promise<void> {
  const offsets = [0, 200, 400]
  const common = {
    ...APP,
    PEERS: offsets.map((offset) => `${FAR}:${offset}`).join(),
    CLUSTER_SECRET: randomBytes(32).toString('hex'),
  }
  const own = (offset: number): Variables => ({ PORT_OFFSET: String(offset), DATA_DIR: join(home, `node-${offset}`) })
  for (const access of [{ AMQP_WITHOUT_TLS: '1' }, { ACCESS: 'passwords', REPLICA_ROUTE: 'proxy' }] as Variables[]) {
    await Promise.all(offsets.map((offset) => start({ ...common, ...own(offset), ...access })))
    const token = await logIn('app')
    const monitoring = monitoringToken(readClusterKey(join(home, 'node-0', 'keys')))
    for (const offset of offsets) {
      const channel = await open('app:secret', '', 5672 + offset)
      await send(channel)
      assert.ok(namesIn(await rpc('queues', {}, token, 8080 + offset)).includes(SECRET))
      await checkHealth(9110 + offset)
      await waitFor(
        async () => (await http(9110 + offset, '/metrics', monitoring)).text.includes(SECRET),
        'the metrics',
      )
      if (access.ACCESS === undefined) continue
      const target = { queues: [SECRET], publish: () => send(channel) }
      await checkBroker(5555 + offset, target)
      await checkProxy(5558 + offset, target)
      await checkRaces(5555 + offset, channel)
    }
    assert.match(await command('queues', own(0)), /hush/)
    await stop()
  }
}

try {
  await { container, namesake, missing, cookie, older, compose, nodes }[process.argv[2] as 'nodes']()
} finally {
  await Promise.all(running.map((child) => endProcess(child)))
  rmSync(home, { recursive: true, force: true })
}
process.exit(0)
