/** Stored users, virtual hosts, permissions and policies (D41 to D46). The program `provisioning` adds the faults. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { createUserClients } from '../../../src/console/users/clients.ts'
import '../../../sim/virtual/seam.ts'
import { type Cluster, KEY } from '../../../sim/amqp/cluster/cluster.ts'
import { askManagement } from '../../../sim/amqp/management.ts'
import { createRole } from '../../../sim/virtual/role.ts'
import { Process } from '../../../sim/virtual/scheduler.ts'
import type { StoredDefinitions } from '../../../src/amqp/listener/definitions/stored/stored.ts'
import { loadUsers } from '../../../src/console/users/users.ts'
import { loadConfig } from '../../../src/platform/config/config.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { FROZEN } from '../../../src/protocol/frozen.ts'
import { AT_LEAST_ONCE, deadTo, KINDS, range, type Scene, SETTLE_MS, virtualTest } from '../../support/virtual.ts'

const ALL = { configure: '.*', write: '.*', read: '.*' }
const APP = { amqpDefaults: { user: 'app', password: 'secret' }, login: 'app:secret' }
const REFUSED = /403/
const NO_VHOST = /ConnectionClose/
const policy = (definition: Data, pattern = '^q$') => ({ vhost: '/', name: 'p', pattern, definition })
const TO_DEAD = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'dead' }

function inForce({ cluster }: Scene): StoredDefinitions {
  const { standing } = cluster.active!.listener!
  return standing.is === 'active' ? standing.vhosts.stored : assert.fail()
}

/** Runs the work in the process of the active listener. */
async function stored<Result>(scene: Scene, work: (stored: StoredDefinitions) => Promise<Result>): Promise<Result> {
  const [result] = await scene.cluster.active!.process.run(() => Promise.allSettled([work(inForce(scene))]))
  if (result.status === 'rejected') throw result.reason
  return result.value
}

async function addUser(scene: Scene, name: string, vhost = '/'): Promise<void> {
  await stored(scene, (all) => all.put('users', { name, password: 'pw' }))
  await stored(scene, (all) => all.put('permissions', { user: name, vhost, ...ALL }))
}

async function restart(cluster: Cluster, settings: Partial<Pick<Cluster, 'amqpDefaults' | 'definitions'>> = {}) {
  Object.assign(cluster, settings)
  cluster.listeners[0]!.process.kill()
  cluster.startListener(0)
  while (cluster.active === undefined) await sleep(1)
}

const routesOf = async ({ client }: Scene) => (await client.call('routes', {})).routes as { value: Data }[]

virtualTest('guest stays beside a new user until it is deleted, also if no user is left', {}, async (scene) => {
  await addUser(scene, 'ana')
  await stored(scene, (all) => all.put('vhosts', { name: 'shop' }))
  await restart(scene.cluster)
  const [guest] = await Promise.all([scene.open(0, 'guest:guest', 'shop'), scene.open(0, 'ana:pw')])
  const closed = once(guest.connection, 'close')
  assert.equal(await stored(scene, (all) => all.delete('users', { name: 'guest' })), true)
  assert.match(`${await closed}`, /320.*user 'guest' is deleted/)
  await stored(scene, (all) => all.delete('users', { name: 'ana' }))
  await restart(scene.cluster)
  for (const login of ['guest:guest', 'ana:pw']) await assert.rejects(scene.open(0, login), REFUSED)
})

virtualTest('a transient exchange lasts once a policy leads it to a replicated queue (D51)', {}, async (scene) => {
  await scene.declare({ q: {} })
  await scene.channel.bindQueue('q', 'amq.fanout', '')
  for (const name of ['front', 'back']) await scene.channel.assertExchange(name, 'fanout', { durable: false })
  await scene.channel.bindExchange('back', 'front', '')
  await stored(scene, (all) => all.put('policies', policy({ 'alternate-exchange': 'amq.fanout' }, '^(front|back)$')))
  const { channel, drain } = await scene.restart()
  for (const name of ['front', 'back']) channel.publish(name, '', Buffer.from(name))
  assert.deepEqual(await drain('q'), ['front', 'back'])
})

