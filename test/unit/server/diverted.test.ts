/**
 * All ports of the cluster have the same key. So somebody without it can relay a server's connection to the broker's port
 * for servers, and the handshake succeeds. The broker then sends on it whatever a client has written.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createClock } from '../../../src/core/lamport.ts'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { clusterGate } from '../../../src/platform/net/gates.ts'
import { exchange } from '../../../src/platform/net/zmtp/exchange.ts'
import { type Frames, listen } from '../../../src/platform/net/zmtp/zmtp.ts'
import { encode } from '../../../src/protocol/codec.ts'
import type { Instance } from '../../../src/protocol/replica.ts'
import { writeStamp } from '../../../src/protocol/stamp.ts'
import type { ServerContext } from '../../../src/server/context.ts'
import { createPeers } from '../../../src/server/peers/peers.ts'
import { connectLink } from '../../../src/server/ref/asking.ts'
import { createTime } from '../../../src/server/time.ts'

const EMPTY = Buffer.alloc(0)
const ignore = (): void => {}
const context = {
  instance: 'own',
  messages: null,
  complain: ignore,
  audit: ignore,
  clusterKey: new ClusterKey(),
  clock: createClock(),
  time: createTime(),
} as unknown as ServerContext

/** A port that sends a client's body as the broker does, and then a genuine message. @returns its address */
async function sendAfterForgery(t: TestContext, forged: Uint8Array, genuine: Frames): Promise<string> {
  const { endpoint, close } = await listen('tcp://127.0.0.1:*', {
    kind: 'DEALER',
    gate: clusterGate(context, 'the port for servers'),
    onMessage: ignore,
    onOpen(peer) {
      peer.send([Buffer.from('client'), writeStamp(Buffer.alloc(8), 1, 1), EMPTY, forged])
      peer.send(genuine)
    },
  })
  t.after(() => close())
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
  const answer = await exchange({ url, credentials: context.clusterKey.credentials }, EMPTY, 60_000)
  assert.equal(String(answer), 'genuine')
})
