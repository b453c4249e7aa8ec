/**
 * Clusters with users, and clients with and without a login.
 * Run it as root: unshare --net node dist/test/support/programs/passwords-main.js PART
 */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { gunzipSync } from 'node:zlib'
import amqplib, { type ConfirmChannel } from 'amqplib'
import { Subscriber } from 'zeromq'
import { connect, type Data } from '../../../src/client/client.ts'
import { readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { createPassSeal, PASS_HEADER } from '../../../src/platform/keys/pass.ts'
import { createTokens, monitoringToken, OPERATOR } from '../../../src/platform/keys/tokens.ts'
import { MARKS } from '../../../src/protocol/stored-definitions.ts'
import { readMarkCopies } from '../../../src/store/directory/mark-copies.ts'
import { ROOT } from '../../runner/files.ts'
import { endProcess, hasEnded, startProcess } from '../child.ts'
import {
  assertHidden,
  checkBroker,
  checkConsole,
  checkEveryPort,
  checkHealth,
  checkHealthWithKeys,
  checkPrometheus,
  checkProxy,
  FAR,
  http,
  rpc,
  SECRET,
} from '../clients/anonymous.ts'
import { basic, checkFullLogin, checkLimitedLogin, connectAs, rpcAs } from '../clients/logins.ts'
import { type Ability, type Ask, checkManagementRights, EVERYTHING, MANAGER } from '../clients/management-rights.ts'
import { packageIsMissing } from '../clients/python-package.ts'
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
async function startCluster(variables: Variables, login = 'app:secret'): Promise<void> {
  const child = startProcess([process.execPath, join(ROOT, 'dist/src/run/launcher/main.js')], { ...BASE, ...variables })
  running.push(child)
  for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (part) => (log += part))
  await waitFor(
    () => open(login).catch(() => null),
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
  await start({})
  await rpc('login', { ...ANA, password: 'her-first-password' })
  const { token } = await rpc('login', { ...ANA, password: 'her-first-password', new_password: ANA.password })
  await stop()
  await start(variables)
  const root = await open('app:secret')
  const shop = await open('clerk:secret', 'shop')
  const publish = (): Promise<unknown> => Promise.all([send(root), send(shop)])
  await publish()
  await root.assertExchange(SECRET, 'direct')
  root.publish(SECRET, SECRET, Buffer.from('unroutable'))
  await send(root, `${SECRET}-gone`)
  const local = connect({
    broker: 'tcp://127.0.0.1:5555',
    key: readClusterKey(join(BASE.DATA_DIR, 'keys')).clientCredentials,
  })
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
  await checkEveryPort()
  assert.equal((await root.checkQueue(SECRET)).messageCount, 1)
  await checkOwnRights(queues[0]!)
  await checkSelfMade(String(token))
  await checkDefinedManagers()
  await checkScrapers(BASE.DATA_DIR)

  await command('backup copy')
  await stop()
  const restored = { ...variables, DATA_DIR: join(home, 'restored') }
  await command('restore copy', restored)
  await start(restored)
  await checkBroker(5555)
  await stop()

  await start({ ...restored, ACCESS: 'keys', AMQP_WITHOUT_TLS: '1' })
  await checkSelfMade(String(token))
  await checkOwnRights(queues[0]!)
  await checkScrapers(restored.DATA_DIR)
  assert.ok(await isRefused('history', { channel: 'open' }, await logIn('reader')))
  await assert.rejects(connectAs('app').call('queues', {}), /takes no login/)
  await checkDefinedManagers()
  const key = readClusterKey(join(restored.DATA_DIR, 'keys'))
  const operator = connect({ broker: 'tcp://127.0.0.1:5555', key: key.clientCredentials })
  await operator.call<string>('login', {
    ...ANA,
    token: createTokens(key).make(ANA.user, OPERATOR, Date.now() + 60_000),
  })
  assert.equal((await http(8080, '/logs', await logIn(ANA.user, ANA.password))).status, 200)
}

/** Calls the management API. */
async function manage(login: string, method: string, path: string, body?: Data): Promise<void> {
  const status = await askAs(login)(method, path, body)
  assert.ok(status < 300, `${method} ${path}: ${status}`)
}

async function addUser(login: string, name: string, tags: string, names: string): Promise<void> {
  await manage(login, 'PUT', `users/${name}`, { password: 'secret', tags })
  await manage(login, 'PUT', `permissions/%2F/${name}`, { configure: names, write: names, read: names })
}

/** Resolves when the stream has begun. `text` is all that it has had until its end. */
async function stream(port: number, path: string, headers = {}): Promise<{ text: Promise<string> }> {
  const [response] = await once(get({ host: FAR, port, path, headers }), 'response')
  assert.equal(response.statusCode, 200, path)
  let all = ''
  response.on('data', (part: Buffer) => (all += part)).on('error', () => {})
  return { text: new Promise((resolve) => response.on('close', () => resolve(all))) }
}

async function readAll<Item>(items: AsyncIterable<Item>, take: (item: Item) => unknown): Promise<void> {
  for await (const item of items) take(item)
}

/** Guests are at work when `close` runs. They must get nothing that is sent afterwards. */
async function checkClosing(close: () => Promise<unknown>): Promise<void> {
  const guest = connect({ broker: `tcp://${FAR}:5555`, proxy: `tcp://${FAR}:5558`, log: { warn() {} } })
  for (const queue of ['jobs', 'posted']) await guest.call('queue.set', { queue })
  const subscriptions = [guest.subscribe('jobs'), guest.subscribe('jobs', { live: true })]
  await Promise.all(subscriptions.map(({ ready }) => ready))
  const socket = new Subscriber({ linger: 0 })
  socket.connect(`tcp://${FAR}:5558`)
  socket.subscribe('')
  let published = ''
  void readAll(socket, (frames) => (published += frames))
  await waitFor(
    async () => (await guest.call('publish', { channel: 'posted', payload: 'first' })) && published.includes('first'),
    'a publication',
  )
  await guest.call('queue.purge', { queue: 'posted' })
  const streams = await Promise.all([
    stream(8080, '/events?channel=jobs'),
    stream(8080, '/live'),
    stream(9111, '/trace'),
  ])
  const refused = [
    guest.call('queue.take', { queue: 'jobs', wait_ms: 20_000 }),
    ...subscriptions.map((one) => readAll(one, (message) => assertHidden(message, 'a subscription'))),
  ].map((one) => assert.rejects(one, /One login for every port/))
  const posted = rpc('queue.take', { queue: 'posted', wait_ms: 20_000 }).catch(String)
  const tail = startProcess([process.execPath, programOf('cli'), 'tail', 'jobs', '--from', '0'], BASE)
  running.push(tail)
  let followed = ''
  tail.stdout!.on('data', (part) => (followed += part))
  await guest.call('queue.set', { queue: 'jobs', paused: true })
  await guest.call('publish', { channel: 'jobs', payload: 'early' })
  await waitFor(() => followed.includes('early'), 'the command to follow')
  await guest.call('queue.purge', { queue: 'jobs' })
  await guest.call('queue.set', { queue: 'jobs', paused: false })

  await close()
  const app = connectAs('app')
  for (const channel of ['jobs', 'posted']) await app.call('enqueue', { channel, payload: SECRET })
  await Promise.all(refused)
  assertHidden([await posted, await Promise.all(streams.map((one) => one.text))], 'an open request')
  await waitFor(() => followed.includes(SECRET), "the command to go on with the cluster's key")
  assertHidden(published, 'a plain subscriber')
  assert.equal(((await app.call('queue.take', { queue: 'posted' })).jobs as Data[]).length, 1)
  socket.close()
  await Promise.all([guest.close(), app.close()])
}

/** Asks for the log and the queues from the first moment of a start on. */
async function checkStart(restart: () => Promise<void>): Promise<void> {
  await Promise.all(running.splice(0).map((child) => endProcess(child, 'SIGTERM')))
  const statuses = new Set<number>()
  let isStarting = true
  const asking = [9100, 9101, 9102, 9103, 9111, 8080].map(async (port) => {
    for (; isStarting; await sleep(50))
      await http(port, '/logs').then(
        ({ status }) => statuses.add(status),
        () => {},
      )
  })
  const guest = connect({ broker: `tcp://${FAR}:5555`, log: { warn() {} } })
  const refused = assert.rejects(guest.call('queues', {}, { deadlineMs: 120_000 }), /One login for every port/)
  await restart()
  isStarting = false
  await Promise.all([...asking, refused])
  await guest.close()
  assert.deepEqual([...statuses], [401])
}

/** A user loses its permissions while it follows a channel, and waits for a job. */
async function checkNarrowing(): Promise<void> {
  const [app, ana] = [connectAs('app'), connectAs('ana')]
  await ana.call('queue.set', { queue: 'ana-late' })
  await ana.call('schedule.set', { schedule: 'ana-daily', channel: 'ana-late', payload: 1, every_ms: 86_400_000 })
  const subscription = ana.subscribe('ana-late')
  await subscription.ready
  const refused = [
    readAll(subscription, (message) => assertHidden(message, 'a subscription')),
    ana.call('queue.take', { queue: 'ana-late', wait_ms: 20_000 }),
  ].map((one) => assert.rejects(one, { reason: 'no_right' }))
  const events = await stream(8080, '/events?channel=ana-late', { authorization: basic('ana:secret') })
  const readSchedules = async (): Promise<string> => JSON.stringify(await app.call('schedules', {}))
  assert.doesNotMatch(await readSchedules(), /"problem"/)
  await manage('app:secret', 'PUT', 'permissions/%2F/ana', { configure: '', write: '', read: '' })
  await app.call('enqueue', { channel: 'ana-late', payload: SECRET })
  await Promise.all(refused)
  assertHidden(await events.text, 'the stream')
  assert.match(await readSchedules(), /its user ..ana.. has lost the permission write/)
  await manage('app:secret', 'DELETE', 'users/ana')
  await assert.rejects(ana.call('queues', {}), /wrong name or password/)
  await Promise.all([app.close(), ana.close()])
}

/** The container begins without users, and gets them as from the manual's `init.sh`. */
async function closing(): Promise<void> {
  await start({})
  await rpc('login', ANA)
  const ended = once(await open(`${ANA.user}:${ANA.password}`), 'close')
  await addUser('guest:guest', 'app', 'administrator', '.*')
  await checkClosing(() => manage('app:secret', 'DELETE', 'users/guest'))
  await ended
  await checkEveryPort()
  await assert.rejects(open(`${ANA.user}:${ANA.password}`), /ACCESS.REFUSED/)
  await assert.rejects(connectAs(ANA.user, ANA.password).call('queues', {}), /wrong name or password/)
  await command('password rui', {}, 'his-own-password')
  await open('rui:his-own-password')
  await connectAs('rui', 'his-own-password').call('users', {})

  await checkStart(() => start({}))
  await checkFullLogin(!packageIsMissing())
  await addUser('app:secret', 'ana', '', '^ana')
  await checkLimitedLogin()
  assert.match(await command('queues'), /posted/)
  assert.match(await command('queues', { DATA_DIR: '' }), /posted/)
  const elsewhere = { BROKER_URL: `tcp://${FAR}:5555`, REF_URL: `tcp://${FAR}:5559`, DATA_DIR: join(home, 'none') }
  assert.match(await command('queues', elsewhere), /One login for every port/)
  const listed = await command('queues', { ...elsewhere, COMPASSO_USER: 'ana', COMPASSO_PASSWORD: 'secret' })
  assert.deepEqual([listed.includes('ana-jobs'), listed.includes('posted')], [true, false])
  await checkNarrowing()

  const key = join(home, 'own.key')
  assert.doesNotMatch(await command(`keys add own --out ${key}`), /keys work only/)
  const withKey = connect({ key })
  await withKey.subscribe('news', { live: true }).ready
  await withKey.call('publish', { channel: 'news', payload: 1 })
}

/** Separate processes, as under `npm start`, with each other way of changing `guest`. */
async function processes(): Promise<void> {
  const variables = {
    ACCESS: 'passwords',
    BIND_HOST: '0.0.0.0',
    AMQP_PORT: '5672',
    AMQP_MANAGEMENT_PORT: '15672',
    REPLICAS: '1',
    BOTS: '1',
  }
  for (const close of [
    () => manage('app:secret', 'DELETE', 'permissions/%2F/guest'),
    () => command('password guest', {}, 'its-own-password'),
  ]) {
    await startCluster(variables, 'guest:guest')
    await addUser('guest:guest', 'app', 'administrator', '.*')
    await waitFor(async () => (await http(8080, '/healthz').catch(() => null))?.status === 200, 'the console')
    await checkClosing(close)
    await checkBroker(5555)
    await checkProxy(5558)
    await checkConsole(8080)
    const newest = async (): Promise<unknown> => (await rpcAs('app:secret', 'publications', { limit: 1 })).position
    const before = JSON.stringify(await newest())
    await waitFor(async () => JSON.stringify(await newest()) !== before, 'the bot to go on')
    await checkStart(() => startCluster(variables))
    await stop()
    rmSync(BASE.DATA_DIR, { recursive: true })
  }
}

/** As under Compose when `.env` is lost. */
async function missing(): Promise<void> {
  const checkClosed = async (warning: RegExp, variables: Variables): Promise<void> => {
    await start(variables)
    for (const login of ['app:guest', 'guest:guest']) await assert.rejects(open(login), /ACCESS.REFUSED/)
    await open('app:secret')
    await checkBroker(5555)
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
  assert.match(JSON.stringify(await rpcAs('app:secret', 'channels', {})), /afterwards/)
  await send(await open('app:secret'))
  await checkEveryPort()
  await stop()
  await start({ ...APP, ACCESS: 'open' })
  assert.notEqual(((await rpc('history', { channel: SECRET })).items as Data[]).length, 0)
  await stop()

  // Their AMQP queue `letters` has no mark that says so, and one message. They have three servers.
  for (const name of ['level-10-stopped', 'level-16-killed']) {
    const variables = { ...APP, DATA_DIR: join(home, name), BIND_HOST: '0.0.0.0', AMQP_PORT: '5672' }
    unpackData(name, variables.DATA_DIR)
    await startCluster({ ...variables, ACCESS: 'passwords' })
    await checkBroker(5555)
    await checkProxy(5558)
    assert.ok(await (await open('app:secret')).get('letters'), name)
    await stop()
  }
}

/** As in docker-compose.yml, the processes reach each other from beyond loopback, and only three have the users. */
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
    start({ ...common, HEALTH_PORT: String(port), ...(['console', 'listener', 'server'].includes(role) && APP) }, role),
  )
  await Promise.all(starts)
  const channel = await open('app:secret')
  await send(channel)
  await checkBroker(5555)
  await checkProxy(5558)
  await checkConsole(8080)
  assert.match((await http(8080, '/queues', await logIn('app'))).text, /hush/)
  await checkFullLogin(false)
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
      await (access.ACCESS === undefined ? checkHealthWithKeys : checkHealth)(9110 + offset)
      await waitFor(
        async () => (await http(9110 + offset, '/metrics', monitoring)).text.includes(SECRET),
        'the metrics',
      )
      if (access.ACCESS === undefined) continue
      await checkBroker(5555 + offset)
      await checkProxy(5558 + offset)
      const app = connect({ broker: `tcp://${FAR}:${5555 + offset}`, user: 'app', password: 'secret' })
      assert.ok(namesIn(await app.call('queues', {})).includes(SECRET))
      await app.close()
    }
    assert.match(await command('queues', own(0)), /hush/)
    await stop()
  }
}

try {
  await { container, closing, processes, missing, cookie, older, compose, nodes }[process.argv[2] as 'nodes']()
} finally {
  await Promise.all(running.map((child) => endProcess(child)))
  rmSync(home, { recursive: true, force: true })
}
process.exit(0)
