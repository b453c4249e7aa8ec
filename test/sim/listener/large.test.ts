/** Bodies that are stored in pieces. Most tests have small limits, so that such bodies cost little. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import '../../../sim/virtual/seam.ts'
import { callTx } from '../../../sim/amqp/channel.ts'
import { askServer } from '../../../sim/amqp/cluster/compaction.ts'
import { SMALL_PIECES } from '../../../sim/amqp/pieces.ts'
import { methodFrame } from '../../../src/amqp/listener/wire/methods.ts'
import { CallError } from '../../../src/client/error.ts'
import { contentFrames } from '../../support/content-frames.ts'
import { deadTo, IN_MEMORY, KINDS, range, type Scene, SETTLE_MS, textsOf, virtualTest } from '../../support/virtual.ts'

const LARGE = range(600, 1000).join(' ')

/** @param before it runs before each fetch  @returns a list that grows with the position of each fetched job */
function watchFetches({ vhost }: Scene, before?: (n: number) => unknown): number[] {
  const [{ bodies }, fetched] = [vhost(), [] as number[]]
  const fetch = bodies.fetch.bind(bodies)
  bodies.fetch = async (source, large) => {
    fetched.push(source.n)
    await before?.(source.n)
    return fetch(source, large)
  }
  return fetched
}

/** The method and the header of a publish to `q`, and then its body. */
function framesOf(channel: number, body: string): [Buffer, Buffer] {
  const frames = contentFrames(channel, Buffer.alloc(2), Buffer.from(body), 4096)
  const method = methodFrame(channel, 'BasicPublish', { routingKey: 'q' })
  return [Buffer.concat([method, ...frames.slice(0, 3)]), Buffer.concat(frames.slice(3))]
}

const write = ({ connection }: Pick<Scene, 'connection'>, ...frames: Buffer[]) =>
  (connection.connection as unknown as { stream: NodeJS.WritableStream }).stream.write(Buffer.concat(frames))

virtualTest('only the later messages of its own channel and queue wait for an upload', SMALL_PIECES, async (scene) => {
  const { cluster, channel, declare, send, open, drain } = scene
  await declare({ q: {}, other: {} })
  const second = await open()
  cluster.log.commitMs = 50
  void send('q', 'before', LARGE, 'after')
  await new Promise((confirmed) => channel.sendToQueue('other', Buffer.of(1), {}, confirmed))
  await second.send('q', 'beside')
  assert.deepEqual(await drain('q'), ['before', 'beside', LARGE, 'after'])
})

virtualTest('a body counts once for all its queues, and comes back without a route', SMALL_PIECES, async (scene) => {
  const { cluster, channel, declare, drain, vhost } = scene
  const [names, body] = [range(5), LARGE.repeat(4)]
  for (const name of names) await declare({ [name]: {} })
  cluster.log.stall(1000)
  channel.sendToQueue('0', Buffer.from(body), { CC: names })
  channel.sendToQueue('none', Buffer.from(body), { mandatory: true })
  await sleep(SETTLE_MS)
  assert.ok(vhost().memory.used < 2 * body.length)
  assert.deepEqual(textsOf(await once(channel, 'return')), [body])
  for (const name of names) assert.deepEqual(await drain(name), [body])
})

virtualTest(
  'a body that is only dropped is not fetched, and an unacked one is not kept',
  SMALL_PIECES,
  async (scene) => {
    const { declare, send, get, depth, vhost } = scene
    const fetched = watchFetches(scene)
    await declare({ brief: { messageTtl: 10 }, short: { maxLength: 1, ...deadTo('nowhere') } })
    await send('brief', LARGE, LARGE)
    await send('short', LARGE, LARGE)
    assert.deepEqual([await depth('brief'), await depth('short'), fetched], [0, 1, []])
    await get('short')
    assert.ok(vhost().common.unacked.used < LARGE.length)
  },
)

for (const [from, source] of KINDS)
  virtualTest(`large dead letters keep their order, and are replicated (${from})`, SMALL_PIECES, async (scene) => {
    const { channel, declare, send, get, drain, restart } = scene
    const texts = ['first', LARGE, 'last']
    await declare({ q: { ...source, deadLetterExchange: 'amq.fanout' }, stored: {}, kept: IN_MEMORY })
    for (const name of ['stored', 'kept']) await channel.bindQueue(name, 'amq.fanout', '')
    await send('q', ...texts)
    for (const _ of texts) await get('q')
    channel.nackAll(false)
    assert.deepEqual([await drain('kept'), await (await restart()).drain('stored')], [texts, texts])
  })

