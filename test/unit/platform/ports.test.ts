/** A connection that is relayed to another kind of port does not open, although both ports have the same key (P5). */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, connect as open, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { Dealer } from 'zeromq'
import { hintFor } from '../../../src/cli/failure.ts'
import { connect } from '../../../src/client/client.ts'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { clusterGate } from '../../../src/platform/net/gates.ts'
import { bindGuarded } from '../../../src/platform/net/libzmq/guarded.ts'
import { bindSocket, curveOptions, keyOption } from '../../../src/platform/net/libzmq/sockets.ts'
import { PORT_NAMES, type Port } from '../../../src/platform/net/ports.ts'
import { createExchanges, exchange } from '../../../src/platform/net/zmtp/exchange.ts'
import { dial, listen } from '../../../src/platform/net/zmtp/zmtp.ts'
import { knock } from '../../support/clients/knock.ts'
import { createRouter } from '../../support/router.ts'
import { waitFor } from '../../support/wait.ts'

const clusterKey = new ClusterKey()
const { credentials } = clusterKey
const ANY = 'tcp://127.0.0.1:*'
const EMPTY = Buffer.alloc(0)
const HELLO = Buffer.from('hello')
const PORTS = Object.keys(PORT_NAMES) as Port[]
/** The sockets at both ends of the proxy's ports, which use ZeroMQ's library. */
const PROXY = {
  publishers: { listens: 'xsub', calls: 'xpub' },
  subscribers: { listens: 'xpub', calls: 'sub' },
} as const

const isProxy = (port: Port): port is keyof typeof PROXY => port in PROXY
const mismatch = (meant: Port, reached: Port): string =>
  `meant for ${PORT_NAMES[meant]}, but reached ${PORT_NAMES[reached]}`

/** Passes bytes on unchanged, as anybody on the network can. @returns its own address */
async function startRelay(t: TestContext, url: string): Promise<string> {
  const sockets: Socket[] = []
  const server = createServer((near) => {
    const far = open(Number(new URL(url).port), '127.0.0.1')
    near.on('error', () => far.end()).pipe(far)
    far.on('error', () => near.end()).pipe(near)
    sockets.push(near, far)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** A port behind a relay. It accepts the cluster's key whatever its kind, so that only the kind decides. */
async function startPort(t: TestContext, port: Port) {
  const seen = { refusals: [] as string[], opened: 0 }
  const gate = clusterGate({ clusterKey, audit: (_, text) => seen.refusals.push(text) }, port)
  const { endpoint, close } = isProxy(port)
    ? await bindGuarded(PROXY[port].listens, { url: ANY, gate, onPeers: (count) => (seen.opened += count) })
    : await listen(ANY, {
        kind: port === 'servers' || port === 'workers' ? 'DEALER' : 'ROUTER',
        gate,
        onOpen: () => seen.opened++,
        onMessage: (frames, peer) => peer.send(frames),
      })
  t.after(() => close())
  return { seen, url: await startRelay(t, endpoint) }
}

/** Connects as the product does. @returns `open`, or the reason that this side is given; the library gives none */
function call(url: string, port: Port): Promise<string> {
  if (isProxy(port)) return knock(PROXY[port].calls, url, credentials)
  return new Promise((resolve) => {
    const end = (outcome: string): void => {
      resolve(outcome)
      setImmediate(() => connection.close())
    }
    const events = { onOpen: () => end('open'), onRefused: end, onFailed: end, onMessage() {} }
    const connection = dial(url, { port, credentials, heartbeats: false, ...events })
  })
}

for (const reached of PORTS)
  test(`${PORT_NAMES[reached]} opens only for connections that are meant for it`, async (t) => {
    const { url, seen } = await startPort(t, reached)
    const others = PORTS.filter((port) => port !== reached)
    const reasonFor = (meant: Port): string => {
      if (isProxy(meant)) return 'closed'
      if (!isProxy(reached)) return mismatch(meant, reached)
      return `meant for ${PORT_NAMES[meant]}, but it hangs up in every handshake, as the proxy's ports do`
    }
    assert.deepEqual(await Promise.all(others.map((meant) => call(url, meant))), others.map(reasonFor))
    assert.equal(seen.opened, 0)
    if (!isProxy(reached)) {
      const lines = others.map((meant) => `refused 127.0.0.1 at ${PORT_NAMES[reached]}: ${mismatch(meant, reached)}`)
      assert.deepEqual(new Set(seen.refusals), new Set(lines))
    }
    assert.equal(await call(url, reached), 'open')
  })

for (const port of PORTS.filter((one) => !isProxy(one)))
  test(`a side that names no port still reaches ${PORT_NAMES[port]}, and is reached as that port`, async (t) => {
    const { url } = await startPort(t, port)
    assert.deepEqual(await exchange({ url, credentials }, HELLO, 30_000), HELLO)
    const dealer = new Dealer({ ...curveOptions(credentials), linger: 0, receiveTimeout: 30_000 })
    const router = createRouter({ curveServer: true, curveSecretKey: keyOption(credentials.secretKey) })
    t.after(() => [dealer, router].map((socket) => socket.close()))
    dealer.connect(url)
    await dealer.send([EMPTY, HELLO])
    assert.deepEqual(await dealer.receive(), [EMPTY, HELLO])

    const reply = exchange({ url: await bindSocket(router, ANY), port, credentials }, HELLO, 30_000)
    await router.send(await router.receive())
    assert.deepEqual(await reply, HELLO)
  })

test('the side that connects checks the name too, and never prints one that it does not know', async (t) => {
  const ZMQ_METADATA = 95
  for (const [name, said] of [
    ['servers', 'the port for servers'],
    ['constructor', 'an unknown port'],
  ]) {
    const router = createRouter({ curveServer: true, curveSecretKey: keyOption(credentials.secretKey) })
    t.after(() => router.close())
    const native = router as unknown as { setStringOption(option: number, value: string): void }
    native.setStringOption(ZMQ_METADATA, `X-Port:${name}`)
    assert.equal(await call(await bindSocket(router, ANY), 'ref'), `meant for the port of ref, but reached ${said}`)
  }
})

test('a kept connection is not used for another kind of port at the same address', async (t) => {
  const { url } = await startPort(t, 'ref')
  const exchanges = createExchanges(credentials)
  assert.deepEqual(await exchanges({ url, port: 'ref' }, HELLO, 30_000), HELLO)
  await assert.rejects(exchanges({ url, port: 'peers' }, HELLO, 30_000), { message: mismatch('peers', 'ref') })
})

test("a client at the port for servers is told so, and the audit log still names the client's key", async (t) => {
  const { url, seen } = await startPort(t, 'servers')
  const client = connect({ broker: url, key: clusterKey.clientCredentials })
  t.after(() => client.close(0))
  const why = mismatch('clients', 'servers')
  const call = client.call('users', {})
  await assert.rejects(call, { code: 'key_refused', description: `${url}: ${why}` })
  assert.equal(await call.catch(hintFor), 'check BROKER_URL, or the addresses in KEY_FILE')
  assert.match(await waitFor(() => seen.refusals[0], 'the line'), new RegExp(`${why}; key \\w+ is not the cluster's$`))
})
