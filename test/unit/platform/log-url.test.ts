import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { loadConfig } from '../../../src/platform/config/config.ts'

test('LOG_URL names several nodes, and for RabbitMQ a user and a virtual host', () => {
  assert.equal(loadConfig({}).logAddress, null)
  assert.deepEqual(loadConfig({ LOG_URL: 'etcd://a' }).logAddress?.nodes, [{ host: 'a', port: 2379 }])
  assert.deepEqual(loadConfig({ LOG_URL: 'amqp://ana:p%40ss@a,10.0.0.2:99/chat' }).logAddress, {
    kind: 'amqp',
    nodes: [
      { host: 'a', port: 5672 },
      { host: '10.0.0.2', port: 99 },
    ],
    shown: 'amqp://a,10.0.0.2:99/chat',
    username: 'ana',
    password: 'p@ss',
    vhost: 'chat',
  })
})

test('LOG_URL may ask for TLS, and name a user of etcd', () => {
  assert.deepEqual(loadConfig({ LOG_URL: 'ETCDS://ana:p%40%C3%A7@a', LOG_CA_FILE: 'ca.pem' }).logAddress, {
    kind: 'etcd',
    nodes: [{ host: 'a', port: 2379 }],
    shown: 'etcds://a',
    username: 'ana',
    password: 'p@ç',
    vhost: '/',
    tls: { prefix: 'LOG', ca: resolve('ca.pem'), cert: null, key: null },
  })
  assert.equal(loadConfig({ LOG_URL: 'etcd://a' }).logAddress?.username, '')
  assert.equal(loadConfig({ LOG_URL: 'etcd://ana:secret@a' }).logAddress?.password, 'secret')
  assert.deepEqual(loadConfig({ LOG_URL: 'amqps://a' }).logAddress?.nodes, [{ host: 'a', port: 5671 }])
})

test('files for TLS are refused with a URL that has no TLS, and so is a key without a certificate', () => {
  const cases = [
    [{ LOG_URL: 'etcd://ana:secret@a', LOG_CA_FILE: 'ca' }, /^LOG_URL must be etcds:..…, because LOG_CA_FILE is set;/],
    [{ AMQP_URL: 'amqp://ana:secret@a', AMQP_CERT_FILE: 'c' }, /^AMQP_URL must be amqps:..…, because AMQP_CERT_FILE/],
    [{ LOG_URL: 'amqps://a', LOG_KEY_FILE: 'key' }, /^LOG_CERT_FILE must be set, because LOG_KEY_FILE is$/],
  ] as const
  for (const [env, message] of cases) assert.throws(() => loadConfig(env), { message })
})

test('a wrong LOG_URL gets one line, without its password', () => {
  const wrong = [
    'a:2379',
    'nats://a',
    'etcd://',
    'etcd://a,',
    'etcd://a:70000',
    'etcd://a/b',
    'etcd://ana:secret@a/b',
    'etcds://secret@a',
    'amqp://ana:secret%@a',
  ]
  for (const LOG_URL of wrong)
    assert.throws(() => loadConfig({ LOG_URL }), { message: /^LOG_URL must be (?!.*secret).*$/ }, LOG_URL)
})