virtualTest('a change of a policy reviews only the names that its old or new pattern matches', {}, async (scene) => {
  await scene.declare({ old: {}, new: {}, other: {} })
  await stored(scene, (all) => all.put('policies', { ...policy({ 'max-length': 9 }, '^other$'), name: 'bystander' }))
  await stored(scene, (all) => all.put('policies', policy({ 'max-length': 1 }, '^old$')))
  const [bystander, asked] = [scene.vhost().defined.policies[0]!, new Set<string>()]
  const { matches } = bystander
  bystander.matches = (name) => asked.add(name) && matches(name)
  await stored(scene, (all) => all.put('policies', policy({ 'max-length': 1 }, '^new$')))
  assert.deepEqual([...asked], ['old', 'new'])
  const lengths = [...scene.vhost().queues.values()].map(({ settings }) => settings.arguments['x-max-length'])
  assert.deepEqual(lengths, [undefined, 1, 9])
})

const TO_FANOUT = policy({ 'alternate-exchange': 'amq.fanout' }, '^front')

virtualTest(
  'at the cap of routes, no policy gives an alternate to an exchange that is not stored',
  {},
  async (scene) => {
    await scene.declare({ q: {} })
    await scene.channel.bindQueue('q', 'amq.fanout', '')
    await scene.channel.bindQueue('q', 'amq.direct', 'unused')
    await scene.channel.assertExchange('front', 'direct', { durable: false })
    await stored(scene, (all) => all.put('policies', { ...TO_FANOUT, pattern: '^none$' }))
    scene.cluster.override(FROZEN.routes, { count: (await routesOf(scene)).length })
    const put = () => stored(scene, (all) => all.put('policies', TO_FANOUT))
    await assert.rejects(put(), /PRECONDITION_FAILED.*gives an alternate must be stored.*delete unused/)
    assert.equal(inForce(scene).list('policies')[0]!.pattern, '^none$')
    await scene.channel.assertExchange('front-2', 'direct', { durable: false })
    await scene.channel.deleteExchange('front-2')
    await scene.channel.unbindQueue('q', 'amq.direct', 'unused')
    await put()
    await assert.rejects((await scene.newChannel()).assertExchange('front-2', 'direct', { durable: false }), /406/)
    const { channel, drain } = await scene.restart()
    channel.publish('front', '', Buffer.from('kept'))
    assert.deepEqual(await drain('q'), ['kept'])
  },
)

virtualTest('an exchange that is declared while its policy is being stored lasts too', {}, async (scene) => {
  await scene.declare({ q: {} })
  await scene.channel.bindQueue('q', 'amq.fanout', '')
  scene.delayRequest('alternate-exchange', 50)
  const putting = stored(scene, (all) => all.put('policies', TO_FANOUT))
  await sleep(10)
  assert.deepEqual(inForce(scene).list('policies'), [])
  await scene.channel.assertExchange('front', 'direct', { durable: false })
  await putting
  const { channel, drain } = await scene.restart()
  channel.publish('front', '', Buffer.from('kept'))
  assert.deepEqual(await drain('q'), ['kept'])
})

virtualTest("guest's permissions and password can change, and an export never locks it out", {}, async (scene) => {
  await scene.declare({ q: {} })
  await stored(scene, (all) => all.import(all.export()))
  await stored(scene, (all) => all.put('users', all.find('users', { name: 'guest' })!))
  assert.deepEqual(await routesOf(scene).then((all) => all.map(({ value }) => value.kind)), ['queue'])
  await stored(scene, (all) => all.put('permissions', { user: 'guest', vhost: '/', ...ALL, read: '' }))
  await assert.rejects((await scene.open()).drain('q'), /read access to queue 'q'/)
  await assert.rejects((await scene.restart()).drain('q'), /read access to queue 'q'/)
  await stored(scene, (all) => all.put('users', { name: 'guest', password: 'better' }))
  await restart(scene.cluster)
  await assert.rejects(scene.open(), REFUSED)
  await (await scene.open(0, 'guest:better')).send('q', 'allowed')
})

virtualTest('a user of the settings ends the built-in guest, with its stored permissions', {}, async (scene) => {
  await stored(scene, (all) => all.put('users', { name: 'guest', tags: 'monitoring' }))
  await restart(scene.cluster, { definitions: { users: [{ name: 'guest', password: 'x' }] } })
  await assert.rejects(scene.open(), REFUSED)
  await assert.rejects(scene.open(0, 'guest:x'), NO_VHOST)
})

