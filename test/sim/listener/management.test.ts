/** The management API over time. e2e/listener/management compares its answers with RabbitMQ's. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import '../../../sim/virtual/seam.ts'
import { askManagement } from '../../../sim/amqp/management.ts'
import { LISTENER_LIMITS } from '../../../src/amqp/listener/limits.ts'
import { IN_MEMORY, range, type Scene, SETTLE_MS, virtualTest } from '../../support/virtual.ts'

const ON = { hasManagement: true }

async function ask({ cluster }: Scene, path: string, login?: string, method?: string) {
  const { status, text } = await askManagement(cluster.listeners.at(-1)!, path, login, method)
  return status === 200 ? JSON.parse(text) : `${status} ${text}`
}

virtualTest(
  'a list has native jobs, lacks hidden queues, and makes no events',
  { ...ON, listeners: 2 },
  async (scene) => {
    await scene.declare({ a: {}, b: IN_MEMORY })
    await scene.channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } })
    await scene.collect('amq.rabbitmq.reply-to')
    await scene.client.call('enqueue', { channel: 'a', payload: 1 })
    await scene.send('b', 1, 2, 3)
    await scene.get('b')
    await sleep(2000)
    const { position } = scene.cluster.log
    assert.deepEqual(await ask(scene, '/api/queues?columns=name,messages,messages_ready'), [
      { name: 'a', messages: 1, messages_ready: 1 },
      { name: 'b', messages: 3, messages_ready: 2 },
    ])
    assert.deepEqual(await ask(scene, '/api/aliveness-test/%2f'), { status: 'ok' })
    assert.equal((await ask(scene, '/api/overview')).rabbitmq_version, '3.13.0')
    assert.equal(scene.cluster.log.position, position)
  },
)

virtualTest('messages that are taken ahead count as ready', ON, async (scene) => {
  await scene.declare({ q: {} })
  await scene.send('q', ...range(50))
  for (const _ of range(10)) await scene.get('q')
  const [shown, native] = await Promise.all([ask(scene, '/api/queues/%2F/q'), scene.jobsIn('q')])
  assert.ok(native!.leased > 10)
  assert.deepEqual([shown.messages_ready, shown.messages_unacknowledged], [40, 10])
})

virtualTest('rates are in messages per second, and fall to 0', ON, async (scene) => {
  await scene.declare({ q: IN_MEMORY })
  await scene.collect('q')
  const timer = setInterval(() => scene.send('q', 1), 250)
  for (const rate of [4, 0]) {
    await sleep(10_000 + SETTLE_MS)
    const { message_stats: stats } = await ask(scene, '/api/queues/%2F/q')
    assert.deepEqual([stats.publish_details, stats.deliver_get_details, stats.ack], [{ rate }, { rate }, 0])
    clearInterval(timer)
  }
})

virtualTest('a long list comes whole, and what is missing is refused by name', ON, async (scene) => {
  await scene.declare(Object.fromEntries([...range(400), 'a'.repeat(60)].map((name) => [name, IN_MEMORY])))
  assert.equal((await ask(scene, '/api/queues/')).length, 401)
  for (const [path, answer] of Object.entries({
    'stream/connections': /501.*Compasso does not have the route.*stream/,
    'health/checks/node-is-quorum-critical': /501.*node-is-quorum-critical/,
    'queues?sort=message_stats.redeliver': /400.*field.*redeliver/,
    'queues?sort=__proto__.x': /400.*field/,
    'queues/%': /400.*escape/,
    'queues?page=1&use_regex=true&name=(a*)*(?=b)c': /400.*takes too long/,
  }))
    assert.match(await ask(scene, `/api/${path}`), answer)
  assert.match(await ask(scene, '/api/queues', undefined, 'DELETE'), /405.*takes GET/)
  for (const page of ['/', '/api', '/api/index.html'])
    assert.match((await ask(scene, page, '')).message, /console, on port 8080/)
})

virtualTest('monitors get what they ask for, without a figure that the listener lacks', ON, async (scene) => {
  await scene.declare({ q: {} })
  await scene.send('q', 1, 2)
  const columns = 'columns=messages,memory,message_stats.redeliver,__proto__.x'
  assert.deepEqual(await ask(scene, `/api/queues?sort=&lengths_age=60&${columns}`), [{ messages: 2 }])
  const [{ name, uptime: _, mem_used: used, ...rest }] = await ask(scene, '/api/nodes?sort=')
  assert.ok(used > 0)
  assert.deepEqual(rest, { type: 'disc', running: true, mem_alarm: false, disk_free_alarm: false })
  assert.ok((await ask(scene, `/api/nodes/${name}/memory`)).memory.total.rss > 0)
  assert.equal((await ask(scene, `/api/healthchecks/node/${name}`)).status, 'ok')
  assert.deepEqual(await ask(scene, '/api/federation-links'), [])
  const { listeners } = await ask(scene, '/api/overview')
  assert.deepEqual(listeners[0], { node: name, protocol: 'amqp', port: scene.cluster.listeners[0]!.port })
})

const limits = { management: { ...LISTENER_LIMITS.management, unreadRows: 400 } }

virtualTest('long lists cannot pile up in memory', { ...ON, limits }, async (scene) => {
  await scene.declare(Object.fromEntries(range(400).map((name) => [name, IN_MEMORY])))
  const answers = await Promise.all(range(10).map(() => ask(scene, '/api/bindings')))
  assert.match(String(answers.find((one) => !Array.isArray(one))), /503.*too many long lists/)
  assert.equal((await ask(scene, '/api/bindings')).length, 400)
})

const TAGS = ['administrator', 'monitoring', 'management', 'other']
const definitions = {
  vhosts: [{ name: 'b' }],
  users: TAGS.map((name) => ({ name, password: 'x', tags: name })),
  permissions: TAGS.map((user) => ({ user, vhost: '/', configure: '', write: '', read: '' })),
  queues: ['/', 'b'].map((vhost) => ({ vhost, name: 'q', durable: true })),
}

virtualTest('tags decide what a user sees', { ...ON, definitions, login: 'other:x' }, async (scene) => {
  const seenBy = async (login: string) =>
    (await Promise.all(['queues', 'vhosts', 'queues/b'].map((path) => ask(scene, `/api/${path}`, login))))
      .map((answer) => (Array.isArray(answer) ? answer.length : answer.slice(0, 3)))
      .join()
  const logins = [...TAGS.map((tag) => `${tag}:x`), 'administrator:y', 'guest:guest']
  assert.deepEqual(await Promise.all(logins.map(seenBy)), [
    '2,2,1',
    '1,2,401',
    '1,1,401',
    ...Array(3).fill('401,401,401'),
  ])
})

virtualTest('checks fail without memory or the cluster', { ...ON, limits: { memoryBytes: 1000 } }, async (scene) => {
  await scene.declare({ q: IN_MEMORY })
  await scene.send('q', 'x'.repeat(2000))
  assert.match(await ask(scene, '/api/health/checks/alarms'), /503.*memory/)
  scene.cluster.brokers[0]!.kill()
  for (const path of ['aliveness-test/%2F', 'queues']) assert.match(await ask(scene, `/api/${path}`), /503/)
})
