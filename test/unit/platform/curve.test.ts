/** Our CURVE against ZeroMQ's library, against itself, and against somebody on the wire. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { Dealer } from 'zeromq'
import { connect } from '../../../src/client/client.ts'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { type Credentials, makePair, sodium } from '../../../src/platform/keys/pair.ts'
import { clusterGate } from '../../../src/platform/net/gates.ts'
import { bindGuarded, requireEnforcement } from '../../../src/platform/net/libzmq/guarded.ts'
import { bindSocket, curveOptions, keyOption } from '../../../src/platform/net/libzmq/sockets.ts'
import { seal, sharedKey, TAG_BYTES, unseal } from '../../../src/platform/net/zmtp/box.ts'
import { Direction, EncryptedFraming } from '../../../src/platform/net/zmtp/encrypted.ts'
import { createExchanges, exchange } from '../../../src/platform/net/zmtp/exchange.ts'
import { createFront } from '../../../src/platform/net/zmtp/front.ts'
import { type Side, shakeHands } from '../../../src/platform/net/zmtp/handshake.ts'
import { Inlet } from '../../../src/platform/net/zmtp/inlet.ts'
import { pack, sizeOf, writeProperties } from '../../../src/platform/net/zmtp/wire.ts'
import { dial, listen, type Reading } from '../../../src/platform/net/zmtp/zmtp.ts'
import { knock } from '../../support/clients/knock.ts'
import { createRouter } from '../../support/router.ts'
import { waitFor } from '../../support/wait.ts'

const clusterKey = new ClusterKey()
const { credentials } = clusterKey
const gate = clusterGate({ clusterKey, audit() {} }, 'ref')
const url = 'tcp://127.0.0.1:*'
const SIZES = [0, 1, 222, 223, 255, 256, 70_000, 1 << 20, 3]
const echoServer = () => listen(url, { kind: 'ROUTER', gate, onMessage: (frames, peer) => peer.send(frames) })

test('a box equals the one that libsodium makes from the two pairs', () => {
  for (let size = 0; size < 100; size++) {
    const [ana, rui, nonce, content] = [makePair(), makePair(), randomBytes(24), randomBytes(size)]
    const expected = Buffer.alloc(TAG_BYTES + size)
    sodium().crypto_box_easy(expected, content, nonce, rui.publicKey, ana.secretKey)
    const box = Buffer.concat([Buffer.alloc(TAG_BYTES), content])
    assert.deepEqual(seal(box, nonce, sharedKey(ana.publicKey, rui.secretKey)), expected)
  }
  assert.throws(() => sharedKey(Buffer.alloc(32), makePair().secretKey))
})

test("ZeroMQ's library connects to our listener, with PINGs between the messages", async (t) => {
  const server = await echoServer()
  t.after(() => server.close())
  const pings = { heartbeatInterval: 1, heartbeatTimeout: 60_000 }
  const socket = new Dealer({ ...curveOptions(credentials), ...pings, linger: 0, receiveTimeout: 30_000 })
  t.after(() => socket.close())
  socket.connect(server.endpoint)
  const messages = SIZES.map((size) => [randomBytes(5), Buffer.alloc(0), randomBytes(size)])
  for (const message of messages) await socket.send(message)
  for (const message of messages) assert.deepEqual(await socket.receive(), message)
})

test("our client connects to ZeroMQ's library", async (t) => {
  const socket = createRouter({ curveServer: true, curveSecretKey: keyOption(gate.pair.secretKey) })
  t.after(() => socket.close())
  const endpoint = await bindSocket(socket, url)
  for (const body of SIZES.map((size) => randomBytes(size))) {
    const reply = exchange({ url: endpoint, credentials }, body, 30_000)
    await socket.send(await socket.receive())
    assert.deepEqual(await reply, body)
  }
})

test('packed messages arrive whole and in order', async (t) => {
  const server = await echoServer()
  t.after(() => server.close())
  const sizes = [...Array.from({ length: 3000 }, (_, i) => i % 300), ...SIZES, ...SIZES]
  const messages = sizes.map((size) => [Buffer.alloc(0), randomBytes(size)])
  const received: Buffer[][] = []
  const line = dial(server.endpoint, {
    credentials,
    heartbeats: false,
    onOpen: () => messages.forEach(line.send),
    onMessage: (frames) => received.push(frames),
  })
  t.after(() => line.close())
  await waitFor(() => received.length === messages.length && line.unsent === 0, 'the echoes')
  assert.deepEqual(received, messages)
})

test('requests share a connection, but never one on which a reply is still due', async (t) => {
  const peers = new Set()
  const onMessage: Reading['onMessage'] = (frames, peer) => {
    peers.add(peer)
    if (String(frames[1]) !== 'ignored') peer.send([frames[0]!, Buffer.from(`connection ${peers.size}`)])
  }
  const server = await listen(url, { kind: 'ROUTER', gate, onMessage })
  t.after(() => server.close())
  const exchanges = createExchanges(credentials)
  const ask = async (text: string, limitMs = 30_000) =>
    (await exchanges({ url: server.endpoint }, Buffer.from(text), limitMs))?.toString()
  const replies = [await ask('a'), await ask('b'), await ask('ignored', 1), await ask('c')]
  assert.deepEqual(replies, ['connection 1', 'connection 1', undefined, 'connection 2'])
})

/** One side in memory. `written` is everything that it has sent. */
function begin(side: Side) {
  const inlet = new Inlet()
  const written: Buffer[] = []
  return { inlet, written, steps: shakeHands({ inlet, write: (bytes) => written.push(bytes) }, side) }
}