const OF_ANA = { user: 'ana', vhost: '/' }
const TOPICS = { ...OF_ANA, exchange: 'amq.topic', write: '^{username}', read: '.*' }
const NARROWINGS: Record<string, (all: StoredDefinitions) => Promise<unknown>> = {
  'cleared permissions': (all) => all.delete('permissions', OF_ANA),
  'another pattern': (all) => all.put('permissions', { ...OF_ANA, ...ALL, read: '^other$' }),
  'an empty pattern': (all) => all.put('permissions', { ...OF_ANA, ...ALL, read: '' }),
  'an import': (all) => all.import({ permissions: [{ ...OF_ANA, ...ALL, read: '^other$' }] }),
  'new topic permissions': (all) => all.put('topic_permissions', TOPICS),
  'imported topic permissions': (all) => all.import({ topic_permissions: [TOPICS] }),
}

for (const [how, narrow] of Object.entries(NARROWINGS))
  virtualTest(`after ${how}, only that user's connections in that vhost close`, {}, async (scene) => {
    await stored(scene, (all) => all.put('vhosts', { name: 'shop' }))
    for (const vhost of ['/', 'shop']) await addUser(scene, 'ana', vhost)
    const [ana, elsewhere] = await Promise.all([scene.open(0, 'ana:pw'), scene.open(0, 'ana:pw', 'shop')])
    await scene.declare({ q: {} })
    const got = await ana.collect('q')
    const reasons: string[] = []
    ana.connection.once('close', (error) => reasons.push(`${error}`))
    await stored(scene, narrow)
    await scene.send('q', 'later')
    await sleep(SETTLE_MS)
    assert.deepEqual(got, [])
    assert.match(`${reasons}`, /320.*permissions of user 'ana' in vhost '\/' were changed/)
    assert.deepEqual(await scene.drain('q'), ['later'])
    await elsewhere.declare({ q: {} })
  })

virtualTest('permissions that stay the same or surely widen close no connection', {}, async (scene) => {
  await addUser(scene, 'ana')
  await scene.declare({ q: {} })
  const few = { ...OF_ANA, configure: '', write: '^amq', read: '^q$' }
  await stored(scene, (all) => all.import({ permissions: [few], topic_permissions: [TOPICS] }))
  const ana = await scene.open(0, 'ana:pw')
  const got = await ana.collect('q')
  const other = await ana.newChannel()
  other.publish('amq.topic', 'ana.1', Buffer.of())
  await other.waitForConfirms()
  other.publish('amq.topic', 'rui.1', Buffer.of())
  assert.match(`${await once(other, 'error')}`, /write access to topic 'rui.1'/)
  await stored(scene, async (all) => {
    await all.import(all.export())
    await all.put('permissions', { ...few, configure: '^own', write: '.*' })
    await all.delete('topic_permissions', TOPICS)
  })
  await ana.declare({ own: {} })
  await ana.send('q', 'still')
  await sleep(SETTLE_MS)
  assert.equal(got.length, 1)
})

virtualTest('a passive declaration needs one permission, and a dead-letter key its topic', {}, async (scene) => {
  await addUser(scene, 'ana')
  const names = ['configure', 'write', 'read', 'foreign']
  for (const name of names) await scene.declare({ [name]: {} })
  for (const name of names) await scene.channel.assertExchange(name, 'direct')
  const permissions = [{ ...OF_ANA, configure: '^(configure|own)', write: '^(write|amq)', read: '^(read|own)' }]
  await stored(scene, (all) => all.import({ permissions, topic_permissions: [TOPICS] }))
  const { channel, newChannel } = await scene.open(0, 'ana:pw')
  for (const name of names.slice(0, 3)) await Promise.all([channel.checkQueue(name), channel.checkExchange(name)])
  for (const name of ['foreign', 'missing']) {
    await assert.rejects((await newChannel()).checkQueue(name), /403.*configure access to queue/)
    await assert.rejects((await newChannel()).checkExchange(name), /403.*configure access to exchange/)
  }
  const declare = (key: string) =>
    channel.assertQueue(`own-${key}`, { deadLetterExchange: 'amq.topic', deadLetterRoutingKey: key })
  await declare('ana')
  await assert.rejects(declare('rui'), /403.*write access to topic 'rui'/)
})

virtualTest('a user with the name of a deleted one has none of its rights', {}, async (scene) => {
  await addUser(scene, 'ana')
  await stored(scene, (all) => all.delete('users', { name: 'ana' }))
  await stored(scene, (all) => all.put('users', { name: 'ana', password: 'pw' }))
  await assert.rejects(scene.open(0, 'ana:pw'), NO_VHOST)
  await restart(scene.cluster)
  await assert.rejects(scene.open(0, 'ana:pw'), NO_VHOST)
})

