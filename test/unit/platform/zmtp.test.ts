/** Connections without ZeroMQ's library, against those that are made with it, and against strangers. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { type TestContext, test } from 'node:test'
import { Dealer, Reply, Request, Router } from 'zeromq'
import {
  type Connection,
  dial,
  type Listener,
  type ListenOptions,
  listen,
  type Peer,
} from '../../../src/platform/net/zmtp/zmtp.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { openPeer, requestFrames } from '../../support/clients/zmtp.ts'
import { waitFor } from '../../support/wait.ts'

const ANY = 'tcp://127.0.0.1:*'
const EMPTY = Buffer.alloc(0)
const portOf = ({ endpoint }: Listener): number => Number(endpoint.split(':').at(-1))

async function serve(t: TestContext, options: Partial<ListenOptions> = {}): Promise<Listener> {
  const listener = await listen(ANY, { kind: 'ROUTER', onMessage: (frames, peer) => peer.send(frames), ...options })
  t.after(() => listener.close())
  return listener
}

function dialTo(t: TestContext, url: string, onMessage: (frames: Buffer[]) => void): Connection {
  const line = dial(url, { heartbeats: true, onMessage, onRoom() {} })
  t.after(() => line.close())
  return line
}

test('REQ and DEALER sockets are answered, whatever the size', async (t) => {
  const { endpoint } = await serve(t)
  const plain = new Request({ linger: 0 })
  const dealer = new Dealer({ linger: 0, heartbeatInterval: 100, heartbeatTimeout: 300 })
  for (const socket of [plain, dealer]) {
    t.after(() => socket.close())
    socket.connect(endpoint)
  }
  for (const size of [0, 1, 255, 256, 70_000, LIMITS.frameBytes]) {
    const body = Buffer.alloc(size, size)
    await plain.send(body)
    assert.deepEqual(await plain.receive(), [body])
    await dealer.send(['mine', EMPTY, body])
    assert.deepEqual(await dealer.receive(), [Buffer.from('mine'), EMPTY, body])
  }
  // Longer than its heartbeats wait for an answer.
  await new Promise((resolve) => setTimeout(resolve, 1000))
  await dealer.send('still there')
  assert.deepEqual(await dealer.receive(), [Buffer.from('still there')])
})

test('REP and ROUTER sockets are reached, also after they reconnect', async (t) => {
  const replies: string[] = []
  const listener = await serve(t, { kind: 'DEALER', onMessage: (frames) => replies.push(frames.map(String).join('|')) })
  const port = portOf(listener)
  await listener.close()
  const workers: Peer[] = []
  const options = { kind: 'DEALER', onOpen: (peer: Peer) => workers.push(peer) } as const
  const back = await listen(`tcp://127.0.0.1:${port}`, {
    ...options,
    onMessage: (frames) => replies.push(frames.map(String).join('|')),
  })
  t.after(() => back.close())
  const worker = new Reply({ linger: 0 })
  t.after(() => worker.close())
  worker.connect(back.endpoint)
  await waitFor(() => workers.length === 1, 'the worker')
  workers[0]!.send([Buffer.from('route'), EMPTY, Buffer.from('question')])
  assert.equal(String((await worker.receive())[0]), 'question')
  await worker.send('answer')
  await waitFor(() => replies.length === 1, 'its answer')
  assert.deepEqual(replies, ['route||answer'])

  const heard: string[] = []
  let router = new Router({ linger: 0 })
  await router.bind(ANY)
  const { lastEndpoint } = router
  const line = dialTo(t, lastEndpoint!, (frames) => heard.push(String(frames[0])))
  for (const word of ['one', 'two']) {
    await waitFor(() => line.isOpen, 'the connection')
    line.send([Buffer.from(word)])
    await router.send(await router.receive())
    await waitFor(() => heard.at(-1) === word, 'the echo')
    router.close()
    await waitFor(() => !line.isOpen, 'the end of the connection')
    router = new Router({ linger: 0 })
    await router.bind(lastEndpoint!)
  }
  router.close()
})

test('many messages arrive in order, and several of one turn together', async (t) => {
  const { endpoint } = await serve(t)
  const numbers: number[] = []
  const line = dialTo(t, endpoint, (frames) => numbers.push(Number(frames[0])))
  await waitFor(() => line.isOpen, 'the connection')
  for (let i = 0; i < 20_000; i++) line.send([Buffer.from(`${i}`), Buffer.alloc(i % 300)])
  assert.ok(line.unsent > 0)
  await waitFor(() => numbers.length === 20_000, 'all')
  assert.equal(line.unsent, 0)
  assert.ok(numbers.every((number, i) => number === i))
})

test("buffered messages are sent at the end of the event loop's turn, or when the buffer is large", async (t) => {
  const peers: Peer[] = []
  const listener = await serve(t, { gathers: true, onOpen: (peer) => peers.push(peer) })
  const lengths: number[] = []
  const line = dialTo(t, listener.endpoint, (frames) => lengths.push(frames[0]!.length))
  await waitFor(() => peers.length === 1 && line.isOpen, 'the connection')
  const peer = peers[0]!
  const sendInEventsOfTheirOwn = async (...sizes: number[]): Promise<number> => {
    for (const size of sizes) {
      peer.send([Buffer.alloc(size)])
      await new Promise<void>((resolve) => process.nextTick(resolve))
    }
    return peer.unsent
  }
  await new Promise(setImmediate)
  assert.equal(await sendInEventsOfTheirOwn(10, 20), 2 + 10 + 2 + 20)
  await new Promise(setImmediate)
  assert.equal(peer.unsent, 0)
  assert.equal(await sendInEventsOfTheirOwn(10, 20_000), 0)
  await waitFor(() => lengths.length === 4, 'all messages')
  assert.deepEqual(lengths, [10, 20, 10, 20_000])
})

test('a paused listener reads nothing and applies back-pressure; afterwards every sender gets a turn', async (t) => {
  let open = false
  const seen: string[] = []
  const listener = await serve(t, { isOpen: () => open, onMessage: (frames) => seen.push(String(frames[0])) })
  const names = ['loud', 'quiet']
  const [loud, quiet] = names.map(() => dialTo(t, listener.endpoint, () => {}))
  await waitFor(() => loud!.isOpen && quiet!.isOpen, 'the connections')
  for (let i = 0; i < 1000; i++) loud!.send([Buffer.from('loud'), Buffer.alloc(50_000)])
  await new Promise((resolve) => setTimeout(resolve, 100))
  quiet!.send([Buffer.from('quiet')])
  await new Promise((resolve) => setTimeout(resolve, 100))
  assert.equal(seen.length, 0)
  assert.ok(loud!.unsent > 10_000_000, `${loud!.unsent} bytes wait`)
  open = true
  listener.resume()
  await waitFor(
    () => seen.length === 1001,
    () => `all messages, there are ${seen.length}`,
  )
  assert.ok(seen.indexOf('quiet') < 10, `it was number ${seen.indexOf('quiet')}`)
})

test('messages sent before a connection ended are received, but are not kept while reading is paused', async (t) => {
  let open = true
  let count = 0
  const listener = await serve(t, { isOpen: () => open, onMessage: () => count++ })
  const send = async (messages: number): Promise<void> => {
    const { socket } = await openPeer({ port: portOf(listener), kind: 'DEALER' })
    for (let i = 0; i < messages; i++) socket.write(requestFrames(Buffer.alloc(10)))
    socket.end()
    await once(socket, 'close')
  }
  await send(1000)
  await waitFor(() => count === 1000, 'all messages')
  open = false
  await send(10)
  open = true
  listener.resume()
  assert.equal(count, 1000)
})

test('other protocols, incompatible sockets and oversized frames are disconnected', async (t) => {
  const peers: Peer[] = []
  const listener = await serve(t, { onOpen: (peer) => peers.push(peer) })
  const port = portOf(listener)
  const noise = [
    `GET / HTTP/1.1\r\n${'x'.repeat(100)}`,
    '\0'.repeat(5000),
    `\xff${'\0'.repeat(8)}\x7f\x01${'\0'.repeat(60)}`,
  ]
  for (const bytes of noise) {
    const socket = connect(port, '127.0.0.1')
    socket.on('error', () => {})
    socket.resume()
    socket.write(bytes, 'latin1')
    await once(socket, 'close')
  }
  await assert.rejects(
    openPeer({ port, kind: 'SUB' }).then(({ socket }) => once(socket, 'close').then(() => Promise.reject())),
  )
  assert.equal(peers.length, 0)
  const raw = await openPeer({ port, kind: 'DEALER' })
  assert.equal(peers.length, 1)
  raw.socket.write(Buffer.from([2, 0, 0, 0, 0, 0, 0x10, 0, 1]))
  await waitFor(() => !raw.connected(), 'the end of who sends too much')
  await waitFor(() => !peers[0]!.isOpen, 'the same here')
})

test('the error names an address in use', async (t) => {
  const listener = await serve(t)
  await assert.rejects(listen(listener.endpoint, { kind: 'ROUTER', onMessage() {} }), {
    code: 'EADDRINUSE',
    address: '127.0.0.1',
    port: portOf(listener),
  })
})
