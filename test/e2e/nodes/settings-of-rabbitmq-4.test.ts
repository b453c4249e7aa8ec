/**
 * The table of settings is complete for the real RabbitMQ 4, whose parser reads a file as ours does, and a node does
 * what its honoured keys say.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { globSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, type TestContext, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { inflateSync } from 'node:zlib'
import { type ConfirmChannel, connect } from 'amqplib'
import { StartError } from '../../../src/platform/base/start-error.ts'
import { readLines, resolveLines } from '../../../src/rabbitmq/settings/cuttlefish.ts'
import { KEYS } from '../../../src/rabbitmq/settings/keys.ts'
import { refuseMisspelt } from '../../../src/rabbitmq/settings/misspelt.ts'
import { patternOf, type Row } from '../../../src/rabbitmq/settings/rows.ts'
import { takeRabbitSettings } from '../../../src/rabbitmq/settings/take.ts'
import { VARIABLES } from '../../../src/rabbitmq/settings/variables.ts'
import { ROOT } from '../../runner/files.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { BIN_4, NO_BUSY_WAITING, rabbitIsMissing } from '../../support/cluster/rabbitmq.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'

const HOME = join(BIN_4, '../lib/rabbitmq')

/** One for each name of a row that only another release has, such as 3.8 or 4.4. */
const KEYS_OF_OTHER_RELEASES = `consumer_timeout_response sole_connection.default_timeout max_connections
  max_channels_per_connection channel_tx_message_max policies.max_definition_size management.listeners.ssl.1
  management.polling_consumer.max_messages management.listeners.tcp.1 listeners.startup_delay management.enable_uaa
  management.uaa_client_id management.credential_encryption_secret management.definitions.require_json_extension
  http_dispatch.access_log_dir prometheus.listeners.tcp.1 prometheus.listeners.ssl.1
  cluster_formation.randomized_startup_delay_range.max consumer_disconnected_timeout quorum_queue.member_placement_tag
  channel_interceptor.priorities.a amqp1_0.default_user amqp_client.ssl_options amqp10_client.ssl_options`.split(/\s+/)

function pluginFolder(plugin: string): string {
  const folder = readdirSync(join(HOME, 'plugins')).find((name) => name.startsWith(`${plugin}-`))!
  return join(HOME, 'plugins', folder)
}

function keysOf(file: string): string[] {
  const schema = readFileSync(join(HOME, file), 'utf8').replace(/^\s*%.*/gm, '')
  return (schema.match(/(?<=\{\s*mapping\s*,\s*")[^"]+/g) ?? []).map((key) => key.replaceAll('$', ''))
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
    const schemas = globSync('plugins/rabbit*/priv/schema/*.schema', { cwd: HOME })
    const keys = [...schemas.flatMap(keysOf), ...KEYS_OF_OTHER_RELEASES]
    assert.ok(keys.length > 1000)
    for (const key of keys) refuseMisspelt({ key, value: '', where: 'the schema' })
    assert.deepEqual(unsorted(KEYS, [...keys, 'invented']), ['invented'])
    const idle = KEYS.flatMap((row) => {
      const own = keys.filter((key) => KEYS.find((one) => one.matches(key)) === row)
      return row.names.filter((name) => !own.some((key) => patternOf(name).test(key)))
    })
    assert.deepEqual(idle, [])
  })

  test('every variable is sorted', () => {
    const scripts = readdirSync(join(HOME, 'sbin')).map((name) => readFileSync(join(HOME, 'sbin', name), 'utf8'))
    const ofServer = textsOf(readFileSync(join(pluginFolder('rabbit_common'), 'ebin/rabbit_env.beam')))
    assert.match(ofServer, /RABBITMQ_DEFAULT_USER/)
    assert.deepEqual(unsorted(VARIABLES, [ofServer, ...scripts].join().match(/RABBITMQ_[A-Z_]+/g)!), [])
  })
})

/** Each is tried as a value, and so is every two of them in a row. */
const PIECES = [
  ...['a', 'é€', ' ', '\t', '#', '=', '"', '\\', "'", "''", "'''", "'b#c'", "'''it's#1'''", "'''\r\nb\n c\n\n'''"],
  ...['\n', '\r\n', '\nmore = d', '$', '(', ')', '$(', '$()', '$(first)', '$( first )', '$(First)', '$(key)'],
  ...['$(dotted\\.name.x)', '$(SET)', '$(EMPTY)', '$(UNSET)', '$(OF_KEY)', '$(<secret)', '$(< sub/of-key)', '$(<none)'],
]
const FILES = [
  ...['include sub/*.conf', 'include sub/1.conf # why\nkey = later', 'key = earlier\n include\tsub/1.conf'],
  ...['include sub/*.none', 'include', 'include = a', 'include sub/1.conf more', 'first = again\nkey = $(first)'],
  ...['Key = a\nkey = b', 'a-b_c.1 = d', 'a..b = c', '.a = b', 'a. = b', 'a b = c', 'a\\b = c', 'é = a', '= a', 'key'],
  ...['[section]', '; key = a', '% key = a', ' \t\n\n# key = a', 'key: a', 'key = a \\\n b'],
]

test("RabbitMQ's parser gives the same values, and refuses the same files", { skip: rabbitIsMissing(4) }, (t) => {
  const folder = temporaryFolder(t)
  mkdirSync(join(folder, 'sub'))
  const beside = {
    secret: 'hush#1\n',
    'sub/of-key': '$(first)!',
    'sub/1.conf': 'key = $(<of-key)\n',
    'sub/2.conf': 'two = 2\ninclude 1.conf\n',
    'sub/.0.conf': 'hidden = 0\n',
  }
  for (const [name, text] of Object.entries(beside)) writeFileSync(join(folder, name), text)
  const values = PIECES.flatMap((first) => ['', ...PIECES].map((second) => `key = ${first}${second}`))
  const texts = [...FILES, ...values].map((text) => `first = one\ndotted\\.name.x=two\n${text}\n`)
  const files = texts.map((_, at) => join(folder, `${at}.conf`))
  for (const [at, file] of files.entries()) writeFileSync(file, texts[at]!)

  const env = { SET: 'set', EMPTY: '', OF_KEY: '<$(first)>', first: 'lost', PATH: `${BIN_4}:${process.env.PATH}` }
  const script = [join(ROOT, 'test/support/rabbitmq-conf.escript'), join(pluginFolder('cuttlefish'), 'ebin')]
  const options = { env: { ...env, ERL_FLAGS: NO_BUSY_WAITING }, encoding: 'utf8' } as const
  const output = execFileSync(join(BIN_4, 'escript'), [...script, ...files], options)
  const theirs: unknown[] = JSON.parse(`[${output.trim().replaceAll('\n', ',')}]`)
  const ours = (file: string): Record<string, string> | null => {
    try {
      return Object.fromEntries(resolveLines(readLines(file), env).map(({ key, value }) => [key, value]))
    } catch (error) {
      if (error instanceof StartError) return null
      throw error
    }
  }
  assert.ok(theirs.filter(Boolean).length > 400 && theirs.includes(null))
  const differing = files.flatMap((file, at) =>
    isDeepStrictEqual(ours(file), theirs[at]) ? [] : JSON.stringify([texts[at], ours(file), theirs[at]]),
  )
  assert.deepEqual(differing, [])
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
