import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { takeRabbitSettings } from '../../../src/node/rabbitmq-settings.ts'
import { temporaryFolder } from '../../support/temporary.ts'

/** In a variable, `~` stands for the folder. */
function take(t: TestContext, files: Record<string, string>, given: Record<string, string> = {}) {
  const folder = temporaryFolder(t)
  mkdirSync(join(folder, 'conf.d'))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  const env = Object.fromEntries(Object.entries(given).map(([name, value]) => [name, value.replace('~', folder)]))
  return { notes: takeRabbitSettings(env, folder).join('\n'), env }
}

test("RabbitMQ's files become variables; later files win, and variables win over all", (t) => {
  const files = {
    'rabbitmq.conf': "\uFEFF# ours\r\ndefault_user=a\r\n default_pass = 'p#=q' # why\r\ndefault_vhost = x\r\n",
    'conf.d/1.conf': 'default_user = $(WHO)\nconsumer_timeout = 5 # ms\nmanagement.load_definitions = /d.json',
  }
  const given = { WHO: 'b', RABBITMQ_DEFAULT_VHOST: 'y' }
  assert.deepEqual(take(t, files, given).env, {
    ...given,
    RABBITMQ_DEFAULT_USER: 'b',
    RABBITMQ_DEFAULT_PASS: 'p#=q',
    AMQP_CONSUMER_TIMEOUT_MS: '5',
    AMQP_DEFINITIONS: '/d.json',
  })
  assert.equal(take(t, { pass: 'hush\n' }, { RABBITMQ_DEFAULT_PASS_FILE: '~/pass' }).env.RABBITMQ_DEFAULT_PASS, 'hush')
  for (const key of ['load_definitions', 'definitions.local.path'])
    assert.deepEqual(take(t, { 'rabbitmq.conf': `default_user = guest\n${key} = /d` }).env, { AMQP_DEFINITIONS: '/d' })
})

test('whatever has no effect is named, without its value', (t) => {
  const files = {
    'rabbitmq.conf': 'loopback_users.guest = false\nlisteners.tcp.default = 5672\nssl_options.password = hush',
    'advanced.config': '[{rabbit, [{loopback_users, []}]}].',
    'definitions.json': '{}',
    enabled_plugins: '[rabbitmq_management,rabbitmq_mqtt].',
  }
  const { notes } = take(t, files, { RABBITMQ_ERLANG_COOKIE: 'hush' })
  assert.match(notes, /loopback.*listeners.*line 3: ssl_options.*COOKIE.*advanced.config.*definitions.json.*mqtt/s)
  assert.doesNotMatch(notes, /hush|rabbitmq_management/)
  assert.deepEqual(take(t, {}), { notes: '', env: {} })
})

test('a setting that restricts access, or cannot be read, stops the start', (t) => {
  for (const line of [
    ...['listeners.tcp = none', 'listeners.tcp.1 = 127.0.0.1:5672', 'management.ssl.port = 15671'],
    ...['auth_backends.1 = ldap', 'auth_mechanisms.1 = EXTERNAL', 'ssl_options.fail_if_no_peer_cert = true'],
    ...['loopback_users.guest = true', 'default_permissions.read = ^a', 'definitions.import_backend = https'],
    ...['default_pass =', 'default_pass = $(NONE)', 'default_pass = encrypted:x', 'include a', 'consumer_timeout = 1h'],
  ])
    assert.throws(() => take(t, { 'rabbitmq.conf': line }), /rabbitmq.conf, line 1: /, line)
  assert.throws(() => take(t, { 'rabbitmq.config': '[{rabbit, [{default_pass, <<"x">>}]}].' }), /default_pass/)
  assert.throws(() => take(t, {}, { RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '-rabbit tcp_listeners []' }), /tcp_listeners/)
  assert.throws(() => take(t, { pass: '\n' }, { RABBITMQ_DEFAULT_PASS_FILE: '~/pass' }), /is empty/)
  take(t, { 'rabbitmq.conf': 'listeners.tcp = none' }, { LISTENER_CERT_FILE: 'cert.pem' })
})

test('a guest who is kept to loopback stops the start only if that user could log in', (t) => {
  const start = (names: string[], given = {}): unknown => {
    const users = JSON.stringify({ users: names.map((name) => ({ name })) })
    return take(t, { 'rabbitmq.conf': 'loopback_users.guest = true', users }, { AMQP_DEFINITIONS: '~/users', ...given })
  }
  start(['app'])
  assert.throws(() => start([]), /open access/)
  assert.throws(() => start(['app', 'guest']), /open access/)
  assert.throws(() => start(['app'], { RABBITMQ_DEFAULT_PASS: 'hush' }), /open access/)
})

test("a member of RabbitMQ's cluster is told that it is alone", (t) => {
  const files = { 'rabbitmq.conf': 'cluster_formation.classic_config.nodes.1 = rabbit@a' }
  assert.match(take(t, files).notes, /shares no queue with others; PEERS/)
})