virtualTest('missing variables keep the stored user, and given ones win', APP, async (scene) => {
  const { cluster, open } = scene
  for (const amqpDefaults of [{ user: 'app' }, {}, { user: 'other' }]) {
    await restart(cluster, { amqpDefaults })
    for (const login of ['app:guest', 'guest:guest', 'other:guest']) await assert.rejects(open(0, login), REFUSED)
    await open(0, 'app:secret')
  }
  assert.match(cluster.trace.join(), /RABBITMQ_DEFAULT_PASS is missing for .*app.*names a user any more/)
  await restart(cluster, { amqpDefaults: {} })
  await stored(scene, (all) => all.put('users', { name: 'app', password: 'reset' }))
  assert.equal(inForce(scene).missingSettings, null)
  await open(0, 'app:reset')
  await restart(cluster, { amqpDefaults: { user: 'app', password: 'new' } })
  await assert.rejects(open(0, 'app:reset'), REFUSED)
  await restart(cluster, { amqpDefaults: { user: 'next', password: 'new' } })
  await assert.rejects(open(0, 'app:new'), REFUSED)
})

const FILE = {
  vhosts: [{ name: 'shop' }],
  users: ['ana', 'rui'].map((name) => ({ name, password: 'pw' })),
  permissions: ['ana', 'rui'].map((user) => ({ user, vhost: '/', ...ALL })),
  policies: [policy({ 'max-length': 1 })],
}

virtualTest(
  'an entry that leaves the file is removed, but a missing file removes nothing',
  { definitions: FILE, login: 'ana:pw' },
  async (scene) => {
    const { cluster, open } = scene
    await addUser(scene, 'eva', 'shop')
    const { length } = cluster.log.lines
    await restart(cluster)
    assert.equal(cluster.log.lines.length, length + 1, 'an unchanged file writes nothing')
    const exported = inForce(scene).export()
    await restart(cluster, { definitions: {} })
    assert.deepEqual(inForce(scene).export(), exported)
    await restart(cluster, { definitions: { users: FILE.users.slice(0, 1) } })
    await restart(cluster, { definitions: {} })
    await assert.rejects(open(0, 'rui:pw'), REFUSED)
    await assert.rejects(open(0, 'ana:pw'), NO_VHOST)
    await open(0, 'eva:pw', 'shop')
    assert.deepEqual(inForce(scene).list('policies'), [])
  },
)

virtualTest(
  'after new passwords, further starts without the settings keep permissions and policies',
  { ...APP, definitions: FILE },
  async (scene) => {
    const { cluster, open } = scene
    await restart(cluster, { amqpDefaults: {}, definitions: {} })
    const names = ['app', 'ana', 'rui']
    for (const name of names) await stored(scene, (all) => all.put('users', { name, password: 'reset' }))
    const exported = inForce(scene).export()
    await restart(cluster)
    assert.deepEqual(inForce(scene).export(), exported)
    assert.equal(inForce(scene).missingSettings, null)
    for (const name of names) await open(0, `${name}:reset`)
  },
)

virtualTest('variables that return give back no rights that an operator has taken', APP, async (scene) => {
  await stored(scene, (all) => all.put('users', { name: 'app', tags: 'monitoring' }))
  await restart(scene.cluster, { amqpDefaults: {} })
  await stored(scene, (all) => all.put('users', { name: 'app', password: 'reset' }))
  await stored(scene, (all) => all.put('permissions', { user: 'app', vhost: '/', ...ALL, configure: '' }))
  await restart(scene.cluster, { amqpDefaults: APP.amqpDefaults })
  const { declare } = await scene.open(0, 'app:secret')
  assert.deepEqual(inForce(scene).find('users', { name: 'app' })!.tags, ['monitoring'])
  await assert.rejects(declare({ q: {} }), /configure access/)
})

