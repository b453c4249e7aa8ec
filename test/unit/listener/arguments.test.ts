/** An argument of a queue, an exchange or a consumer is honoured, is a hint, or is refused. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectInMemory } from './in-memory.ts'

const QUEUE = { queue: 'q', autoDelete: true }
const FIELDS = { QueueDeclare: QUEUE, ExchangeDeclare: { exchange: 'x' }, BasicConsume: { queue: 'q' } }

test('hints are accepted, and are no part of the settings', async (t) => {
  const { vhost, call } = await connectInMemory(t)
  const hints = {
    QueueDeclare: {
      'x-queue-master-locator': 'client-local',
      'x-queue-leader-locator': 'balanced',
      'x-ha-policy': 'nodes',
      'x-ha-policy-params': ['rabbit@a'],
      'x-queue-mode': 'lazy',
      'x-queue-version': 2,
      'x-quorum-initial-group-size': 3,
      'x-max-in-memory-length': 0,
      'x-max-in-memory-bytes': 0,
      'x-delivery-limit': -1,
      owner: 'ana',
    },
    ExchangeDeclare: { 'x-expires': 60_000, 'x-ha-policy': 'all', constructor: 1 },
    BasicConsume: { 'x-priority': 0, 'x-cancel-on-ha-failover': true },
  }
  for (const name of Object.keys(hints) as (keyof typeof hints)[])
    for (const given of [hints[name], {}])
      assert.equal(await call(name, { ...FIELDS[name], arguments: given }), `${name}Ok`)
  assert.deepEqual(vhost.queues.get('q')!.settings.arguments, {})
})

test('what asks for more than Compasso does is refused by name', async (t) => {
  for (const [method, name, value] of [
    ['QueueDeclare', 'x-delivery-limit', -2],
    ['QueueDeclare', 'x-queue-mode', 'eager'],
    ['QueueDeclare', 'x-priority', 0],
    ['QueueDeclare', 'x-mesage-ttl', 1],
    ['ExchangeDeclare', 'x-delayed-type', 'direct'],
    ['BasicConsume', 'x-priority', 1],
    ['BasicConsume', 'x-stream-offset', 0],
  ] as const) {
    const { call } = await connectInMemory(t)
    const answer = await call(method, { ...FIELDS[method], arguments: { [name]: value } })
    assert.match(answer, new RegExp(`^PRECONDITION_FAILED - ${name}: `))
  }
})

test('a refusal names a misspelt argument, and a number that was sent as text', async (t) => {
  for (const [given, why] of [
    [{ 'x-mesage-ttl': 1 }, /; did you mean x-message-ttl\?$/],
    [{ 'x-message-ttl': '1000' }, /needs a whole number .*, and got the text "1000"$/],
  ] as const) {
    const { call } = await connectInMemory(t)
    assert.match(await call('QueueDeclare', { ...QUEUE, arguments: given }), why)
  }
})

test('a queue that was saved with a hint can be declared again, but not without its limit', async (t) => {
  const { vhost, call } = await connectInMemory(t)
  const saved = { 'x-queue-mode': 'lazy', 'x-delivery-limit': 0 }
  await vhost.declareQueue('q', { durable: false, exclusive: false, auto_delete: true, arguments: saved }, {})
  assert.equal(await call('QueueDeclare', { ...QUEUE, arguments: saved }), 'QueueDeclareOk')
  assert.match(await call('QueueDeclare', { ...QUEUE, arguments: { 'x-delivery-limit': -1 } }), /inequivalent/)
})
