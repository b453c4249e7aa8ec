/** Writes to the management API under faults (D47 to D50). e2e/listener/provisioning compares them with RabbitMQ's. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import '../../../sim/virtual/seam.ts'
import { MANAGEMENT_OFFSET } from '../../../sim/amqp/cluster/cluster.ts'
import { VirtualSocket } from '../../../sim/virtual/network.ts'
import { LISTENER_LIMITS } from '../../../src/amqp/listener/limits.ts'
import { deadTo, IN_MEMORY, KINDS, range, type Scene, SETTLE_MS, virtualTest } from '../../support/virtual.ts'

const ON = { hasManagement: true }
const GUEST = `Basic ${Buffer.from('guest:guest').toString('base64')}`

/** It goes to the last listener, and nothing of the answer is read yet. */
function begin({ cluster }: Scene, request: string, body: object | string = '', more: object = {}): VirtualSocket {
  const [[method, path], text] = [request.split(' '), typeof body === 'string' ? body : JSON.stringify(body)]
  const headers = { authorization: GUEST, 'content-length': Buffer.byteLength(text), ...more }
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`)
  const socket = VirtualSocket.connect({ port: cluster.listeners.at(-1)!.port + MANAGEMENT_OFFSET })
  socket.on('error', () => {}).write(`${method} /api/${path} HTTP/1.0\r\n${lines.join('')}\r\n${text}`)
  return socket
}

/** @returns the status and the body, or nothing if the connection has ended without an answer */
async function answerOn(socket: VirtualSocket): Promise<string> {
  const chunks: Buffer[] = []
  await new Promise((resolve) => socket.on('data', (chunk: Buffer) => chunks.push(chunk)).once('close', resolve))
  return String(Buffer.concat(chunks)).replace(/^HTTP\S+ (\d+).*?\r\n\r\n/s, '$1 ')
}

const ask = (...request: Parameters<typeof begin>): Promise<string> => answerOn(begin(...request))
const getting = (ackmode: string, count = 100) => ({ count, ackmode, encoding: 'auto' })
const to = (routing_key: string, payload: string, properties = {}) => ({
  routing_key,
  payload,
  properties,
  payload_encoding: 'string',
})
const PUBLISH = 'POST exchanges/%2F/amq.default/publish'
const payloadsIn = (answer: string): string[] => [...answer.matchAll(/"payload":"(.*?)"/g)].map(([, text]) => text!)

virtualTest('what a standby has answered outlives the active listener', { ...ON, listeners: 2 }, async (scene) => {
  while (scene.cluster.listeners[1]!.listener?.standing.is !== 'standby') await sleep(10)
  assert.equal(await ask(scene, 'PUT exchanges/%2F/shop', { type: 'fanout', durable: true }), '201 ')
  assert.equal(await ask(scene, 'PUT queues/%2F/q', { durable: true }), '201 ')
  assert.equal(await ask(scene, 'POST bindings/%2F/e/shop/q/q'), '201 ')
  for (const text of ['a', 'b']) await ask(scene, 'POST exchanges/%2F/shop/publish', to('', text))
  assert.deepEqual(payloadsIn(await ask(scene, 'POST queues/%2F/q/get', getting('ack_requeue_false', 1))), ['a'])
  scene.cluster.listeners[0]!.process.kill()
  while (scene.cluster.active === undefined) await sleep(10)
  assert.equal(await ask(scene, 'POST exchanges/%2F/shop/publish', to('', 'c')), '200 {"routed":true}')
  const texts = await (await scene.open(1)).drain('q')
  assert.deepEqual(
    texts.map((text) => text[0]),
    ['b', 'c'],
  )
})

virtualTest('the API neither changes nor deletes a protected user', ON, async (scene) => {
  assert.equal(await ask(scene, 'PUT users/operator', { password: 'pw', tags: 'protected' }), '201 ')
  for (const method of ['PUT', 'PATCH', 'DELETE'])
    assert.match(await ask(scene, `${method} users/operator`, { password: 'other', tags: '' }), /^400 .*Protected/)
  assert.equal(await ask(scene, 'POST users/bulk-delete', { users: ['operator'] }), '204 ')
  assert.match(await ask(scene, 'GET users/operator'), /^200 .*"tags":\["protected"\]/)
})

virtualTest("Terraform's provider learns that nothing is set, and cannot set it", ON, async (scene) => {
  assert.equal(await ask(scene, 'PUT vhosts/shop', { description: '', tags: '', tracing: false }), '201 ')
  const lists = ['vhost-limits', 'vhost-limits/shop', 'user-limits', 'user-limits/guest', 'global-parameters']
  for (const path of [...lists, 'parameters', 'parameters/shovel', 'parameters/shovel/shop', 'shovels/shop'])
    assert.equal(await ask(scene, `GET ${path}`), '200 []', path)
  for (const path of ['vhost-limits/shop/max-queues', 'user-limits/guest/max-channels']) {
    assert.equal(await ask(scene, `DELETE ${path}`), '204 ')
    assert.equal(await ask(scene, `PUT ${path}`, { value: -1 }), '204 ')
    assert.match(await ask(scene, `PUT ${path}`, { value: 0 }), /^501 .*limits for single users or virtual hosts/)
  }
  for (const path of ['parameters/shovel/shop/a', 'global-parameters/a']) {
    for (const method of ['GET', 'DELETE']) assert.match(await ask(scene, `${method} ${path}`), /^404/)
    assert.match(await ask(scene, `PUT ${path}`, { value: {} }), /^501/)
  }
  await ask(scene, 'PUT operator-policies/shop/p', { pattern: '', definition: { 'max-length': 1 } })
  assert.match(await ask(scene, 'GET parameters'), /^200 .*"component":"operator_policy","name":"p","value"/)
  assert.equal(await ask(scene, 'DELETE vhosts/shop'), '204 ')
  assert.match(await ask(scene, 'GET vhost-limits/shop'), /^404/)
})

virtualTest('a queue may ask for deduplication if its plug-in is not enabled', ON, async (scene) => {
  await scene.declare({ q: { arguments: { 'x-message-deduplication': true } } })
  assert.match(scene.cluster.trace.join('\n'), /x-message-deduplication.* has no effect/)
  scene.cluster.amqpDefaults = { conf: { enablesDeduplication: true } }
  const { declare } = await scene.restart()
  const given = { arguments: { 'x-message-deduplication': true } }
  assert.match(await ask(scene, 'POST definitions', { queues: [{ name: 'other', ...given }] }), /^400 .*deduplication/)
  await assert.rejects(declare({ q: given }), /406.*deduplication/)
})

virtualTest('an administrator closes any connection, and others only their own', ON, async (scene) => {
  await ask(scene, 'PUT users/ana', { password: 'ana', tags: 'monitoring', permissions: { '/': ALL } })
  await scene.declare({ q: {} })
  await scene.send('q', 'held')
  const reasons: string[] = []
  for (const { connection, collect } of [await scene.open(0, 'ana:ana'), await scene.open(0, 'ana:ana')]) {
    connection.once('close', (error) => reasons.push(`${error}`))
    await collect('q', false)
  }
  const read = async (path: string) => JSON.parse((await ask(scene, `GET ${path}`)).slice(4))
  const [guest, first] = (await read('vhosts/%2F/connections')).map(({ name }: { name: string }) => name)
  assert.equal((await read(`connections/${first}`)).user, 'ana')
  const [channel] = await read(`connections/${first}/channels`)
  assert.deepEqual([channel.consumer_count, channel.messages_unacknowledged], [1, 1])
  assert.deepEqual(await read(`channels/${encodeURIComponent(channel.name)}`), channel)
  assert.equal((await read('channels')).length, 3)
  for (const path of [guest, 'username/guest'])
    assert.match(await ask(scene, `DELETE connections/${path}`, '', as('ana')), /^401/)
  assert.equal(await ask(scene, `DELETE connections/${first}`, '', { ...as('ana'), 'x-reason': 'stuck' }), '204 ')
  assert.match(await ask(scene, `DELETE connections/${first}`), /^404/)
  assert.equal(await ask(scene, 'DELETE connections/username/ana'), '204 ')
  await sleep(SETTLE_MS)
  assert.match(`${reasons}`, /320.*stuck.*320.*Closed via management plugin/)
  assert.deepEqual(await scene.drain('q'), ['held*'])
})

virtualTest('what is provisioned shows its arguments without an effect', { ...ON, listeners: 2 }, async (scene) => {
  while (scene.cluster.listeners[1]!.listener?.standing.is !== 'standby') await sleep(10)
  const given = { 'x-queue-mode': 'lazy', owner: { team: 'shop' }, 'x-max-length': 5, 'alternate-exchange': 'other' }
  const queue = { durable: true, auto_delete: false, arguments: given }
  const entries = { queues: queue, exchanges: { ...queue, type: 'direct' } }
  const read = async (path: string) => JSON.parse((await ask(scene, `GET ${path}`)).slice('200 '.length))
  for (const [kind, entry] of Object.entries(entries)) {
    assert.equal(await ask(scene, `PUT ${kind}/%2F/put`, entry), '201 ')
    assert.equal(await ask(scene, 'POST definitions/%2F', { [kind]: [{ ...entry, name: 'imported' }] }), '204 ')
    const large = { ...entry, arguments: { note: 'n'.repeat(3000) } }
    assert.equal(await ask(scene, `PUT ${kind}/%2F/large`, large), '201 ')
  }
  const routes = (await scene.client.call('routes', {})).routes as { value: { name?: string } }[]
  const lines = routes.flatMap(({ value }) => (value.name === 'put' ? `${JSON.stringify(value)}\n` : []))
  const fixture = new URL('../../../../test/vectors/listener-routes-ignored.jsonl', import.meta.url)
  assert.equal(lines.join(''), readFileSync(fixture, 'utf8'))
  scene.cluster.listeners[0]!.process.kill()
  while (scene.cluster.active === undefined) await sleep(10)
  for (const [kind, entry] of Object.entries(entries)) {
    assert.equal(await ask(scene, `PUT ${kind}/%2F/put`, { ...entry, arguments: { ...given, owner: 1 } }), '204 ')
    const exported: { name: string; arguments: object }[] = (await read('definitions'))[kind]
    for (const [name, expected] of Object.entries({ put: given, imported: given, large: {} })) {
      assert.deepEqual((await read(`${kind}/%2F/${name}`)).arguments, expected)
      assert.deepEqual(exported.find((one) => one.name === name)?.arguments, expected)
    }
  }
})

virtualTest(
  'what a client has declared shows its arguments without an effect',
  { ...ON, listeners: 2 },
  async (scene) => {
    while (scene.cluster.listeners[1]!.listener?.standing.is !== 'standby') await sleep(10)
    const given = { 'x-queue-mode': 'lazy', 'x-quorum-initial-group-size': 3, owner: { team: 'shop' } }
    const odd = { ...given, bytes: Buffer.from([255]), note: 'n'.repeat(3000), inner: JSON.parse('{"__proto__":1}') }
    for (const [name, args] of Object.entries({ plain: given, odd })) {
      await scene.channel.assertQueue(name, { arguments: args })
      await scene.channel.assertExchange(name, 'direct', { arguments: args })
      await scene.channel.bindQueue(name, name, 'key', given)
    }
    await scene.channel.assertQueue('plain')
    scene.cluster.listeners[0]!.process.kill()
    while (scene.cluster.active === undefined) await sleep(10)
    for (const name of ['plain', 'odd'])
      for (const path of [`queues/%2F/${name}`, `exchanges/%2F/${name}`, `bindings/%2F/e/${name}/q/${name}`]) {
        const [shown] = [JSON.parse((await ask(scene, `GET ${path}`)).slice('200 '.length))].flat()
        assert.deepEqual(shown.arguments, given, path)
      }
  },
)

virtualTest('without the cluster, no write is confirmed', ON, async (scene) => {
  await scene.declare({ q: {}, full: {}, gone: {} })
  await scene.send('full', 1)
  scene.cluster.brokers[0]!.kill()
  const answers = await Promise.all([
    ask(scene, 'PUT queues/%2F/new', { durable: true }),
    ask(scene, 'PUT exchanges/%2F/new', { durable: true }),
    ask(scene, 'POST bindings/%2F/e/amq.direct/q/q'),
    ask(scene, PUBLISH, to('q', 'a')),
    ask(scene, 'DELETE queues/%2F/full/contents'),
    ask(scene, 'DELETE queues/%2F/gone'),
  ])
  for (const answer of answers) assert.match(answer, /^503 .*may still take effect/)
})

virtualTest('a change of a user does not undo its deletion', ON, async (scene) => {
  for (const ms of range(6).map(Number)) {
    await ask(scene, 'PUT users/ana', { tags: '', password: 'old' })
    const deleting = ask(scene, 'DELETE users/ana')
    await sleep(ms)
    await ask(scene, 'PATCH users/ana', { password: 'new' })
    assert.equal(await deleting, '204 ')
    assert.match(await ask(scene, 'GET users/ana'), /^404/, `after ${ms} ms`)
  }
})

virtualTest('whoever adds a virtual host during its deletion gets the permissions', ON, async (scene) => {
  await ask(scene, 'PUT vhosts/shop')
  await ask(scene, 'PUT queues/shop/q', { durable: true })
  const { standing } = scene.cluster.active!.listener!
  const { deleted } = standing.is === 'active' ? standing.vhosts.byName.get('shop')! : assert.fail()
  const deleting = ask(scene, 'DELETE vhosts/shop')
  while (!deleted.aborted) await sleep(0.1)
  const [found, added] = await Promise.all([ask(scene, 'GET vhosts/shop'), ask(scene, 'PUT vhosts/shop')])
  assert.deepEqual([added, await deleting, found.slice(0, 3)], ['201 ', '204 ', '404'])
  assert.equal(await ask(scene, 'PUT queues/shop/q', { durable: true }), '201 ')
})

virtualTest('a deleted queue cancels its consumers', ON, async (scene) => {
  await scene.declare({ q: {} })
  const deliveries: unknown[] = []
  await scene.channel.consume('q', (message) => deliveries.push(message))
  assert.equal(await ask(scene, 'DELETE queues/%2F/q'), '204 ')
  await sleep(SETTLE_MS)
  assert.deepEqual(deliveries, [null])
})

for (const [kind, options] of KINDS)
  virtualTest(`a client that leaves takes no message of a queue ${kind} along`, ON, async (scene) => {
    await scene.declare({ q: options })
    const texts = range(20).map((n) => n.padEnd(100_000, '.'))
    await scene.send('q', ...texts)
    // The last one reads nothing until the listener closes its connection.
    for (const ms of [0, 1, 2, 5, 20, 1000, 2 * LISTENER_LIMITS.management.connectionMs]) {
      const socket = begin(scene, 'POST queues/%2F/q/get', getting('ack_requeue_false'))
      await sleep(ms)
      if (ms <= 1000) socket.destroy()
      await sleep(SETTLE_MS)
      assert.equal(await scene.depth('q'), texts.length, `after ${ms} ms`)
    }
    assert.deepEqual(payloadsIn(await ask(scene, 'POST queues/%2F/q/get', getting('ack_requeue_false'))), texts)
    assert.equal(await scene.depth('q'), 0)
  })

for (const ending of ['kill', 'stop'])
  virtualTest(`a ${ending} at any moment of a get or a publish loses and doubles nothing`, ON, async (scene) => {
    await scene.declare({ q: {} })
    const outcomes = new Set<string>()
    let client: Pick<Scene, 'send' | 'drain'> = scene
    for (let ms = 0; !outcomes.has('whole') || ms < 10; ms++) {
      await client.send('q', 'a', 'b', 'c')
      const answers = [
        ask(scene, 'POST queues/%2F/q/get', getting('ack_requeue_false', 3)),
        ask(scene, PUBLISH, to('q', 'd')),
      ]
      await sleep(ms)
      if (ending === 'stop') {
        scene.cluster.listeners[0]!.stop()
        await sleep(2000)
      }
      client = await scene.restart()
      const [got, published] = (await Promise.all(answers)) as [string, string]
      const left = (await client.drain('q')).map((text) => text[0]).join('')
      const [isWhole, sent] = [got.startsWith('200') && got.endsWith(']'), payloadsIn(got).join('')]
      assert.match(left, isWhole ? /^d?$/ : sent === 'abc' ? /^(abc)?d?$/ : /^abcd?$/, `${ms} ms: ${got}`)
      if (isWhole) assert.equal(sent, 'abc')
      if (published.startsWith('200')) assert.match(left, /d$/)
      outcomes.add(isWhole ? 'whole' : sent === '' ? 'nothing' : 'broken')
    }
    assert.ok(outcomes.has('broken'))
  })

const OF_RABBIT_4 = { ...ON, amqpDefaults: { version: '4.2' } }

virtualTest('a look uses up no delivery, and a rejection makes a dead letter', OF_RABBIT_4, async (scene) => {
  await scene.declare({ dead: {}, q: { ...deadTo('dead'), arguments: { 'x-queue-type': 'quorum' } } })
  await scene.send('q', 'a', 'b')
  for (const _ of range(25))
    assert.deepEqual(payloadsIn(await ask(scene, 'POST queues/%2F/q/get', getting('ack_requeue_true', 1))), ['a'])
  await ask(scene, 'POST queues/%2F/q/get', getting('reject_requeue_false', 1))
  await sleep(SETTLE_MS)
  assert.deepEqual([await scene.depth('q'), await scene.drain('dead')], [1, ['a']])
})

virtualTest('a large message passes in both directions', ON, async (scene) => {
  await scene.declare({ q: {} })
  const text = range(100_000).join()
  assert.equal(await ask(scene, PUBLISH, to('q', text)), '200 {"routed":true}')
  assert.deepEqual(payloadsIn(await ask(scene, 'POST queues/%2F/q/get', getting('ack_requeue_false'))), [text])
})

const SMALL = { ...ON, limits: { memoryBytes: 10_000, bodyBytes: 20_000, definitionsBytes: 200_000 } }

virtualTest('a message that would not arrive as it was sent is refused with the cause', SMALL, async (scene) => {
  await scene.declare({ q: IN_MEMORY })
  const cases: [object | string, RegExp][] = [
    [to('q', 'x'.repeat(20_001)), /larger than max size/],
    [to('q', 'x'.repeat(200_000)), /at most 200000 bytes/],
    [to('q', '\ud800'), /payload: .*surrogate/],
    [to('q'.repeat(256), 'a'), /routing_key: .*255 bytes/],
    [to('q', 'a', { headers: { nanoseconds: 2 ** 60 } }), /headers: .*beyond 2\^53/],
    [to('q', 'a', { headers: { ['n'.repeat(256)]: 1 } }), /headers: .*name beyond 255/],
    [to('q', 'a', { headers: { text: 'x'.repeat(140_000) } }), /must fit into a frame/],
    [to('q', 'a', { priority: 256 }), /priority/],
    [`${'{"a":'.repeat(10_000)}1${'}'.repeat(10_000)}`, /nested too deep/],
  ]
  for (const [body, cause] of cases) assert.match(await ask(scene, PUBLISH, body), new RegExp(`^400 .*${cause.source}`))
  assert.match(await ask(scene, PUBLISH, `\ufeff${JSON.stringify(to('q', 'x'.repeat(15_000)))}\r\n`), /^200/)
  assert.match(await ask(scene, PUBLISH, to('q', 'a')), /^503 .*not published.*memory/)
  assert.equal(await scene.depth('q'), 1)
})

virtualTest("another site's page cannot write", ON, async (scene) => {
  const [own, named] = ['127.0.0.1:15672', 'rabbit.example']
  const cases: [headers: object, status: number][] = [
    [{ host: own, origin: 'http://other.example' }, 403],
    [{ host: own, origin: 'http://127.0.0.1:8000' }, 403],
    [{ host: own, origin: 'null' }, 403],
    [{ host: own, 'sec-fetch-site': 'same-site' }, 403],
    [{ host: named, origin: `http://${named}` }, 403],
    [{ host: own, origin: `http://${own}` }, 201],
    [{ host: named }, 201],
  ]
  for (const [at, [headers, status]] of cases.entries()) {
    assert.match(await ask(scene, `PUT queues/%2F/${at}`, '', headers), new RegExp(`^${status}`))
    assert.equal(scene.exists(`${at}`), status === 201)
  }
})

