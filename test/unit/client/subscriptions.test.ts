import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { bindSocket, createSocket, readLoop, SocketWriter } from '../../../src/platform/net/libzmq/sockets.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { waitFor } from '../../support/wait.ts'
import { fakeBroker } from './fake-broker.ts'

const NOBODY = 'tcp://127.0.0.1:9'

/** An XPUB socket that answers welcomes, and collects the other topics. */
async function listen(t: TestContext, at: string) {
  const socket = createSocket('xpub')
  t.after(() => socket.close())
  const url = await bindSocket(socket, at)
  const writer = new SocketWriter(socket)
  const topics = new Set<string>()
  void readLoop(socket, ([frame]) => {
    const topic = frame!.toString('utf8', 1)
    if (frame![0] !== 1) return
    if (topic.startsWith('servers/welcome/')) writer.send([topic, encode({ type: 'welcome' })])
    else topics.add(topic)
  })
  return { url, topics, close: () => socket.close() }
}

test('5,000 subscriptions reach a proxy before they are ready, and reach its successor too', async (t) => {
  const first = await listen(t, 'tcp://127.0.0.1:*')
  const client = connect({ broker: NOBODY, proxy: first.url })
  t.after(() => client.close(0))
  await Promise.all(Array.from({ length: 5000 }, (_, i) => client.subscribe(`topic-${i}`, { live: true }).ready))
  assert.equal(first.topics.size, 5000)
  first.close()
  const second = await waitFor(() => listen(t, first.url).catch(() => null), 'the port to be free')
  await client.subscribe('further', { live: true }).ready
  assert.equal(second.topics.size, 5001)
})

test('a topic that cannot be served is refused, and the other subscriptions go on', async (t) => {
  const proxy = await listen(t, 'tcp://127.0.0.1:*')
  const client = connect({ broker: NOBODY, proxy: proxy.url })
  t.after(() => client.close(0))
  for (const [topic, description] of [
    ['é'.repeat(129), 'a topic must have at most 256 bytes, got 258'],
    ['x'.repeat(5000), 'a topic must have at most 256 bytes, got 5000'],
    ['\ud800', /not well-formed Unicode/],
  ] as const) {
    const subscription = client.subscribe(topic, { live: true })
    await assert.rejects(subscription.ready, { code: 'bad_request', description })
    await assert.rejects(subscription[Symbol.asyncIterator]().next(), { code: 'bad_request', description })
  }
  await client.subscribe('x'.repeat(256), { live: true }).ready
  assert.deepEqual([...proxy.topics], ['x'.repeat(256)])
})

test("a client's message waits for the start of its subscription, but only until its own deadline", async (t) => {
  const broker = await fakeBroker(() => null)
  t.after(() => broker.close())
  const received = (): unknown[] => broker.bodies.flat().map(({ service, data }) => data.payload ?? service)
  const client = connect({ broker: broker.url, proxy: NOBODY })
  t.after(() => client.close(0))
  const subscription = client.subscribe('prices')
  client.call('publish', { channel: 'prices', payload: 'patient' }).catch(() => {})
  const hasty = client.call('publish', { channel: 'prices', payload: 'hasty' }, { deadlineMs: 100 })
  await assert.rejects(hasty, { code: 'timeout' })
  await waitFor(() => received().includes('history'), 'the question for the newest position')
  assert.deepEqual([...new Set(received())], ['history'])
  subscription.close()
  await waitFor(() => received().includes('patient'), 'the message')
  assert.ok(!received().includes('hasty'))
})