/** Runs a whole handshake. @returns functions that encrypt as the client and decrypt as the server */
function meet(ofClient: Credentials = credentials) {
  const client = begin({ kind: 'DEALER', credentials: ofClient })
  const server = begin({ kind: 'ROUTER', gate })
  const step = (from: typeof client, to: typeof client) => {
    const before = from.written.length
    const { value } = from.steps.next()
    to.inlet.add(Buffer.concat(from.written.slice(before)))
    return value
  }
  let accepted: ReturnType<typeof step>
  do {
    step(client, server)
    accepted = step(server, client)
  } while (!accepted)
  const [sending, receiving] = [step(client, server)!.framing, accepted.framing]
  const packer = (framing: typeof sending) => (text: string) =>
    framing.pack([[Buffer.from(text)]], sizeOf([Buffer.from(text)]))
  const read = (bytes: Buffer): string => {
    server.inlet.add(Buffer.from(bytes))
    return String(receiving.frame(100_000))
  }
  return {
    recorded: Buffer.concat(client.written),
    say: packer(sending),
    answer: packer(receiving),
    read,
    framings: [sending, receiving],
  }
}

for (const size of [10, 20_000])
  test(`a message of ${size} bytes cannot be read, changed, repeated, dropped, reflected or transplanted`, () => {
    const secret = 'a secret'.padEnd(size)
    const attacks: ((connection: ReturnType<typeof meet>, first: Buffer) => Buffer)[] = [
      ({ say }) => Buffer.from(say(secret).map((byte, at, all) => (at === all.length - 1 ? byte ^ 1 : byte))),
      (_, first) => first,
      ({ say }) => [secret, secret].map(say)[1]!,
      // The server's third box has the same number as the client's second.
      ({ answer }) => [secret, secret, secret].map(answer)[2]!,
      () => [secret, secret].map(meet().say)[1]!,
    ]
    for (const attack of attacks) {
      const connection = meet()
      const first = connection.say(secret)
      assert.ok(!first.includes('a secret'))
      assert.equal(connection.read(first), secret)
      assert.throws(() => connection.read(attack(connection, first)), /not the next one/)
    }
  })

test('our processes agree on X-Pack, and then put several messages into one box', () => {
  assert.ok(writeProperties('DEALER', '', true).includes('\x06X-Pack'))
  const message = [Buffer.from('one')]
  for (const framing of meet().framings) {
    const bytes = framing.pack([message, message], 2 * sizeOf(message))
    assert.deepEqual(bytes.toString('latin1').match(/MESSAGE/g), ['MESSAGE'])
  }
})