virtualTest(
  'the log names the users and policies that a start removes',
  { ...APP, definitions: FILE },
  async (scene) => {
    const { cluster, open } = scene
    const warnings = (): string[] => cluster.trace.filter((line) => /no longer name/.test(line))
    await stored(scene, (all) => all.put('permissions', { user: 'app', vhost: 'shop', ...ALL }))
    await restart(cluster)
    assert.deepEqual(warnings(), [])
    await restart(cluster, { amqpDefaults: {}, definitions: { ...FILE, policies: [] } })
    await assert.rejects(open(0, 'app:secret'), REFUSED)
    await restart(cluster)
    assert.equal(warnings().length, 1)
    for (const removed of ["user 'app'", "the permissions of 'app' in vhost 'shop'", "policy 'p' in vhost '/'"])
      assert.ok(warnings()[0]!.includes(removed), `${warnings()}`)
  },
)

virtualTest('what the settings name cannot be changed', { ...APP, definitions: FILE }, async (scene) => {
  await stored(scene, async (all) => {
    await assert.rejects(all.put('users', { name: 'ana', password: 'x' }), /the definitions file names user 'ana'/)
    await assert.rejects(all.put('users', { name: 'app', password: 'x' }), /variables name user 'app'.* recreate/)
    await assert.rejects(all.delete('policies', { vhost: '/', name: 'p' }), /the definitions file names policy 'p'/)
    await assert.rejects(all.delete('vhosts', { name: '/' }), /cannot be deleted/)
    assert.equal(await all.put('users', { name: 'ana', password: 'pw' }), false)
    assert.deepEqual(await all.import({ ...FILE, ...all.export() }), [])
    assert.match(`${await all.import({ users: [{ name: 'app', password: 'x' }] })}`, /^skipped/)
    await all.put('users', { name: 'app', tags: 'administrator,management' })
    await all.put('permissions', { user: 'app', vhost: '/', ...ALL, configure: '^a' })
  })
  const { declare } = await scene.restart()
  await assert.rejects(declare({ q: {} }), /configure access/)
  assert.deepEqual(inForce(scene).find('users', { name: 'app' })!.tags, ['administrator', 'management'])
})

virtualTest('bad entries and caps change nothing', { limits: { storedDefinitions: 6, vhosts: 2 } }, async (scene) => {
  await stored(scene, async (all) => {
    const users = [{ name: 'ana' }]
    const refusals: [Data, RegExp][] = [
      [{ users, permissions: [{ user: 'ana', vhost: 'none', ...ALL }] }, /NOT_FOUND - no vhost 'none'/],
      [{ permissions: [{ user: 'ana', vhost: '/', ...ALL }] }, /NOT_FOUND - no user 'ana'/],
      [{ users, permissions: [{ user: 'ana', vhost: '/', ...ALL, read: '(' }] }, /not a regular expression/],
      [{ users, policies: [policy({ 'max-length-bytes': 1 })] }, /does not support this key/],
      [{ users, policies: [policy({}, 'x'.repeat(40_000))] }, /an entry/],
      [{ users: [{ name: 'a\nb' }] }, /one line/],
      [{ users: 'ana' }, /must be a list/],
      [{ vhosts: [{ name: 'a', default_queue_type: 'stream' }] }, /default_queue_type/],
      [{ vhosts: [{ name: 'a' }, { name: 'b' }] }, /3 virtual hosts, .* at most 2/],
      [{ users: range(4).map((name) => ({ name })) }, /at most 6 .*delete/],
    ]
    for (const [file, why] of refusals) await assert.rejects(all.import(file), why)
  })
  assert.deepEqual(await routesOf(scene), [])
  await stored(scene, async (all) => {
    await all.put('vhosts', { name: 'a' })
    await assert.rejects(all.put('vhosts', { name: 'b' }), /at most 2 virtual hosts; delete/)
    await all.delete('vhosts', { name: 'a' })
    await all.import({ users: range(3).map((name) => ({ name })) })
    await all.put('users', { name: '0', password: 'a change needs no room' })
    await all.delete('users', { name: '0' })
    await all.put('users', { name: '3' })
  })
})

virtualTest(
  'a file beyond the cap applies, and still keeps guest out when it is missing',
  { definitions: FILE, login: 'ana:pw', limits: { storedDefinitions: 3 } },
  async (scene) => {
    assert.match(scene.cluster.trace.join(), /are not stored/)
    await restart(scene.cluster, { definitions: {} })
    await assert.rejects(scene.open(0, 'guest:guest'), REFUSED)
  },
)

virtualTest('an import of thousands of entries is stored whole', {}, async (scene) => {
  const users = range(1500).map((name) => ({ name, password: name }))
  const permissions = users.map(({ name }) => ({ user: name, vhost: '/', ...ALL }))
  await stored(scene, (all) => all.import({ users, permissions }))
  await restart(scene.cluster)
  for (const name of ['0', '1499']) await scene.open(0, `${name}:${name}`)
})

