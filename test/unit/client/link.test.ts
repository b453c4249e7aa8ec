import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectBroker } from '../../../src/client/calls/link.ts'
import { bindSocket, readLoop, SocketWriter } from '../../../src/platform/net/libzmq/sockets.ts'
import { freePorts } from '../../e2e/processes/broker-harness.ts'
import { createRouter } from '../../support/router.ts'
import { waitFor } from '../../support/wait.ts'

/** A port that was never bound. A ZeroMQ socket that has just been closed might still accept a last message. */
async function emptyEndpoint(): Promise<string> {
  const [port] = await freePorts(1)
  return `tcp://127.0.0.1:${port}`
}

/** A socket that echoes every batch, and records the beginning of each in `got`. */
async function echo(url: string) {
  const socket = createRouter()
  const writer = new SocketWriter(socket)
  const got: string[] = []
  await bindSocket(socket, url)
  void readLoop(socket, (frames) => {
    got.push(frames.at(-1)!.toString('utf8', 0, 20).trimEnd())
    writer.send(frames)
  })
  return { got, close: () => socket.close() }
}

test('queued messages are sent when a broker connects, unless their calls have ended', async (t) => {
  const endpoint = await emptyEndpoint()
  const unwanted = new Set<number>()
  const replies: number[] = []
  const link = connectBroker(endpoint, {
    isWanted: (batch) => !unwanted.has(batch),
    onReply: (batch) => replies.push(batch),
  })
  t.after(() => link.close())
  const LAST = 2000
  // Each batch becomes unwanted when the next but one is sent.
  for (let batch = 1; batch <= LAST; batch++) {
    link.send(batch, Buffer.from(String(batch).padEnd(100)))
    unwanted.add(batch - 2)
  }
  const broker = await echo(endpoint)
  t.after(() => broker.close())
  await waitFor(() => replies.includes(LAST), 'the last batch to be answered')
  assert.deepEqual(broker.got, [String(LAST - 1), String(LAST)])
  link.send(LAST + 1, Buffer.from('after'))
  await waitFor(() => replies.includes(LAST + 1), 'what is sent then')
})

test('the queue for an absent broker is limited in bytes', async (t) => {
  const endpoint = await emptyEndpoint()
  const replies: number[] = []
  const link = connectBroker(endpoint, { isWanted: () => true, onReply: (batch) => replies.push(batch) })
  t.after(() => link.close())
  const BATCH_BYTES = 1_000_000
  for (let batch = 1; batch <= 200; batch++) link.send(batch, Buffer.alloc(BATCH_BYTES))
  const broker = await echo(endpoint)
  t.after(() => broker.close())
  await waitFor(() => {
    link.send(1000, Buffer.from('the end'))
    return replies.includes(1000)
  }, 'an answer')
  const large = broker.got.filter((text) => text !== 'the end').length
  assert.ok(large * BATCH_BYTES > 60 << 20 && large * BATCH_BYTES < 70 << 20, `${large} were kept`)
})
