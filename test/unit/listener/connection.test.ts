/** Logging in, channels, consumers and closing, as a client sees them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createLogins, warnOfGuest } from '../../../src/amqp/listener/access/logins.ts'
import { REPLY_TO } from '../../../src/amqp/listener/channels/context.ts'
import { InForce } from '../../../src/amqp/listener/definitions/stored/in-force.ts'
import { merge, NO_SETTINGS } from '../../../src/amqp/listener/definitions/stored/merge.ts'
import { methodFrame } from '../../../src/amqp/listener/wire/methods.ts'
import { writeProperties } from '../../../src/amqp/listener/wire/properties.ts'
import { CallError, type CallOptions, type Client } from '../../../src/client/client.ts'
import { collectAll } from '../../../src/platform/process/garbage.ts'
import { contentFrames } from '../../support/content-frames.ts'
import { connectInMemory } from './in-memory.ts'

const ONLY_GUEST = new InForce(undefined, merge({ items: new Map(), marks: new Set() }, NO_SETTINGS).items).users

test('after close-ok, the client has 3 s to close the socket', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const { socket, call } = await connectInMemory(t)
  assert.equal(await call('ConnectionClose', { replyCode: 200, classId: 0, methodId: 0 }, 0), 'ConnectionCloseOk')
  t.mock.timers.tick(2999)
  assert.equal(await call('ChannelOpen', {}, 2), '')
  assert.equal(socket.writable, true)
  t.mock.timers.tick(1)
  assert.equal(socket.destroyed, true)
})

test('channel_max limits how many channels are open, and not their numbers', async (t) => {
  const { call } = await connectInMemory(t, { channelMax: 3 })
  for (const id of [2048, 65_535]) assert.equal(await call('ChannelOpen', {}, id), 'ChannelOpenOk')
  assert.match(await call('ChannelOpen', {}, 2), /NOT_ALLOWED .*channel_max \(3\)/)
})

test('of the messages that await their bodies, only the last keeps the chunk in which it has begun', async (t) => {
  const { socket, call, write, subscribe } = await connectInMemory(t)
  await subscribe('q', { noAck: true })
  const framesOf = (id: number) => contentFrames(id, writeProperties({ type: Buffer.from('x') }), Buffer.of(0), 4096)
  const begin = (id: number) => {
    const head = [methodFrame(id, 'BasicPublish', { exchange: '', routingKey: 'q' }), ...framesOf(id).slice(0, 3)]
    const chunk = Buffer.from(new ArrayBuffer(1 << 16))
    socket.push(chunk.subarray(0, Buffer.concat(head).copy(chunk)))
    return new WeakRef(chunk.buffer)
  }
  const ids = [2, 3, 4]
  for (const id of ids) await call('ChannelOpen', {}, id)
  const chunks = ids.map(begin)
  await write()
  collectAll()
  assert.deepEqual(
    chunks.map((chunk) => chunk.deref() !== undefined),
    [false, false, true],
  )
  for (const id of ids) assert.equal(await write(...framesOf(id).slice(3)), 'BasicDeliver')
})

test('only a quorum queue with a single active consumer ignores that a consumer is exclusive', async (t) => {
  for (const type of ['quorum', 'classic'])
    for (const isSingle of [true, false]) {
      const { vhost, call } = await connectInMemory(t)
      const given = { 'x-queue-type': type, 'x-single-active-consumer': isSingle }
      await vhost.declareQueue('q', { durable: false, exclusive: false, auto_delete: true, arguments: given }, {})
      const consume = () => call('BasicConsume', { queue: 'q', exclusive: true })
      assert.match(
        (await consume()) + (await consume()),
        type === 'quorum' && isSingle ? /^(BasicConsumeOk){2}$/ : /REFUSED/,
      )
    }
})

test('a full global prefetch stops a consumer without acks, but no direct reply', async (t) => {
  const { vhost, call, publish, subscribe } = await connectInMemory(t)
  await call('BasicQos', { prefetchCount: 1, global: true })
  await call('BasicConsume', { queue: REPLY_TO, noAck: true })
  const [replies] = vhost.queues.keys()
  await subscribe('acked')
  await subscribe('free', { noAck: true })
  assert.equal(await publish('', 'acked'), 'BasicDeliver')
  assert.deepEqual([await publish('', 'free'), await publish('', 'free')], ['', ''])
  assert.equal(await publish('', replies!), 'BasicDeliver')
  assert.equal(await call('BasicAck', { deliveryTag: 1 }), 'BasicDeliver,BasicDeliver')
})

test("py-amqp's prefetch without global stops no consumer without acks", async (t) => {
  const { call, publish, subscribe } = await connectInMemory(t, { product: 'py-amqp' })
  await subscribe('acked')
  await subscribe('free', { noAck: true })
  await call('BasicQos', { prefetchCount: 1 })
  for (const queue of ['acked', 'free']) assert.equal(await publish('', queue), 'BasicDeliver')
})

for (const [outageMs, answer] of [
  [20_000, /ChannelOpenOk/],
  [40_000, /CONNECTION_FORCED - the password cannot be checked now/],
] as const)
  test(`a login waits for a cluster that is away for ${outageMs} ms, and gets an answer`, async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const call = (_: string, __: object, { deadlineMs }: CallOptions) =>
      new Promise((resolve, reject) => {
        setTimeout(resolve, outageMs, {})
        setTimeout(reject, deadlineMs, new CallError('unavailable', 'the view changes', true))
      })
    const admit = createLogins({ client: { call } as Client, audit() {}, users: async () => ONLY_GUEST, keys: null })
    const { write } = await connectInMemory(t, { admit })
    t.mock.timers.tick(Math.min(outageMs, 30_000))
    assert.match(await write(), answer)
  })

test('a guest whom the settings keep to loopback cannot log in', async () => {
  const options = { client: { call: async () => ({}) } as unknown as Client, audit() {}, users: async () => ONLY_GUEST }
  assert.equal((await createLogins({ ...options, keys: null })('guest', 'guest'))?.user, 'guest')
  assert.equal(await createLogins({ ...options, keys: null, refusesGuest: true })('guest', 'guest'), null)
})

test('the log warns only if guest works beyond loopback', async () => {
  const warningsOf = async (bindHost: string, access: 'open' | 'keys', hasPassword = false) => {
    const lines: string[] = []
    const call = async () => (hasPassword ? Promise.reject(new CallError('unauthorised', 'no token', false)) : {})
    await warnOfGuest({ call } as unknown as Client, { bindHost, access }, ONLY_GUEST, (line) => lines.push(line))
    return lines.join()
  }
  assert.match(await warningsOf('0.0.0.0', 'open'), /0\.0\.0\.0 .* guest.*password guest/)
  assert.equal(await warningsOf('0.0.0.0', 'open', true), '')
  assert.equal(await warningsOf('0.0.0.0', 'keys'), '')
  assert.equal(await warningsOf('127.0.0.1', 'open'), '')
})
