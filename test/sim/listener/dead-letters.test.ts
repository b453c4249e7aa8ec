/** What a dead letter carries, and that it arrives once whatever its size. */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { askServer } from '../../../sim/amqp/cluster/compaction.ts'
import { LISTENER_LIMITS } from '../../../src/amqp/listener/limits.ts'
import { FRAME, FrameReader, PROTOCOL_HEADER, readContentHeader } from '../../../src/amqp/listener/wire/frames.ts'
import { propertiesOf } from '../../../src/amqp/listener/wire/from-json.ts'
import { methodFrame } from '../../../src/amqp/listener/wire/methods.ts'
import { writeProperties } from '../../../src/amqp/listener/wire/properties.ts'
import { plainPropertiesOf } from '../../../src/amqp/listener/wire/to-json.ts'
import { contentFrames } from '../../support/content-frames.ts'
import {
  AT_LEAST_ONCE,
  deadTo,
  IN_MEMORY,
  KINDS,
  range,
  SETTLE_MS,
  textsOf,
  virtualTest,
} from '../../support/virtual.ts'

const { frameBytes, replicatedBytes } = LISTENER_LIMITS

virtualTest('a message with a long header and the largest body becomes a dead letter', {}, async (scene) => {
  const { channel, declare, sendWith, get } = scene
  const [body, trace] = ['b'.repeat(replicatedBytes), 't'.repeat(13_000)]
  await declare({ dead: {}, q: deadTo('dead') })
  await sendWith('q', body, { headers: { trace } })
  channel.reject(await get('q'), false)
  const { content, properties } = await get('dead')
  assert.deepEqual([`${content}`, properties.headers!.trace], [body, trace])
})

// amqplib encodes at most 64 KiB of properties.
virtualTest('properties that fill a frame arrive whole, also as a dead letter', {}, async ({ cluster, declare }) => {
  await declare({ dead: {}, q: deadTo('dead') })
  const withTrace = (trace: string) => writeProperties(propertiesOf({ headers: { trace } }))
  const emptyFrame = Buffer.concat(contentFrames(1, withTrace(''), Buffer.alloc(0), frameBytes))
  const [trace, body] = ['\n'.repeat(frameBytes - emptyFrame.length), Buffer.alloc(replicatedBytes, 0xfe)]
  const login = { clientProperties: {}, mechanism: 'PLAIN', response: Buffer.from('\0guest\0guest'), locale: 'en_US' }
  const frames = new FrameReader()
  const socket = connect({ port: cluster.active!.port }).on('data', (chunk: Buffer) => frames.add(chunk))
  socket.write(
    Buffer.concat([
      PROTOCOL_HEADER,
      methodFrame(0, 'ConnectionStartOk', login),
      methodFrame(0, 'ConnectionTuneOk', { frameMax: frameBytes }),
      methodFrame(0, 'ConnectionOpen', { virtualHost: '/' }),
      methodFrame(1, 'ChannelOpen'),
      methodFrame(1, 'BasicPublish', { routingKey: 'q' }),
      ...contentFrames(1, withTrace(trace), body, frameBytes),
      methodFrame(1, 'BasicGet', { queue: 'q' }),
      methodFrame(1, 'BasicReject', { deliveryTag: 1, requeue: false }),
      methodFrame(1, 'BasicGet', { queue: 'dead' }),
    ]),
  )
  await sleep(SETTLE_MS)
  const got: unknown[] = []
  for (let frame = frames.next(1 << 20); frame !== null; frame = frames.next(1 << 20)) {
    if (frame.type !== FRAME.header) continue
    const { size, properties } = readContentHeader(frame.payload)
    const headers = plainPropertiesOf(properties).headers as Record<string, unknown>
    got.push([size, headers.trace === trace, headers['x-first-death-queue']])
  }
  assert.deepEqual(got, [
    [body.length, true, undefined],
    [body.length, true, 'q'],
  ])
})

virtualTest(
  'a dead letter from memory that is too large for one line reaches a replicated queue',
  {},
  async (scene) => {
    const { channel, declare, send, get, collect, vhost } = scene
    await declare({ dead: {}, q: { ...IN_MEMORY, ...deadTo('dead') } })
    const letters = await collect('dead')
    await send('q', 'x'.repeat(1 << 20))
    channel.reject(await get('q'), false)
    await sleep(SETTLE_MS)
    assert.deepEqual([letters.map(({ content }) => content.length), vhost().memory.used], [[1 << 20], 0])
  },
)

virtualTest('with at-least-once, dead letters wait until their full queue has room', {}, async (scene) => {
  const { channel, declare, send, get, collect, depth, counts } = scene
  const strategy = { 'x-queue-type': 'quorum', 'x-dead-letter-strategy': 'at-least-once' }
  await declare({
    dead: { maxLength: 2, overflow: 'reject-publish' },
    q: { ...deadTo('dead'), overflow: 'reject-publish', arguments: strategy },
  })
  await send('q', ...range(10))
  for (const _ of range(10)) channel.reject(await get('q'), false)
  await sleep(40_000)
  assert.deepEqual([await depth('q'), await depth('dead'), (await counts()).now.heldDeadLetters], [0, 2, 8])
  const letters = await collect('dead')
  await sleep(SETTLE_MS)
  assert.deepEqual([textsOf(letters), (await counts()).now.heldDeadLetters], [range(10), 0])
})

