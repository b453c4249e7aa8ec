/**
 * Somebody without the key can relay a server's connection to the broker's port for servers. The broker refuses it. But
 * an older one names no port, so the handshake succeeds, and it sends on the connection whatever a client has written.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Dealer } from 'zeromq'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { clusterGate } from '../../../src/platform/net/gates.ts'
import { bindSocket, keyOption } from '../../../src/platform/net/libzmq/sockets.ts'
import { exchange } from '../../../src/platform/net/zmtp/exchange.ts'
import { type Frames, listen } from '../../../src/platform/net/zmtp/zmtp.ts'
import { createClock } from '../../../src/protocol/lamport.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import type { Instance } from '../../../src/protocol/replica.ts'
import { writeStamp } from '../../../src/protocol/stamp.ts'
import { createPublisher } from '../../../src/server/clients/publisher.ts'
import type { ServerContext } from '../../../src/server/context.ts'
import { createPeers } from '../../../src/server/peers/peers.ts'
import { connectLink } from '../../../src/server/ref/asking.ts'
import { createTime } from '../../../src/server/time.ts'
import { waitFor } from '../../support/wait.ts'

const EMPTY = Buffer.alloc(0)
const ignore = (): void => {}
const context = {
  instance: 'own',
  messages: null,
  warn: ignore,
  audit: ignore,
  clusterKey: new ClusterKey(),
  clock: createClock(),
  time: createTime(),
} as unknown as ServerContext
const { credentials } = context.clusterKey

/** An unnamed port that sends a client's body as the broker does, and then a genuine message. @returns its address */
async function sendAfterForgery(t: TestContext, forged: Uint8Array, genuine: Frames): Promise<string> {
  const socket = new Dealer({ curveServer: true, curveSecretKey: keyOption(credentials.secretKey), linger: 0 })
  t.after(() => socket.close())
  const endpoint = await bindSocket(socket, 'tcp://127.0.0.1:*')
  const request = [Buffer.from('client'), writeStamp(Buffer.alloc(8), 1, 1), EMPTY, forged]
  void socket.send(request).then(() => socket.send([...genuine]))
  return endpoint
}

test("a client's request is not accepted as a message from another server", async (t) => {
  const from = { cluster: '0123456789abcdef', rank: 2, clock: 1, timestamp: 1 }
  const hello = (instance: string) => encode({ service: 'hello', data: { ...from, instance, writes: [] } })
  const peer = await sendAfterForgery(t, hello('forged'), [hello('genuine')])
  const sender = await new Promise((resolve, reject) => {
    createPeers(context, {
      url: 'tcp://127.0.0.1:*',
      onMessage: ({ instance }) => resolve(instance),
      onTimekeeping: ignore,
      onRequest: async () => EMPTY,
    }).then((peers) => {
      t.after(() => peers.close())
      peers.update(new Map([['other' as Instance, { peer }]]))
    }, reject)
  })
  assert.equal(sender, 'genuine')
})

test("a client's request is not accepted as a message from ref", async (t) => {
  const view = (sender: string) => encode({ service: 'view', data: { sender, clock: 1 } })
  const url = await sendAfterForgery(t, view('forged'), [EMPTY, view('genuine')])
  const sender = await new Promise((resolve) => {
    const link = connectLink(context, { url, identity: 'own', peer: 'ref', onAnswer: (data) => resolve(data.sender) })
    t.after(() => link.close())
  })
  assert.equal(sender, 'genuine')
})

test("a client's request is not accepted as the answer to a command or to the console", async (t) => {
  const url = await sendAfterForgery(t, Buffer.from('forged'), [EMPTY, Buffer.from('genuine')])
  const answer = await exchange({ url, port: 'ref', credentials }, EMPTY, 60_000)
  assert.equal(String(answer), 'genuine')
})

test('a server whose connections reach the port for servers by mistake says so, and keeps trying', async (t) => {
  const refusals: string[] = []
  const { endpoint: url, close } = await listen('tcp://127.0.0.1:*', {
    kind: 'DEALER',
    gate: clusterGate({ ...context, audit: (_, text) => refusals.push(text) }, 'servers'),
    onMessage: () => assert.fail('a message has passed'),
  })
  t.after(() => close())
  const lines = new Set<string>()
  const warn: ServerContext['warn'] = (text, fields) => lines.add(`${text}: ${fields?.why ?? fields?.url}`)
  const server = { ...context, warn }
  const link = connectLink(server, { url, identity: 'own', peer: 'ref' })
  const publisher = createPublisher(server, [url], { publicationEnvelope: false, publicationSeconds: false })
  const events = { onMessage: ignore, onTimekeeping: ignore, onRequest: async () => EMPTY }
  const peers = await createPeers(server, { url: 'tcp://127.0.0.1:*', ...events })
  t.after(() => Promise.all([link.close(), publisher.close(), peers.close()]))
  peers.update(new Map([['other' as Instance, { peer: url }]]))
  await waitFor(() => refusals.filter((text) => text.includes('publishers')).length > 1, 'a second attempt')
  await waitFor(() => lines.size >= 3, 'three warnings')
  assert.deepEqual([...lines].sort(), [
    `a connection for publications was refused: it did not reach the port for publishers, or the keys differ: ${url}`,
    'an address leads to the wrong port: meant for the peer channel, but reached the port for servers',
    'an address leads to the wrong port: meant for the port of ref, but reached the port for servers',
  ])
})