virtualTest('no write of a long import gives permissions without their topic permissions', {}, async (scene) => {
  const users = range(400).map((name) => ({ name, password: 'pw' }))
  const permissions = users.map(({ name }) => ({ user: name, vhost: '/', ...ALL }))
  const topics = users.map(({ name }) => ({ user: name, vhost: '/', exchange: 'amq.topic', write: '', read: '' }))
  const importing = stored(scene, (all) => all.import({ users, permissions, topic_permissions: topics }))
  const granted = () => users.flatMap(({ name }) => inForce(scene).users.get(name)?.permissions.get('/') ?? [])
  while (granted().length === 0) await sleep(0.1)
  assert.deepEqual([...new Set(granted().map(({ topics }) => topics.size))], [1])
  await importing
})

virtualTest('no line has a password or its hash (D42)', APP, async (scene) => {
  await addUser(scene, 'ana')
  const lines = JSON.stringify(scene.cluster.log.lines)
  for (const { password_hash: hash } of inForce(scene).list('users'))
    for (const form of ['base64', 'base64url', 'hex'] as const)
      assert.ok(!lines.includes(Buffer.from(hash as string, 'base64').toString(form)))
  assert.doesNotMatch(lines, /secret|"pw"|password/)
})

virtualTest('a listener without knows gets a term only until something is provisioned (D44)', APP, async (scene) => {
  const { cluster, client } = scene
  const hold = (fields: Data = {}) => client.call<string>('listener.hold', { name: 'old', ...fields })
  const stop = async () => {
    cluster.listeners[0]!.stop()
    await sleep(3000)
  }
  await stop()
  assert.equal((await hold()).held, true)
  await restart(cluster)
  await addUser(scene, 'ana')
  assert.equal((await hold()).held, false, 'it may still challenge, as a standby must')
  await stop()
  await assert.rejects(hold(), /upgrade it/)
  assert.equal((await hold({ knows: 18 })).held, true)
})

virtualTest('a replaced listener admits no deleted user', { listeners: 2 }, async (scene) => {
  const { cluster } = scene
  await addUser(scene, 'ana')
  const [first, second] = cluster.listeners.map(({ process }) => process)
  cluster.network.separate([first!], [...cluster.brokers, second!], 20_000)
  const { listener } = cluster.listeners[1]!
  while (listener!.standing.is !== 'active') await sleep(1)
  const { stored: all } = listener!.standing.vhosts
  await second!.run(() => all.delete('users', { name: 'ana' }))
  await assert.rejects(scene.open(0, 'ana:pw'))
})

for (const outageTimeoutMs of [0, 5000])
  virtualTest(
    `after 30 s without a majority, a listener's console admits only the users of the settings (${outageTimeoutMs})`,
    { ...APP, listeners: 2, hasManagement: true, outageTimeoutMs },
    async (scene) => {
      const { cluster } = scene
      await stored(scene, (all) => all.put('users', { name: 'ana', password: 'secret', tags: 'administrator' }))
      const [first, second] = cluster.listeners
      const logIn = async (user: string) =>
        (await askManagement(first!, '/session', '', 'POST', { user, password: 'secret' })).status
      cluster.network.separate([first!.process], [...cluster.brokers, second!.process], 60_000)
      while (second!.listener!.standing.is !== 'active') await sleep(1)
      assert.equal((await askManagement(second!, '/api/users/ana', APP.login, 'DELETE')).status, 204)
      assert.equal((await askManagement(first!, '/api/whoami', 'ana:secret')).status, 503)
      await sleep(30_000)
      assert.deepEqual([await logIn('ana'), await logIn('app')], [503, 200])
      await sleep(60_000)
      assert.equal(await logIn('ana'), 401)
    },
  )

