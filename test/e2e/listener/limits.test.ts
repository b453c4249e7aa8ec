/** Each limit is refused just above it, and no client makes the listener's memory grow without bound. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect as connectTo, type Socket } from 'node:net'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { LISTENER_LIMITS as MOST } from '../../../src/amqp/listener/limits.ts'
import { methodFrame } from '../../../src/amqp/listener/wire/methods.ts'
import { writeProperties } from '../../../src/amqp/listener/wire/properties.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { connectPatiently } from '../../support/clients/patient-client.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { startActiveListener, type TestListener } from '../../support/cluster/listener.ts'
import { contentFrames } from '../../support/content-frames.ts'
import { rpc } from '../amqp/clients.ts'
import { open, openRaw } from './connecting.ts'

const LARGEST = Buffer.alloc(MOST.bodyBytes, 1)

let cluster: Cluster
let listener: TestListener

const times = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i))
const inMemory = (queue: string) => methodFrame(1, 'QueueDeclare', { queue, exclusive: true, nowait: true })
const publishing = (channel: number, routingKey: string, body: Buffer) => [
  methodFrame(channel, 'BasicPublish', { routingKey }),
  ...contentFrames(channel, Buffer.alloc(2), body, MOST.frameBytes),
]
const logged = (text: string) => waitFor(() => listener.log().includes(text), `"${text}" in the log`, 60_000)
/** While this process is busy for seconds, the listener may close the idle connection that `fetch` then uses. */
const askHealthPort = (path: string) => waitFor(() => fetch(new URL(path, listener.healthUrl)).catch(() => null), path)
const metrics = async () => JSON.parse(await (await askHealthPort('/metrics.json')).text())
const peakBytes = () =>
  1024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${listener.child.pid}/status`, 'utf8'))![1])

before(async () => {
  cluster = await startCluster({ servers: 1 })
  listener = await startActiveListener(cluster)
})
after(async () => {
  await listener?.stop()
  await cluster.stop()
})

test('the channels of all connections have a limit, and those of a dead one no longer count', async (t) => {
  const opening = Buffer.concat(times(MOST.channels - 1, (i) => methodFrame(i + 2, 'ChannelOpen')))
  const all = await Promise.all(times(Math.ceil(MOST.all.channels / MOST.channels), () => openRaw(t, listener.port)))
  for (const { write, got } of all.slice(1)) {
    write(opening)
    await waitFor(() => got.length === 3 + MOST.channels, 'all channels to open')
  }
  all[0]!.write(opening)
  assert.match(`${(await all[0]!.gets('ConnectionClose')).replyText}`, /at most 50000 channels of all connections/)
  for (const { socket } of all) socket.destroy()
  await waitFor(() => open(t, listener.url).catch(() => null), 'room for a channel')
})

test('the listener closes a connection beyond its limit', async (t) => {
  const sockets: Socket[] = []
  t.after(() => sockets.map((socket) => socket.destroy()))
  const refusal = `refused a connection: the listener takes at most ${MOST.connections}`
  // Connections that have sent nothing count too, until the time for their handshake is over. Those are replaced.
  while (sockets.filter(({ closed }) => !closed).length < MOST.connections + 100 && !listener.log().includes(refusal)) {
    const some = times(100, () =>
      connectTo(listener.port, '127.0.0.1')
        .on('error', () => {})
        .resume(),
    )
    sockets.push(...some)
    await Promise.all(some.map((socket) => once(socket, 'connect')))
  }
  await logged(refusal)
})

test('a publisher is blocked while the queues in memory are full, until one is deleted', async (t) => {
  const [publisher, other] = [
    await waitFor(() => open(t, listener.url).catch(() => null), 'room'),
    await open(t, listener.url),
  ]
  await other.channel.assertQueue('full', { autoDelete: true, durable: false })
  const blocked = once(publisher.connection, 'blocked')
  times(MOST.memoryBytes / MOST.bodyBytes + 2, () => publisher.channel.sendToQueue('full', LARGEST))
  assert.deepEqual(await blocked, ['low on memory'])
  assert.equal((await other.channel.checkQueue('full')).messageCount, MOST.memoryBytes / MOST.bodyBytes)
  await Promise.all([once(publisher.connection, 'unblocked'), other.channel.deleteQueue('full')])
  await publisher.channel.waitForConfirms()
})

test('a full memory holds up messages that were begun earlier, and is freed when its owner dies', async (t) => {
  const [owner, leaving, other] = [
    await openRaw(t, listener.port),
    await openRaw(t, listener.port),
    await open(t, listener.url),
  ]
  const fit = MOST.memoryBytes / MOST.bodyBytes
  await other.channel.assertQueue('watched', { autoDelete: true, durable: false })
  const messages = times(fit + 2, (i) => publishing(i + 2, 'hoard', LARGEST))
  owner.write(inMemory('hoard'), ...messages.flatMap(([method], i) => [methodFrame(i + 2, 'ChannelOpen'), method!]))
  for (const [, ...content] of messages) owner.write(...content)
  await waitFor(async () => (await metrics()).listener_blocked_publishers === 1, 'the owner to be blocked')
  await other.send('watched', 'has its share')
  leaving.socket.end(
    Buffer.concat([...publishing(1, 'hoard', Buffer.of(1)), ...publishing(1, 'watched', Buffer.of(1))]),
  )
  await once(leaving.socket, 'close')
  assert.ok((await metrics()).queue_length.message_bytes < MOST.memoryBytes + MOST.bodyBytes)
  // It has no heartbeats, and the listener does not read from it.
  owner.socket.destroy()
  await other.send('hoard', 'unblocked')
  assert.equal((await other.channel.deleteQueue('watched')).messageCount, 1)
})

test('a connection whose replies have filled the memory gives it back when it ends', async (t) => {
  const [{ socket, write }, other] = [await openRaw(t, listener.port), await open(t, listener.url)]
  const replyTo = writeProperties({ reply_to: Buffer.from('inbox') })
  const request = contentFrames(1, replyTo, Buffer.from(rpc('rpc.discover', {}, 1)), MOST.frameBytes)
  write(inMemory('inbox'))
  for (const body of [...times(15, () => LARGEST), LARGEST.subarray(1 << 20)]) write(...publishing(1, 'inbox', body))
  write(...times(200, () => [methodFrame(1, 'BasicPublish', { routingKey: 'compasso.rpc' }), ...request]).flat())
  await waitFor(async () => (await metrics()).queue_length.message_bytes > MOST.memoryBytes, 'a full memory')
  socket.destroy()
  await other.send('inbox', 'unblocked')
  assert.doesNotMatch(listener.log(), /not done within/)
})

test('queues that multiply dead letters keep no other client from being served', async (t) => {
  const [{ channel, connection }, other] = [await open(t, listener.url), await open(t, listener.url)]
  await channel.assertExchange('mirrors', 'fanout', { durable: false, autoDelete: true })
  for (const _ of times(12, String)) {
    const { queue } = await channel.assertQueue('', { exclusive: true, maxLength: 0, deadLetterExchange: 'mirrors' })
    await channel.bindQueue(queue, 'mirrors', '')
  }
  channel.publish('mirrors', '', Buffer.alloc(1 << 20))
  await logged('dead letters wait in their queue')
  await other.channel.checkExchange('mirrors')
  await connection.close()
})

test('CC and BCC have a limit for their keys', async (t) => {
  const { newChannel } = await open(t, listener.url)
  const fitting = await newChannel()
  fitting.sendToQueue('nowhere', Buffer.of(1), { CC: times(MOST.furtherKeys, () => 'k'.repeat(255)) })
  await fitting.waitForConfirms()
  for (const headers of [{ CC: times(MOST.furtherKeys + 1, String) }, { BCC: ['k'.repeat(256)] }]) {
    const channel = await newChannel()
    channel.sendToQueue('nowhere', Buffer.of(1), headers)
    assert.match(`${await once(channel, 'error')}`, /406.*at most 100 routing keys of 255 bytes/)
  }
})

test('a publisher is blocked while the cluster takes no writes, and loses nothing', async (t) => {
  const { connection, channel, send } = await open(t, `${listener.url}?heartbeat=3`)
  await channel.assertQueue('stalled')
  cluster.kill('server-1', 'SIGSTOP')
  t.after(() => cluster.kill('server-1', 'SIGCONT'))
  const sent = send('stalled', ...times(100, () => 'x'.repeat(100_000)))
  assert.deepEqual(await once(connection, 'blocked'), ['the cluster takes no writes'])
  // The listener does not read the client's heartbeats meanwhile.
  await sleep(8000)
  await waitFor(async () => (await askHealthPort(listener.healthUrl)).status === 503, 'the listener not to be ready')
  cluster.kill('server-1', 'SIGCONT')
  await sent
  assert.equal((await channel.deleteQueue('stalled')).messageCount, 100)
})

test('connections that leave messages incomplete, or do not read, are closed so that others can go on', async (t) => {
  const { channel, send, collect } = await open(t, listener.url)
  const { queue } = await channel.assertQueue('', { exclusive: true })
  const hogs = await Promise.all(times(100, () => openRaw(t, listener.port)))
  const incomplete = Buffer.concat(publishing(1, 'nowhere', LARGEST).slice(0, -3))
  const returned = Buffer.concat([
    methodFrame(1, 'BasicPublish', { routingKey: 'nowhere', mandatory: true }),
    ...publishing(1, '', LARGEST).slice(1),
  ])
  for (const [index, { socket }] of hogs.entries()) socket.pause().write(index % 2 === 0 ? incomplete : returned)
  await logged('are incomplete or unread, and all together have too many')
  await send(queue, 'served')
  await (await collect(queue))(1)
  // The clients have tried to leave 1.6 GB.
  assert.ok(peakBytes() < 1e9, `the listener took ${peakBytes()} bytes`)
})

/** What a case declares first counts too. The exchanges stay, so they come last. */
const COUNTED: [what: string, most: number, taken: number, frame: (index: number) => Buffer][] = [
  ['queues in memory', MOST.memoryQueues, 1, (i) => inMemory(`q${i}`)],
  ['bindings', MOST.bindings, 0, (i) => bindingOf(i)],
  ['consumers', MOST.consumers, 0, () => methodFrame(1, 'BasicConsume', { queue: 'own', nowait: true })],
  ['exchanges', MOST.exchanges, 0, (i) => methodFrame(1, 'ExchangeDeclare', { exchange: `x${i}`, nowait: true })],
]
const bindingOf = (index: number) =>
  methodFrame(1, 'QueueBind', { queue: 'own', exchange: 'amq.direct', routingKey: `${index}`, nowait: true })

for (const [what, most, taken, frame] of COUNTED)
  test(`the listener takes ${most} ${what}, and refuses one more`, async (t) => {
    const { write, gets, got } = await openRaw(t, listener.port)
    write(inMemory('own'), Buffer.concat(times(most - taken, frame)), methodFrame(1, 'BasicQos'))
    await gets('BasicQosOk')
    assert.ok(!got.some(({ name }) => name === 'ChannelClose'))
    write(frame(most))
    assert.match(`${(await gets('ChannelClose')).replyText}`, new RegExp(`at most ${most} ${what}`))
    write(methodFrame(0, 'ConnectionClose', { replyCode: 200, classId: 0, methodId: 0 }))
    await gets('ConnectionCloseOk')
  })

test('a replicated queue beyond the limit of the cluster is refused, until another is deleted', async (t) => {
  const client = connectPatiently(cluster)
  t.after(() => client.close(0))
  const { queues } = await client.call('queues', {})
  await Promise.all(times(LIMITS.queues - queues.length - 1, (i) => client.call('queue.set', { queue: `native${i}` })))
  const { channel, newChannel } = await open(t, listener.url)
  await channel.assertQueue('the last')
  await assert.rejects((await newChannel()).assertQueue('one more'), /406.*10000/)
  await channel.deleteQueue('the last')
  await channel.assertQueue('one more')
})
