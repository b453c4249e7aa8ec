/** An argument of a queue, an exchange or a consumer is honoured, is a hint, is unknown, or is refused. */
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
    ['QueueDeclare', 'x-max-length-bytes', 1],
    ['QueueDeclare', 'x-delayed-retry-type', 'all'],
    ['BasicConsume', 'x-priority', 1],
    ['BasicConsume', 'x-stream-offset', 0],
  ] as const) {
    const { call } = await connectInMemory(t)
    const answer = await call(method, { ...FIELDS[method], arguments: { [name]: value } })
    assert.match(answer, new RegExp(`^PRECONDITION_FAILED - ${name}: `))
  }
})

test('a refusal names a number that was sent as text', async (t) => {
  const { call } = await connectInMemory(t)
  const answer = await call('QueueDeclare', { ...QUEUE, arguments: { 'x-message-ttl': '1000' } })
  assert.match(answer, /needs a whole number .*, and got the text "1000"$/)
})

test('an unknown argument is accepted, and logged once with the name that was meant', async (t) => {
  const { vhost, call, unknown } = await connectInMemory(t)
  for (const value of [1, 2])
    for (const [method, fields, given] of [
      ['QueueDeclare', QUEUE, { 'x-mesage-ttl': value, 'max-length': value, 'x-queue-mode': 'lazy' }],
      ['ExchangeDeclare', { exchange: 'x' }, { 'x-message-ttl': value, 'x-queue-mode': value }],
      ['QueueBind', { queue: 'q', exchange: 'amq.match' }, { 'x-mach': 'any', size: value }],
      ['QueueBind', { queue: 'q', exchange: 'amq.match' }, { 'x-match': 'any-with-x', 'x-size': value }],
      ['BasicConsume', { queue: 'q' }, { 'x-team': value, 'x-priority': 0 }],
    ] as const)
      assert.equal(await call(method, { ...fields, arguments: given }), `${method}Ok`)
  assert.deepEqual(vhost.queues.get('q')!.settings.arguments, {})
  assert.deepEqual(unknown, [
    'ignored an unknown queue argument: the argument "x-mesage-ttl" has no effect; did you mean x-message-ttl?',
    'ignored an unknown queue argument: the argument "max-length" has no effect; did you mean x-max-length?',
    'ignored an unknown exchange argument: the argument "x-message-ttl" has no effect',
    'ignored an unknown binding argument: the argument "x-mach" has no effect; did you mean x-match?',
    'ignored an unknown consumer argument: the argument "x-team" has no effect',
  ])
})

test('the log of unknown arguments ends after 1,000 names, and says so', async (t) => {
  const { call, unknown } = await connectInMemory(t)
  for (let round = 0; round < 12; round++) {
    const given = Object.fromEntries(Array.from({ length: 100 }, (_, index) => [`x-${round}-${index}`, 1]))
    assert.equal(await call('QueueDeclare', { ...QUEUE, arguments: given }), 'QueueDeclareOk')
  }
  assert.equal(unknown.length, 1001)
  assert.match(unknown.at(-1)!, /logs no more/)
})

test('a queue that was saved with a hint can be declared again, but not without its limit', async (t) => {
  const { vhost, call } = await connectInMemory(t)
  const saved = { 'x-queue-mode': 'lazy', 'x-delivery-limit': 0 }
  await vhost.declareQueue('q', { durable: false, exclusive: false, auto_delete: true, arguments: saved }, {})
  assert.equal(await call('QueueDeclare', { ...QUEUE, arguments: saved }), 'QueueDeclareOk')
  assert.match(await call('QueueDeclare', { ...QUEUE, arguments: { 'x-delivery-limit': -1 } }), /inequivalent/)
})