virtualTest('a console that is cut off ends the session of an added user, until it is back', APP, async (scene) => {
  const { cluster } = scene
  await addUser(scene, 'ana')
  const own = new Process(cluster.scheduler, 'console')
  const config = { ...loadConfig({ ACCESS: 'passwords' }), amqpDefaults: APP.amqpDefaults }
  const users = await own.run(
    async () => loadUsers(createRole(config, KEY, assert.fail), cluster.connect(), createUserClients(assert.fail))!,
  )
  const ask = async (work: () => Promise<unknown>) =>
    own.run(() => work().then((answer) => (answer ? 'admitted' : 'refused'), String))
  const { token } = (await own.run(() => users.logIn('ana', 'pw')))!
  cluster.network.separate([own], cluster.brokers, 60_000)
  assert.equal(await ask(() => users.ofToken(token)), 'admitted')
  await sleep(30_000)
  for (const work of [() => users.ofToken(token), () => users.named('ana'), () => users.logIn('ana', 'pw')])
    assert.match(await ask(work), /the cluster does not answer/)
  assert.equal(await ask(() => users.logIn('app', 'secret')), 'admitted')
  await sleep(60_000)
  assert.equal(await ask(() => users.ofToken(token)), 'admitted')
})

async function fillShop(scene: Scene) {
  await stored(scene, (all) => all.put('vhosts', { name: 'shop' }))
  await stored(scene, (all) => all.put('policies', { ...policy({ 'max-length': 9 }), vhost: 'shop' }))
  await addUser(scene, 'ana', 'shop')
  const shop = await scene.open(0, 'ana:pw', 'shop')
  await shop.declare({ q: deadTo('dead'), dead: {}, own: { exclusive: true } })
  await shop.channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } })
  await shop.channel.bindQueue('q', 'later', '')
  await shop.channel.bindExchange('amq.topic', 'amq.fanout', '')
  shop.channel.publish('later', '', Buffer.from('late'), { headers: { 'x-delay': 60_000 } })
  await shop.send('q', 'held', 'ready')
  await shop.get('q')
  return shop
}

async function assertNoShop(scene: Scene): Promise<void> {
  await assert.rejects(scene.open(0, 'guest:guest', 'shop'), NO_VHOST)
  assert.doesNotMatch(JSON.stringify([await routesOf(scene), await scene.client.call('queues', {})]), /shop/)
  assert.deepEqual(scene.vhost().common.totals, { exchanges: 0, bindings: 0, memoryQueues: 0, dropping: 0 })
  await stored(scene, (all) => all.put('vhosts', { name: 'shop' }))
  await assert.rejects(scene.open(0, 'ana:pw', 'shop'), NO_VHOST)
  const { declare, drain } = await scene.open(0, 'guest:guest', 'shop')
  await declare({ q: {} })
  assert.deepEqual(await drain('q'), [])
}

virtualTest('a deleted virtual host closes its connections, and leaves nothing', {}, async (scene) => {
  const closed = once((await fillShop(scene)).connection, 'close')
  await stored(scene, (all) => all.delete('vhosts', { name: 'shop' }))
  assert.match(`${await closed}`, /320.*vhost 'shop' is deleted/)
  await assertNoShop(scene)
})

virtualTest('a virtual host is deleted with its waiting dead letters, and those under way', {}, async (scene) => {
  const shop = await fillShop(scene)
  const expiring = { ...AT_LEAST_ONCE, messageTtl: 0 }
  await shop.declare({
    short: { maxLength: 1, overflow: 'reject-publish' },
    blocked: { ...deadTo('short'), ...expiring },
    unrouted: { ...deadTo('nowhere'), ...expiring },
    late: { ...deadTo('short'), ...expiring, messageTtl: 1000 },
  })
  for (const queue of ['blocked', 'unrouted', 'late']) await shop.send(queue, ...range(200))
  await sleep(990)
  await stored(scene, (all) => all.delete('vhosts', { name: 'shop' }))
  await assertNoShop(scene)
})

virtualTest('the next term ends the deletion of a virtual host (D46)', {}, async (scene) => {
  const { cluster } = scene
  await fillShop(scene)
  void stored(scene, (all) => all.delete('vhosts', { name: 'shop' }))
  while (!JSON.stringify(cluster.log.lines.at(-1)).includes('isDeleted')) await sleep(0.1)
  await restart(cluster)
  await assertNoShop(scene)
})