virtualTest('a browser reads as guest only at a known host name, and programs at any', ON, async (scene) => {
  await ask(scene, 'PUT users/ana', { password: 'ana', tags: 'administrator' })
  const [host, browser] = ['rabbitmq:15672', { 'accept-language': 'en', 'accept-encoding': 'gzip, deflate' }]
  const cases: [headers: object, status: number][] = [
    [{ host, ...browser }, 403],
    [{ host, ...browser, 'accept-language': '', 'user-agent': 'curl' }, 403],
    [{ host, ...browser, 'sec-fetch-site': 'same-origin', 'sec-fetch-mode': 'cors' }, 403],
    [{ host, ...browser, ...as('ana') }, 200],
    [{ host: 'localhost:15672', ...browser }, 200],
    [{ host }, 200],
    [{ host, ...browser, 'accept-language': '*', 'sec-fetch-mode': 'cors' }, 200],
    [{ host, 'accept-language': '*', 'accept-encoding': 'gzip,br' }, 200],
  ]
  for (const [headers, status] of cases)
    assert.match(await ask(scene, 'GET definitions', '', headers), new RegExp(`^${status}`), JSON.stringify(headers))
})

const ALL = { configure: '.*', write: '.*', read: '.*' }
const as = (user: string) => ({ authorization: `Basic ${Buffer.from(`${user}:${user}`).toString('base64')}` })
const fileWith = (queues: number) => ({
  vhosts: [{ name: 'shop' }],
  users: [{ name: 'ana', password: 'ana', tags: '' }],
  permissions: [{ user: 'ana', vhost: 'shop', ...ALL }],
  exchanges: [{ vhost: 'shop', name: 'x', type: 'fanout' }],
  queues: range(queues).map((name) => ({ vhost: 'shop', name })),
  bindings: range(queues).map((destination) => ({
    vhost: 'shop',
    source: 'x',
    destination,
    destination_type: 'queue',
  })),
})

