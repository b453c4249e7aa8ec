import assert from 'node:assert/strict'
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