for (const [kind, options] of KINDS) {
  virtualTest(`a new policy makes dead letters of messages that were delivered before (${kind})`, {}, async (scene) => {
    await scene.declare({ q: options, dead: {} })
    const large = 'x'.repeat(300_000)
    await scene.sendWith('q', 'first', { headers: { trace: 'kept' } })
    await scene.send('q', large, 'third')
    await scene.get('q')
    await scene.get('q')
    await stored(scene, (all) => all.put('policies', policy(TO_DEAD)))
    scene.channel.nack(await scene.get('q'), true, false)
    await sleep(5 * SETTLE_MS)
    const { content, properties } = await scene.get('dead')
    assert.deepEqual([`${content}`, properties.headers!.trace], ['first', 'kept'])
    assert.deepEqual(await scene.drain('dead'), [large, 'third'])
  })

  virtualTest(`a policy applies to a backlog, and ends when it is deleted (${kind})`, {}, async (scene) => {
    await scene.declare({ q: options, dead: {} })
    await scene.send('q', ...range(4))
    await stored(scene, (all) => all.put('policies', policy({ 'max-length': 2, ...TO_DEAD })))
    await sleep(SETTLE_MS)
    assert.deepEqual(await scene.drain('dead'), ['0', '1'])
    await stored(scene, (all) => all.put('policies', policy({ 'message-ttl': 1000, ...TO_DEAD })))
    await sleep(3000)
    assert.deepEqual(await scene.drain('dead'), ['2', '3'])
    await scene.send('q', ...range(4))
    await stored(scene, (all) => all.delete('policies', { vhost: '/', name: 'p' }))
    await sleep(3000)
    await scene.declare({ q: options })
    assert.deepEqual(await scene.drain('q'), range(4))
  })
}

virtualTest('a policy that ends while its limit drops messages loses none', {}, async (scene) => {
  await scene.declare({ q: {}, dead: {} })
  for (const ms of [0, 2, 4, 6, 8, 12]) {
    await scene.send('q', ...range(30))
    await stored(scene, (all) => all.put('policies', policy({ 'max-length': 1, ...TO_DEAD })))
    await sleep(ms)
    await stored(scene, (all) => all.delete('policies', { vhost: '/', name: 'p' }))
    await sleep(SETTLE_MS)
    assert.deepEqual([...(await scene.drain('dead')), ...(await scene.drain('q'))], range(30), `after ${ms} ms`)
  }
})

virtualTest('a policy gives an existing exchange an alternate one, and deletes an unused queue', {}, async (scene) => {
  await scene.declare({ q: {}, unused: {} })
  await scene.channel.assertExchange('x', 'direct')
  await scene.channel.bindQueue('q', 'amq.fanout', '')
  await stored(scene, (all) => all.put('policies', policy({ 'alternate-exchange': 'amq.fanout' }, '^x$')))
  const value = { pattern: '^unused$', 'apply-to': 'queues', definition: { expires: 1000 } }
  await stored(scene, (all) => all.put('parameters', { vhost: '/', component: 'operator_policy', name: 'o', value }))
  scene.channel.publish('x', 'unbound', Buffer.from('caught'))
  await sleep(10_000)
  assert.deepEqual([await scene.drain('q'), scene.exists('unused')], [['caught'], false])
})

virtualTest('the stored definitions of level 18 open', {}, async (scene) => {
  const { cluster, client } = scene
  const path = new URL('../../../../test/vectors/listener-routes-definitions.jsonl', import.meta.url)
  const lines = readFileSync(path, 'utf8').trim().split('\n')
  cluster.listeners[0]!.stop()
  await sleep(3000)
  const { term } = await client.call<string>('listener.hold', { name: 'fixture' })
  await client.call<string>('routes.set', { term, routes: lines.map((line) => JSON.parse(line)) })
  await restart(cluster)
  await assert.rejects(scene.open(0, 'guest:guest'), REFUSED)
  await assert.rejects(scene.open(0, 'foreign:pw'), REFUSED)
  await Promise.all([scene.open(0, 'app:secret'), scene.open(0, 'ana:pw')])
  const { declare, vhost } = { ...(await scene.open(0, 'eva:pw', 'shop')), vhost: 'shop' }
  await declare({ q: {} })
  await stored(scene, async (all) => {
    assert.deepEqual(all.lockedOut, ['foreign'])
    assert.deepEqual(all.vhostNames.sort(), ['/', vhost])
    assert.deepEqual(all.find('users', { name: 'app' })!.tags, ['monitoring'])
    assert.equal(all.users.get('eva')!.permissions.get(vhost)!.topics.size, 1)
    assert.deepEqual(all.rulesOf('/').policies[0]!.arguments, { 'x-max-length': 1 })
    const { policies, prefersQuorum } = all.rulesOf(vhost)
    assert.deepEqual([policies[0]!.isOperators, prefersQuorum], [true, true])
  })
})
