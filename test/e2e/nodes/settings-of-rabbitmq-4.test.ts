/** The table of settings is complete for the real RabbitMQ 4, and a node does what its honoured keys say. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, type TestContext, test } from 'node:test'
import { inflateSync } from 'node:zlib'
import { type ConfirmChannel, connect } from 'amqplib'
import { KEYS } from '../../../src/rabbitmq/settings/keys.ts'
import { patternOf, type Row } from '../../../src/rabbitmq/settings/rows.ts'
import { takeRabbitSettings } from '../../../src/rabbitmq/settings/take.ts'
import { VARIABLES } from '../../../src/rabbitmq/settings/variables.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { BIN_4, rabbitIsMissing } from '../../support/cluster/rabbitmq.ts'
import { waitFor } from '../../support/wait.ts'

const HOME = join(BIN_4, '../lib/rabbitmq')

function pluginFile(plugin: string, path: string): Buffer {
  const folder = readdirSync(join(HOME, 'plugins')).find((name) => name.startsWith(`${plugin}-`))!
  return readFileSync(join(HOME, 'plugins', folder, path))
}

function keysOf(plugin: string): string[] {
  const schema = String(pluginFile(plugin, `priv/schema/${plugin}.schema`)).replace(/^\s*%.*/gm, '')
  return schema.match(/(?<=\{\s*mapping\s*,\s*")[^"]+/g)!.map((key) => key.replaceAll('$', ''))
}

/** A compiled module has its texts in one chunk, which is compressed unless it gives its size as 0. */
function textsOf(module: Buffer): string {
  const at = module.indexOf('LitT')
  const chunk = module.subarray(at + 12, at + 8 + module.readUInt32BE(at + 4))
  return (module.readUInt32BE(at + 8) === 0 ? chunk : inflateSync(chunk)).toString('latin1')
}

const unsorted = (rows: readonly Row[], names: readonly string[]): string[] =>
  [...new Set(names)].filter((name) => !rows.some((row) => row.matches(name)))

describe("RabbitMQ's own lists", { skip: rabbitIsMissing(4) }, () => {
  test('every key is sorted, and every name in a row is the first to match some key', () => {
    const plugins = ['management', 'management_agent', 'prometheus', 'peer_discovery_k8s']
    const keys = ['rabbit', ...plugins.map((name) => `rabbitmq_${name}`)].flatMap(keysOf)
    assert.ok(keys.length > 500)
    assert.deepEqual(unsorted(KEYS, [...keys, 'invented']), ['invented'])
    const idle = KEYS.flatMap((row) => {
      const own = keys.filter((key) => KEYS.find((one) => one.matches(key)) === row)
      return row.names.filter((name) => !own.some((key) => patternOf(name).test(key)))
    })
    assert.deepEqual(idle, [])
  })

  test('every variable is sorted', () => {
    const scripts = readdirSync(join(HOME, 'sbin')).map((name) => readFileSync(join(HOME, 'sbin', name), 'utf8'))
    const ofServer = textsOf(pluginFile('rabbit_common', 'ebin/rabbit_env.beam'))
    assert.match(ofServer, /RABBITMQ_DEFAULT_USER/)
    assert.deepEqual(unsorted(VARIABLES, [ofServer, ...scripts].join().match(/RABBITMQ_[A-Z_]+/g)!), [])
  })
})

async function planNode(t: TestContext) {
  const { nodes, folder, remove } = await planNodes(1)
  const node = nodes[0]!
  t.after(remove)
  return {
    /** As a container does. */
    async restart(...lines: string[]): Promise<void> {
      await node.end()
      writeFileSync(join(folder, 'rabbitmq.conf'), lines.join('\n'))
      const env = { ...node.env }
      takeRabbitSettings(env, folder)
      void node.start(env)
      await node.ready()
    },
    async open(login = 'guest:guest', query = ''): Promise<ConfirmChannel> {
      const connection = await connect(`${node.amqp.replace('//', `//${login}@`)}${query}`)
      connection.on('error', () => {})
      return (await connection.createConfirmChannel()).on('error', () => {})
    },
  }
}

test('new queues get the default type and old ones keep theirs; sizes and heartbeats follow the file', async (t) => {
  const { restart, open } = await planNode(t)
  const as = (type: string): object => ({ arguments: { 'x-queue-type': type } })
  await restart()
  const before = await open()
  await before.assertQueue('old')
  await before.assertQueue('ranked', { maxPriority: 5 })
  before.sendToQueue('old', Buffer.alloc(300_000))
  await before.waitForConfirms()

  await restart('default_queue_type = quorum', 'max_message_size = 1000', 'heartbeat = 600')
  const channel = await open('guest:guest', '?heartbeat=900')
  assert.equal((channel.connection as unknown as { heartbeat: number }).heartbeat, 600)
  for (const name of ['old', 'new']) await channel.assertQueue(name)
  await channel.assertQueue('old', as('classic'))
  await channel.assertQueue('ranked', { maxPriority: 5 })
  await channel.assertQueue('new', as('quorum'))
  await channel.assertQueue('', { exclusive: true })
  assert.equal(((await channel.get('old')) || null)?.content.length, 300_000)
  channel.sendToQueue('new', Buffer.alloc(1000))
  await channel.waitForConfirms()
  for (const bytes of [1001, 300_000]) {
    const other = await open()
    const closed = new Promise<Error>((resolve) => other.on('error', resolve))
    other.sendToQueue('new', Buffer.alloc(bytes))
    assert.match((await closed).message, /406.*larger than max size 1000/)
  }
  assert.equal((await channel.checkQueue('new')).messageCount, 1)
})

test("the default user's permissions, further users and operator policies apply", async (t) => {
  const { restart, open } = await planNode(t)
  await restart(
    ...['default_user = app', 'default_pass = one', 'default_permissions.configure = ^app'],
    ...['default_users.ana.password = two', 'default_policies.operator.short.max_length = 2'],
  )
  await assert.rejects(open(), /403/)
  await assert.rejects((await open('app:one')).assertQueue('other'), /403/)
  await (await open('app:one')).assertQueue('app')
  const channel = await open('ana:two')
  for (const text of 'abc') channel.sendToQueue('app', Buffer.from(text))
  await channel.waitForConfirms()
  await waitFor(async () => (await channel.checkQueue('app')).messageCount === 2, 'the oldest message to go', 30_000)
  assert.equal(String(((await channel.get('app')) || null)?.content), 'b')
})
