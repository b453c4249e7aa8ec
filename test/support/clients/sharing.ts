/** Native programs and AMQP clients that use one name under ACCESS=passwords. It needs the namespace of outsider.ts. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ConfirmChannel } from 'amqplib'
import { Dealer, Subscriber } from 'zeromq'
import { connect, type Data } from '../../../src/client/client.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { WELCOME_TOPIC } from '../../../src/protocol/welcome.ts'
import { waitFor } from '../wait.ts'
import { assertHidden, FAR, SECRET } from './outsider.ts'

let welcomes = 0

/** Waits until the servers know the socket's subscriptions. @returns what has come meanwhile */
function confirm(socket: Subscriber): Promise<string> {
  const topic = `${WELCOME_TOPIC}/${++welcomes}.`
  socket.subscribe(topic)
  return readUntil(socket, topic)
}

async function readUntil(socket: Subscriber, word: string): Promise<string> {
  let text = ''
  while (!text.includes(word)) text += await socket.receive()
  return text
}

async function subscribe(host: string, topic: string): Promise<Subscriber> {
  const socket = new Subscriber({ linger: 0, receiveTimeout: 30_000 })
  socket.connect(`tcp://${host}:5558`)
  socket.subscribe(topic)
  await confirm(socket)
  return socket
}

/**
 * A queue from loopback becomes the AMQP queue. Its worker and subscriber go on, and the anonymous clients' streams
 * end.
 */
export async function checkSharing(send: (queue: string) => Promise<void>): Promise<void> {
  const queue = 'shared'
  const local = connect({ broker: 'tcp://127.0.0.1:5555' })
  await local.call('queue.set', { queue })
  const [near, far] = [await subscribe('127.0.0.1', queue), await subscribe(FAR, queue)]
  const events = await fetch(`http://${FAR}:8080/events?channel=${queue}&from=0`)
  const streamed = (async (): Promise<void> => {
    const reader = events.body!.getReader()
    const read = (): Promise<Uint8Array | undefined> =>
      reader.read().then(
        ({ value }) => value,
        () => undefined,
      )
    for (let part = await read(); part; part = await read()) assertHidden(String(Buffer.from(part)), 'a stream')
  })()
  await send(queue)
  assert.equal((await local.call('queue.take', { queue })).jobs[0]?.payload, SECRET)
  await readUntil(near, SECRET)
  far.unsubscribe(queue)
  assertHidden(await confirm(far), 'a subscription')
  await send(queue)
  await readUntil(near, SECRET)
  await streamed
  for (const socket of [near, far]) socket.close()
  await local.close()
}

/** A connection replaces an earlier one with its identity, but only on its own side of loopback. */
export async function checkIdentities(): Promise<void> {
  const ask = async (socket: Dealer): Promise<Dealer> => {
    await socket.send(['', encode({ service: 'channels', data: {} })])
    await socket.receive()
    return socket
  }
  const open = (host: string): Promise<Dealer> => {
    const socket = new Dealer({
      routingId: 'mine',
      linger: 0,
      reconnectInterval: -1,
      sendTimeout: 30_000,
      receiveTimeout: 30_000,
    })
    socket.connect(`tcp://${host}:5555`)
    return ask(socket)
  }
  const first = { '127.0.0.1': await open('127.0.0.1'), [FAR]: await open(FAR) }
  for (const [host, socket] of Object.entries(first)) {
    let isReplaced = false
    socket.events.on('disconnect', () => (isReplaced = true))
    await ask(socket)
    const second = await open(host)
    await waitFor(() => isReplaced, 'the end of the first connection')
    for (const one of [socket, second]) one.close()
  }
}

/** Whoever comes first, the anonymous client gets no AMQP message, and changes no AMQP queue. */
export async function checkRaces(port: number, channel: ConfirmChannel): Promise<void> {
  const [local, far] = [connect({ broker: `tcp://127.0.0.1:${port}` }), connect({ broker: `tcp://${FAR}:${port}` })]
  const tryFar = (service: string, data: Data): Promise<void> =>
    far.call(service, data).then(
      (reply) => assertHidden(reply, service),
      ({ retriable }) => assert.equal(retriable, false),
    )
  for (let round = 0; round < 12; round++) {
    const queue = `race-${port}-${round}`
    if (round % 2 === 0) await local.call('queue.set', { queue })
    const setUp = sleep(round ** 2).then(() => tryFar('queue.set', { queue, paused: true }))
    const taking = tryFar('queue.take', { queue, wait_ms: 200 })
    await channel.assertQueue(queue)
    channel.sendToQueue(queue, Buffer.from(SECRET))
    await Promise.all([channel.waitForConfirms(), setUp, taking])
    await tryFar('history', { channel: queue })
    await tryFar('queue.purge', { queue })
    assert.ok(await channel.get(queue, { noAck: true }), queue)
  }
  await Promise.all([local.close(), far.close()])
}
