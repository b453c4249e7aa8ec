import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { planCluster } from '../../../src/run/launcher/plan.ts'

const hasGateway = (url: string): boolean =>
  planCluster(loadConfig({ AMQP_URL: url }), {}).some(({ role }) => role === 'amqp')

test('a cluster has an AMQP gateway only with AMQP_URL', () => {
  assert.equal(hasGateway(''), false)
  for (const url of [
    'amqp://localhost',
    'amqps://ana:p%40ss@mq.example.org:5671/%2F?heartbeat=5',
    'amqp://[::1]:5672/',
  ])
    assert.ok(hasGateway(url), url)
})

test('a malformed AMQP_URL is refused in one line, without its password', () => {
  for (const url of [
    'localhost:5672',
    'amqp://',
    'http://a:secret@h',
    'a:secret@h',
    'amqp://a:secret@h:99999',
    'amqp://a:1/secret@h',
    'amqp://a:secret@h1,h2',
  ])
    assert.throws(
      () => hasGateway(url),
      { message: /^AMQP_URL must be amqp:\/\/user:password@host(?!.*secret).*$/ },
      url,
    )
})
