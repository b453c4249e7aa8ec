/** A queue in memory, at moments that a client cannot choose. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { MessageMemory } from '../../../src/amqp/listener/message-memory.ts'
import { MemoryStore } from '../../../src/amqp/listener/queues/memory-store.ts'
import { Queue } from '../../../src/amqp/listener/queues/queue.ts'
import { Unread } from '../../../src/amqp/listener/unread.ts'
import { propertiesOf } from '../../../src/amqp/listener/wire/from-json.ts'
import { writeProperties } from '../../../src/amqp/listener/wire/properties.ts'
import { waitFor } from '../../support/wait.ts'

function inMemory(budget = new MessageMemory(1 << 20), given = {}, retire = async () => {}) {
  const host = {
    ended: new AbortController().signal,
    targetsOf: () => [],
    whyStopped: () => null,
    mayLackRoutes: () => false,
    routingVersion: () => 0,
    waiting: {
      canGrow: false,
      findSource: () => undefined,
      isAbandoned: () => false,
      hasTarget: () => false,
      hasMessages: () => false,
      claim: () => true,
      count: () => 0,
      purge: async () => 0,
      open: () => null,
    },
    unread: new Unread(),
    forget: retire,
    warn() {},
    memory: budget,
    unacked: budget,
    keepsQueues: false,
    vhost: '/',
    totals: { dropping: 0 },
  }
  const settings = { durable: false, exclusive: true, auto_delete: false, arguments: given }
  const queue = new Queue(
    host,
    { name: 'q', settings, declared: settings, owner: null },
    (events) => new MemoryStore(budget, 0, events),
  )
  const put = (text: string, plain = {}) => {
    const properties = propertiesOf(plain)
    const message = {
      exchange: '',
      routingKey: 'q',
      properties,
      raw: writeProperties(properties),
      body: Buffer.from(text),
    }
    queue.put(message, assert.ifError)
  }
  return { queue, put }
}

test('a message that comes back during the look at the head does not expire in place of another', async (t) => {
  const { queue, put } = inMemory()
  put('lasting')
  const { entry } = (await queue.get())!
  const head = queue.store.head.bind(queue.store)
  const requeueMeanwhile = async () => {
    const seen = await head()
    await queue.requeue(entry, 'nacked')
    return seen
  }
  t.mock.method(queue.store, 'head', requeueMeanwhile, { times: 1 })
  put('expired', { expiration: '0' })
  await queue.count()
  assert.equal(`${(await queue.get())?.entry.message.body}`, 'lasting')
  queue.close()
})

test('an unacked message of a deleted queue takes memory until its channel lets go of it', async () => {
  const budget = new MessageMemory(5000)
  const { queue, put } = inMemory(budget)
  put('x'.repeat(5000))
  const { entry } = (await queue.get())!
  queue.close()
  await queue.store.destroy()
  assert.equal(budget.isFull, true)
  await queue.requeue(entry, 'nacked')
  assert.equal(budget.isFull, false)
})

test('a queue does not expire while a declaration waits for its count, and does afterwards', async (t) => {
  const retire = t.mock.fn(async () => {})
  const { queue } = inMemory(undefined, { 'x-expires': 10 }, retire)
  t.mock.method(queue.store, 'count', () => sleep(100, 0))
  await queue.declare()
  assert.equal(retire.mock.callCount(), 0)
  await waitFor(() => retire.mock.callCount() === 1, 'the queue to expire')
  queue.close()
})