virtualTest('an import that a kill has cut short can be repeated, and a confirmed one stays', ON, async (scene) => {
  let cuts = 0
  for (let [ms, isConfirmed] = [1, false]; !isConfirmed; ms += 3) {
    const answer = ask(scene, 'POST definitions', fileWith(5))
    await sleep(ms)
    await scene.restart()
    isConfirmed = (await answer) === '204 '
    if (!isConfirmed) cuts++
    assert.match(await answer, /^(204 )?$/)
  }
  assert.ok(cuts > 0)
  const { channel, drain } = await scene.open(0, 'ana:ana', 'shop')
  channel.publish('x', '', Buffer.from('a'))
  await channel.waitForConfirms()
  for (const queue of range(5)) assert.deepEqual(await drain(queue), ['a'])
})

virtualTest('an import with a fault in any section changes nothing', ON, async (scene) => {
  const [before, file] = [await ask(scene, 'GET definitions'), fileWith(1)]
  const cases: [object | string, RegExp][] = [
    [{ ...file, queues: [{ ...file.queues[0], arguments: { 'x-queue-type': 'stream' } }] }, /queues\[0\].*stream/],
    [{ ...file, queues: [] }, /its destination does not exist/],
    [{ ...file, users: [] }, /no user 'ana'/],
    [{ ...file, vhosts: 'shop' }, /vhosts/],
    [{ ...file, vhosts: [null] }, /vhosts/],
    [{ ...file, parameters: [{ vhost: 'shop', component: 'shovel', name: 's', value: {} }] }, /shovel/],
    [{ ...file, polices: [{}] }, /did you mean .*policies/],
    [{ ...file, exchanges: Array(LISTENER_LIMITS.exchanges + 1).fill(0) }, /at most \d+ exchanges/],
    ['', /it is empty/],
  ]
  for (const [body, cause] of cases)
    assert.match(await ask(scene, 'POST definitions', body), new RegExp(`^400 .*${cause.source}`))
  assert.equal(await ask(scene, 'GET definitions'), before)
})