virtualTest('an erased or unreadable body does not block its queue', SMALL_PIECES, async (scene) => {
  const { cluster, client, declare, send, collect } = scene
  const fetched = watchFetches(scene, (message) => {
    if (fetched.length === 2) throw new CallError('not_found', 'there is no such piece', false)
    void askServer(cluster.servers[0]!, '(erase)', { kind: 'message', message })
    return sleep(1000)
  })
  await declare({ q: {} })
  await send('q', LARGE, LARGE, 'behind')
  const got = await collect('q')
  await sleep(2000)
  const { dead, leased } = (await client.call('queues', { queue: 'q' })).queues[0]!
  assert.deepEqual([textsOf(got), dead, leased], [['behind'], 1, 0])
})

virtualTest('slow fetches take turns, and keep their leases', SMALL_PIECES, async (scene) => {
  const { client, declare, send, open } = scene
  const [fetched, lists] = [watchFetches(scene, () => sleep(4000)), []] as [number[], Parameters<typeof textsOf>[0][]]
  for (const queue of range(3)) {
    await declare({ [queue]: {} })
    await client.call('queue.set', { queue, lease_ms: 2000 })
    await send(queue, LARGE)
    lists.push(await (await open()).collect(queue))
  }
  await sleep(3000)
  assert.deepEqual([fetched.length, (await client.call('queue.take', { queue: '0' })).jobs], [2, []])
  await sleep(6000)
  assert.deepEqual(lists.flatMap(textsOf), [LARGE, LARGE, LARGE])
})

virtualTest('publishers with interleaved messages or transactions take turns', SMALL_PIECES, async (scene) => {
  const { cluster, declare, open, depth } = scene
  await declare({ q: {} })
  const clients = await Promise.all(range(24).map(() => open()))
  const channels = await Promise.all(clients.map(({ connection }) => connection.createChannel()))
  for (const { connection } of clients) await connection.createChannel()
  for (const channel of channels.slice(12)) await callTx(channel, 'select')
  const [[head2, body2], [head3, body3]] = [framesOf(2, LARGE), framesOf(3, LARGE)]
  cluster.log.stall(7000)
  for (const client of clients) write(client, head2)
  await sleep(SETTLE_MS)
  for (const [index, client] of clients.entries()) {
    write(client, ...(index < 12 ? [head3, body2, body3] : [body2, head2, body2]))
    void (index >= 12 && callTx(channels[index]!, 'commit'))
  }
  await sleep(SETTLE_MS)
  assert.ok(scene.vhost().memory.used < 8 * LARGE.length)
  await sleep(15_000)
  assert.equal(await depth('q'), 48)
})

virtualTest('a publisher that stops within a message lets others pass', SMALL_PIECES, async (scene) => {
  const { declare, send, open, drain } = scene
  await declare({ q: {} })
  const [stalled, [head, body]] = [await open(), framesOf(2, LARGE.repeat(2))]
  await stalled.connection.createChannel()
  write(stalled, head)
  await sleep(SETTLE_MS)
  await send('q', LARGE)
  write(stalled, body)
  await sleep(SETTLE_MS)
  assert.deepEqual(await drain('q'), [LARGE, LARGE.repeat(2)])
})

virtualTest('large values pass between native programs, queues and the exchange of events', {}, async (scene) => {
  const { client, channel, declare, get } = scene
  const [payload, bytes] = [{ text: LARGE.repeat(90) }, Buffer.alloc(200_000, Buffer.of(0xff, 1, 2))]
  const taken = async () => (await client.call('queue.take', { queue: 'dead', wait_ms: 5000 })).jobs[0]!.payload
  await declare({ q: deadTo('dead'), dead: {}, events: {} })
  await channel.bindQueue('events', 'compasso.events', '#')
  await client.call('enqueue', { channel: 'q', payload })
  const message = await get('q')
  assert.deepEqual([JSON.parse(`${message.content}`), message.properties.contentType], [payload, 'application/json'])
  channel.reject(message, false)
  assert.deepEqual(await taken(), payload)
  channel.sendToQueue('dead', bytes)
  assert.ok(bytes.equals((await taken()) as Uint8Array))
  await sleep(1000)
  assert.deepEqual(JSON.parse(`${(await get('events')).content}`).payload, payload)
})

virtualTest("a get finds a queue's first large job, also if that has just come due", {}, async (scene) => {
  await scene.declare({ q: {} })
  await scene.client.call('enqueue', { channel: 'q', payload: 'a'.repeat(300_000), delay_ms: 100 })
  await sleep(SETTLE_MS)
  assert.equal((await scene.get('q')).content.length, 300_000)
})
