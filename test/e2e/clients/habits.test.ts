/** Clients with the habits of other libraries, against a real broker, ref and proxy. */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { after, before, type TestContext, test } from 'node:test'
import { pack, unpack } from 'msgpackr'
import { Request, Subscriber } from 'zeromq'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'

let cluster: Cluster
before(async () => {
  cluster = await startCluster({ servers: 1 })
  await cluster.ready
})
after(() => cluster?.stop())

async function ask(url: string, body: string | Buffer): Promise<Buffer> {
  const socket = new Request({ linger: 0, receiveTimeout: 30_000 })
  try {
    socket.connect(url)
    await socket.send(body)
    return (await socket.receive())[0]!
  } finally {
    socket.close()
  }
}

const broker = (): string => cluster.config.brokerUrls[0]!
const askJson = async (url: string, body: unknown) => JSON.parse(String(await ask(url, JSON.stringify(body))))

/** Connects with ZMTP 2.0 and sends frames. @returns a function that gives what has arrived */
function openVersion2(t: TestContext, port: number, socketType: number, ...frames: string[]): () => string {
  const socket = connect(port, '127.0.0.1')
  t.after(() => socket.destroy())
  let heard = ''
  socket.on('data', (chunk: Buffer) => {
    heard += chunk.toString('latin1')
  })
  socket.on('error', () => {})
  socket.write(Buffer.of(0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 1, socketType, 0, 0))
  for (const [index, frame] of frames.entries())
    socket.write(Buffer.of(Number(index < frames.length - 1), frame.length, ...Buffer.from(frame)))
  return () => heard
}

test('the broker and ref answer JSON in JSON', async () => {
  const login = await askJson(broker(), { service: 'login', data: { user: 'joão', timestamp: 1763690000.5 } })
  assert.deepEqual([login.service, login.data.status], ['login', 'sucesso'])
  const [users, unknown] = await askJson(broker(), [{ service: 'users', data: [] }, { service: 'nope' }])
  assert.deepEqual([users.data.users, unknown.data.code], [['joão'], 'unknown_service'])
  assert.equal((await askJson(cluster.config.refUrl, { service: 'list' })).data.list.length, 1)
  for (const url of [broker(), cluster.config.refUrl])
    assert.match(JSON.parse(String(await ask(url, '{"service":'))).data.description, /not valid JSON/)
})

test("a client with msgpackr's defaults is understood, and gets every clock as a number", async (t) => {
  const call = async (url: string, service: string, data: object) =>
    unpack(await ask(url, pack({ service, data: { ...data, clock: undefined } }))).data
  const created = await call(broker(), 'channel', { channel: 'samba' })
  assert.deepEqual([created.status, typeof created.clock], ['sucesso', 'number'])
  assert.equal((await call(cluster.config.refUrl, 'list', {})).list.length, 1)

  const subscriber = new Subscriber({ linger: 0 })
  t.after(() => subscriber.close())
  subscriber.connect(cluster.config.proxyOutUrls[0]!)
  subscriber.subscribe('samba')
  await waitFor(async () => {
    await call(broker(), 'publish', { user: 'ana', channel: 'samba', message: 'olá' })
    return subscriber.readable
  }, 'a publication')
  const { clock, sent } = unpack((await subscriber.receive())[1]!)
  assert.deepEqual([typeof clock, typeof sent], ['number', 'number'])
})

test('a client of ZMTP 2.0 is served by the broker, ref and the proxy', async (t) => {
  const { brokerPort, refPort, proxyOutPort } = cluster.config
  const ofBroker = openVersion2(t, brokerPort, 3, '', '{"service":"sum","data":{"a":1,"b":2}}')
  const ofRef = openVersion2(t, refPort, 3, '', '{"service":"list"}')
  const ofProxy = openVersion2(t, proxyOutPort, 2, '\x01servers/welcome/old')
  await waitFor(() => ofBroker().includes('"result":3'), "the broker's reply")
  await waitFor(() => ofRef().includes('"list":[{'), "ref's reply")
  await waitFor(() => ofProxy().includes('\xa7welcome'), "the proxy's welcome")
})

test('the broker, ref and the proxy log why a handshake has failed', async (t) => {
  const { brokerPort, refPort, proxyOutUrls } = cluster.config
  for (const port of [brokerPort, refPort]) openVersion2(t, port, 2)
  for (const line of ['for clients: its socket type is SUB', 'of ref: its socket type is SUB'])
    await waitFor(() => cluster.log().includes(`at the port ${line}`), line)
  // The subscriber may notice the mismatch first and hang up, and libzmq does not connect again after that.
  await waitFor(async () => {
    const socket = new Subscriber({ linger: 0, plainUsername: 'ana', plainPassword: 'secret', receiveTimeout: 1000 })
    socket.connect(proxyOutUrls[0]!)
    await socket.receive().catch(() => {})
    socket.close()
    return cluster.log().includes('at the port for subscribers: it has a key')
  }, "the proxy's line")
})