test('a packed box of any size is what test/vectors/internal-protocol.md describes', () => {
  const key = randomBytes(32)
  const [sending, receiving] = [new Direction('C', 2), new Direction('S', 1)]
  const framing = new EncryptedFraming(new Inlet(), { key, sending, receiving, packs: true })
  for (const size of [10, 70_000]) {
    const message = [Buffer.from('one'), randomBytes(size)]
    const expected = Buffer.concat([Buffer.of(4), pack([message], sizeOf(message))])
    const box = framing.pack([message], sizeOf(message)).subarray(-expected.length - TAG_BYTES)
    assert.deepEqual(unseal(box, sending.nonce, key), expected)
  }
})

test('a replayed handshake fails', () => {
  const server = begin({ kind: 'ROUTER', gate })
  server.inlet.add(meet().recorded)
  assert.throws(() => server.steps.next(), /does not belong to this connection/)
})

test("the cluster's public key alone does not give a client access", () => {
  assert.throws(() => meet({ ...credentials, secretKey: makePair().secretKey }), /secret key does not fit/)
})

test('a client with a key never talks to a port without one, or to another cluster', async (t) => {
  const open = await listen(url, { kind: 'ROUTER', onMessage: () => assert.fail('a message in the clear') })
  const other = await echoServer()
  t.after(() => Promise.all([open.close(), other.close()]))
  const ask = (url: string) => exchange({ url, credentials: new ClusterKey().credentials }, Buffer.of(1), 30_000)
  await assert.rejects(ask(open.endpoint), /takes keys only with ACCESS=keys/)
  await assert.rejects(ask(other.endpoint), /belongs to another cluster/)
})

test('a client with a key cannot choose its identity to get the replies of another', async (t) => {
  const identities: string[] = []
  const onMessage = ([identity]: Buffer[]) => identities.push(String(identity))
  const front = await createFront({ url, gate: { ...gate, check: () => null }, onMessage, onDrop() {} })
  t.after(() => front.close(0))
  const socket = new Dealer({ ...curveOptions({ ...credentials, ...makePair() }), routingId: 'ana', linger: 0 })
  t.after(() => socket.close())
  socket.connect(front.endpoint)
  await socket.send('hello')
  assert.notEqual(await waitFor(() => identities[0], 'the message'), 'ana')
})

test('a subscriber whose key was refused reports it, and tries again', async (t) => {
  let checks = 0
  const late = { ...gate, check: () => (++checks > 2 ? null : 'unknown') }
  const { socket, endpoint, close } = await bindGuarded('xpub', { url, gate: late })
  t.after(close)
  const warnings: string[] = []
  const proxy = endpoint.replace('127.0.0.1', 'localhost')
  const client = connect({
    broker: 'tcp://127.0.0.1:9',
    proxy,
    key: credentials,
    log: { warn: (_, text) => warnings.push(text) },
  })
  t.after(() => client.close(0))
  client.subscribe('samba', { live: true })
  socket.receiveTimeout = 30_000
  while (!String(await socket.receive()).endsWith('samba')) {}
  // The client first asks whether its key is limited, and no broker answers here.
  await waitFor(() => warnings.includes('a proxy refused the key'), 'the warning')
})

test('a gate whose check fails stays closed', async (t) => {
  const server = await listen(url, { kind: 'ROUTER', gate: { ...gate, check: () => assert.fail() }, onMessage() {} })
  t.after(() => server.close())
  assert.equal(await knock('dealer', server.endpoint, credentials), 'closed')
})

for (const [kind, caller] of [
  ['xpub', 'sub'],
  ['xsub', 'xpub'],
] as const)
  for (const fate of ['dies', 'hangs'])
    test(`if the ZAP handler of an ${kind} ${fate}, no key is accepted`, async (t) => {
      const { endpoint, handler, close } = await bindGuarded(kind, { url, gate })
      t.after(close)
      assert.equal(await knock(caller, endpoint, credentials), 'open')
      if (fate === 'dies') {
        handler!.disconnect('inproc://zeromq.zap.01')
        handler!.close()
      } else t.mock.method(Object.getPrototypeOf(handler), 'send', () => new Promise(() => {}))
      const keys = [credentials, { ...credentials, ...makePair() }]
      assert.deepEqual(await Promise.all(keys.map((key) => knock(caller, endpoint, key))), ['closed', 'closed'])
    })

test('a build of the library that cannot enforce keys is refused', () => {
  for (const build of [{ curve: true }, { draft: true }])
    assert.throws(() => requireEnforcement(build), /cannot enforce keys/)
})