virtualTest('a listener that dies between the copies of a large dead letter doubles none', {}, async (scene) => {
  const { cluster, channel, declare, send, get, restart } = scene
  const [targets, { process }] = [range(4), cluster.active!]
  await declare({ q: { deadLetterExchange: 'amq.fanout' } })
  for (const name of targets) await channel.assertQueue(name).then(() => channel.bindQueue(name, 'amq.fanout', ''))
  await send('q', 'x'.repeat(140_000))
  let requests = 0
  cluster.network.onSend = ({ owner }, bytes) =>
    owner === process && bytes.includes('queue.finish') && ++requests === 2 && process.kill()
  channel.reject(await get('q'), false)
  await sleep(SETTLE_MS)
  const next = await restart()
  assert.deepEqual(await Promise.all(targets.map(next.depth)), [1, 1, 1, 0])
  next.channel.reject(await next.get('q'), false)
  assert.deepEqual(await Promise.all([...targets, 'q'].map(next.depth)), [1, 1, 1, 1, 0])
})

for (const [kind, options] of KINDS) {
  virtualTest(`a message that is erased while unacked does not reach a retry queue (${kind})`, {}, async (scene) => {
    const { cluster, client, channel, declare, send, get, drain } = scene
    await declare({ q: deadTo('retry'), retry: { ...options, messageTtl: 100, ...deadTo('q') } })
    await send('q', 'erased')
    const message = (await client.call('history', { channel: 'q' })).items[0]!.n
    await send('q', 'kept')
    await get('q')
    await get('q')
    assert.ok(await askServer(cluster.servers[0]!, '(erase)', { kind: 'message', message }))
    await sleep(2000)
    channel.nackAll(false)
    await sleep(1000)
    assert.deepEqual(await drain('q'), ['kept'])
  })

  virtualTest(`a dead letter is routed by its BCC keys, and does not show them (${kind})`, {}, async (scene) => {
    const { channel, declare, sendWith, get } = scene
    await declare({ dead: {}, q: { ...options, deadLetterExchange: 'amq.direct' } })
    await channel.bindQueue('dead', 'amq.direct', 'hidden')
    await sendWith('q', 'letter', { BCC: ['hidden'] })
    channel.reject(await get('q'), false)
    const { headers } = (await get('dead')).properties
    assert.deepEqual([headers!.BCC, headers!['x-death']![0]!['routing-keys']], [undefined, ['q']])
  })

  virtualTest(`a dead letter names its first and its last death (${kind})`, {}, async (scene) => {
    const { channel, declare, send, get } = scene
    await declare({ a: { ...options, messageTtl: 1, deadLetterExchange: 'amq.fanout' }, b: deadTo('c'), c: {} })
    await channel.bindQueue('b', 'amq.fanout', '')
    await send('a', 'letter')
    await sleep(SETTLE_MS)
    channel.reject(await get('b'), false)
    const { headers } = (await get('c')).properties
    const death = (which: string) => ['queue', 'reason', 'exchange'].map((name) => headers![`x-${which}-death-${name}`])
    assert.deepEqual(death('first'), ['a', 'expired', ''])
    assert.deepEqual(death('last'), ['b', 'rejected', 'amq.fanout'])
  })

  virtualTest(`a message is dead after its delivery limit (${kind})`, {}, async ({ channel, declare, send, get }) => {
    await declare({ dead: {}, q: { ...options, ...deadTo('dead'), arguments: { 'x-delivery-limit': 2 } } })
    let deliveries = 0
    await channel.consume('q', (message) => ++deliveries && channel.nack(message!))
    await send('q', 'poison')
    await sleep(SETTLE_MS)
    const { headers } = (await get('dead')).properties
    assert.deepEqual([deliveries, headers!['x-first-death-reason']], [3, 'delivery_limit'])
  })

  virtualTest(`dead letters on their way count for the length of a queue that rejects (${kind})`, {}, async (scene) => {
    const { channel, declare, send, get, drain, counts } = scene
    await declare({ small: { ...options, maxLength: 2, overflow: 'reject-publish' }, q: deadTo('small') })
    await send('q', ...range(5))
    for (const _ of range(5)) await get('q')
    channel.nackAll(false)
    assert.deepEqual([await drain('small'), (await counts()).dropped.dead_letter], [range(2), 3])
  })
}

virtualTest('the late copy of a refused dead letter from memory doubles none', { servers: 3 }, async (scene) => {
  const { client, channel, declare, send, get, drain, delayRequest } = scene
  await declare({ dead: {}, q: { ...IN_MEMORY, ...deadTo('dead'), ...AT_LEAST_ONCE } })
  await send('q', 'only once')
  const message = await get('q')
  await client.call('queue.delete', { queue: 'dead' })
  delayRequest('only once', 3000)
  channel.reject(message, false)
  await declare({ dead: {} })
  await sleep(6000)
  assert.deepEqual(await drain('dead'), ['only once'])
})

virtualTest('a large dead letter that is requeued reaches a waiting consumer', {}, async (scene) => {
  const { channel, declare, send, get, collect } = scene
  await declare({ dead: {}, q: { ...IN_MEMORY, ...deadTo('dead') } })
  const letters = await collect('dead', false)
  await send('q', 'x'.repeat(1 << 20))
  channel.reject(await get('q'), false)
  await sleep(SETTLE_MS)
  channel.nack(letters[0]!)
  await sleep(5000)
  assert.equal(letters.length, 2)
})

virtualTest('a letter of reject-publish-dlx that finds its queue full is counted', {}, async (scene) => {
  await scene.declare({
    dead: { maxLength: 0, overflow: 'reject-publish' },
    q: { maxLength: 0, overflow: 'reject-publish-dlx', ...deadTo('dead') },
  })
  await assert.rejects(scene.send('q', 1))
  const { refused, maxlen, dead_letter } = (await scene.counts()).dropped
  assert.deepEqual([refused, maxlen, dead_letter], [1, 1, 1])
})
