/** The second route with two real proxies. The servers are only their sockets, and run in this process. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { after, before, type TestContext, test } from 'node:test'
import pino from 'pino'
import { Subscriber } from 'zeromq'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { withTell } from '../../../src/platform/logger/logger.ts'
import { createClock } from '../../../src/protocol/lamport.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { type Instance, type Rank, type ReplicaMessage, replicaEnvelope } from '../../../src/protocol/replica.ts'
import { inboxOf, readSealed } from '../../../src/protocol/route.ts'
import { createPublisher } from '../../../src/server/clients/publisher.ts'
import type { ServerContext } from '../../../src/server/context.ts'
import { createPeers } from '../../../src/server/peers/peers.ts'
import { cutUp } from '../../../src/server/peers/route/pieces.ts'
import { createSealer } from '../../../src/server/peers/route/sealing.ts'
import { createTime } from '../../../src/server/time.ts'
import { TEST_KEY } from '../../support/cluster/keys.ts'
import { waitFor } from '../../support/wait.ts'
import { local } from './broker-harness.ts'
import { type Ports, publisher, publishUntil, startProxy } from './proxy-parts.ts'

const ignore = (): void => {}
const undo: (() => unknown)[] = []
let proxies: Awaited<ReturnType<typeof startProxy>>[]

before(async () => {
  proxies = await Promise.all([1, 2].map(() => startProxy((one) => undo.push(one))))
})
after(() => Promise.all(undo.map((one) => one())))

/** A port that leads to another one until it is closed, with all its connections. */
async function startLink(t: TestContext, endpoint: string): Promise<{ peer: string; close(): void }> {
  const sockets: Socket[] = []
  const server = createServer((from) => {
    const to = connect(Number(endpoint.split(':').at(-1)), '127.0.0.1')
    for (const socket of [from, to]) sockets.push(socket.on('error', ignore))
    from.pipe(to).pipe(from)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const close = (): void => {
    server.close()
    for (const socket of sockets) socket.destroy()
  }
  t.after(close)
  return { peer: local((server.address() as AddressInfo).port), close }
}

async function startServer(t: TestContext, rank: Rank, isOnlyRoute: boolean) {
  const instance = `server-${rank}-${randomBytes(8).toString('hex')}` as Instance
  const seen = { texts: [] as string[], reach: [] as boolean[], warnings: [] as string[] }
  const context = {
    instance,
    logger: withTell(pino({ level: 'silent' })),
    messages: null,
    warn: (text: string) => seen.warnings.push(text),
    audit: ignore,
    clusterKey: TEST_KEY,
    clock: createClock(),
    time: createTime(),
  } as unknown as ServerContext
  const urls = (port: 'in' | 'out'): string[] => proxies.map(({ ports }) => local(ports[port]))
  const own = createPublisher(context, urls('in'), { publicationEnvelope: false, publicationSeconds: false })
  const follow = (onUrls: (urls: string[]) => void): (() => void) => {
    onUrls(urls('out'))
    return ignore
  }
  const peers = await createPeers(context, {
    url: 'tcp://127.0.0.1:*',
    proxies: { rank, publisher: own, isOnlyRoute, credentials: undefined, follow },
    onMessage: (message) => message.type === 'hello' && seen.texts.push(message.writes[0]!),
    onTimekeeping: ignore,
    onReach: (_, isReached) => seen.reach.push(isReached),
    onRequest: async () => Buffer.alloc(0),
  })
  const stop = (): Promise<void> => {
    own.close()
    return peers.close()
  }
  t.after(stop)
  const hello = (text: string): ReplicaMessage => ({
    type: 'hello',
    cluster: 'c',
    rank,
    instance,
    clock: 1,
    writes: [text],
  })
  return { instance, peers, ...seen, hello, stop, link: await startLink(t, peers.endpoint) }
}

async function startPair(t: TestContext, isOnlyRoute: boolean) {
  const [a, b] = [await startServer(t, 1 as Rank, isOnlyRoute), await startServer(t, 2 as Rank, isOnlyRoute)]
  a.peers.update(new Map([[b.instance, { peer: b.link.peer }]]))
  b.peers.update(new Map([[a.instance, { peer: a.link.peer }]]))
  await waitFor(() => a.reach.at(-1) && b.reach.at(-1), 'the servers to reach each other')
  const routed = (): Promise<unknown> =>
    waitFor(() => [a, b].every(({ peers }) => peers.throughProxy().length === 1), 'both to use the proxy')
  /** Repeats a message until it has arrived. */
  const mark = (text: string): Promise<unknown> =>
    waitFor(() => b.texts.includes(text) || a.peers.send(b.instance, a.hello(text)), text)
  return { a, b, routed, mark }
}

async function subscribersOf({ ports }: { ports: Ports }): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${ports.health}/metrics.json`)
  return ((await response.json()) as { connections: { subscribers: number } }).connections.subscribers
}

/** Sends until a spectator of a proxy has heard something. @returns that body */
async function record(t: TestContext, port: number, send: () => void): Promise<Buffer> {
  const spectator = new Subscriber({ linger: 0 })
  t.after(() => spectator.close())
  spectator.connect(local(port))
  spectator.subscribe('replica/')
  let recorded: Buffer | undefined
  void spectator.receive().then(([, body]) => {
    recorded = body
  })
  return waitFor(() => recorded ?? send(), 'a recording') as Promise<Buffer>
}

test('the largest messages arrive once and in order through two proxies', async (t) => {
  const { a, b, routed, mark } = await startPair(t, true)
  await routed()
  // A proxy that joins in the middle of a message may overtake the other one, and the message is then lost.
  await waitFor(
    () => Promise.all(proxies.map(subscribersOf)).then((all) => all.every((count) => count >= 2)),
    'the inboxes',
  )
  for (const { ports } of proxies) await record(t, ports.out, () => a.peers.send(b.instance, a.hello('begin')))
  await mark('begin')
  const texts = ['small', 'x'.repeat(LIMITS.frameBytes - 200), 'to all']
  for (const text of texts.slice(0, 2)) a.peers.send(b.instance, a.hello(text))
  a.peers.sendAll(encode(replicaEnvelope(a.hello(texts[2]!), 1)))
  await mark('end')
  const arrived = b.texts.filter((text) => text !== 'begin' && text !== 'end')
  assert.deepEqual(
    arrived.map(({ length }) => length),
    texts.map(({ length }) => length),
  )
  assert.deepEqual(b.warnings, [])
})

test('forged and replayed messages change nothing', async (t) => {
  const { a, b, routed, mark } = await startPair(t, true)
  await routed()
  const { ports } = proxies[0]!
  const recorded = await record(t, ports.out, () => a.peers.send(b.instance, a.hello('genuine')))
  await mark('before')

  // Only a holder of the key gets into the proxy. These are what somebody on the way from the proxy could insert.
  const stranger = createSealer(new ClusterKey(), a.instance, 'message')
  const plain = encode(replicaEnvelope(a.hello('forged'), 1))
  const sealed = [stranger.seal(b.instance, ...cutUp(plain)[0]!), readSealed(decode(recorded))]
  const ahead = sealed.map((one) => encode({ service: 'sealed', data: { ...one, number: 10 ** 9 } }))
  const socket = publisher(ports.in, (one) => t.after(one))
  const inbox = inboxOf(b.instance)
  await publishUntil(
    socket,
    () => [inbox, 'noise'],
    () => b.warnings.length > 0,
  )
  const last = encode(replicaEnvelope(a.hello('last'), 1))
  const insider = createSealer(TEST_KEY, 'insider' as Instance, 'message').seal(b.instance, ...cutUp(last)[0]!)
  const from = b.texts.length
  for (const body of [recorded, plain, ...ahead, encode({ service: 'sealed', data: insider })])
    await socket.send([inbox, body])
  await waitFor(() => b.texts.includes('last'), 'the end of the forgeries')
  await mark('after')
  assert.deepEqual(
    b.texts.slice(from).filter((text) => text !== 'before' && text !== 'after'),
    ['last'],
  )
  assert.match(b.warnings[0]!, /no server of this cluster has sealed/)
})

test('closed links lose nobody, but a server that has ended is lost, even with a proxy', async (t) => {
  const { a, b, routed, mark } = await startPair(t, false)
  for (const { link } of [a, b]) link.close()
  await routed()
  await mark('through the proxy')
  assert.deepEqual([a.reach, b.reach], [[true], [true]])
  await Promise.all([b.stop(), proxies[1]!.proxy.stop()])
  await waitFor(() => a.reach.at(-1) === false, 'the server to be lost')
})