virtualTest("changes of a user reach the user's open connection", ON, async (scene) => {
  await ask(scene, 'POST definitions', fileWith(1))
  const { connection, newChannel } = await scene.open(0, 'ana:ana', 'shop')
  const closed = new Promise((resolve) => connection.once('close', resolve))
  assert.equal(await ask(scene, 'PATCH users/ana', { tags: 'management' }), '204 ')
  assert.equal(await ask(scene, 'PUT queues/shop/own', '', as('ana')), '201 ')
  assert.equal(await ask(scene, 'PATCH users/ana', { password: 'other' }), '204 ')
  assert.match(await ask(scene, 'GET whoami', '', as('ana')), /^401/)
  assert.match(await ask(scene, 'GET users/ana'), /"tags":\["management"\]/)
  assert.match(await ask(scene, 'PATCH users/none', { tags: '' }), /^404/)
  await newChannel()
  assert.equal(await ask(scene, 'PUT permissions/shop/ana', { ...ALL, read: '' }), '204 ')
  assert.match(String(await closed), /320.*permissions of user 'ana'/)
})

virtualTest("a policymaker's policy applies at once, and cannot reach the native publications", ON, async (scene) => {
  await scene.declare({ q: {} })
  await ask(scene, 'PUT users/ana', { password: 'ana', tags: 'policymaker' })
  await ask(scene, 'PUT permissions/%2F/ana', ALL)
  const put = (pattern: string, definition: object) =>
    ask(scene, 'PUT policies/%2F/p', { pattern, definition }, as('ana'))
  assert.match(await put('', { 'alternate-exchange': 'amq.fanout' }), /^401 .*compasso\.events/)
  assert.match(await put('^q', { 'dead-letter-exchange': 'compasso.events' }), /^401/)
  assert.equal(await put('^q', { 'max-length': 1, overflow: 'reject-publish' }), '201 ')
  await scene.send('q', 'a')
  await assert.rejects(scene.send('q', 'b'), /nacked/)
})
