/** Somebody without the key can relay a server's connection to the broker's port for servers, which refuses it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { clusterGate } from '../../../src/platform/net/gates.ts'
import { listen } from '../../../src/platform/net/zmtp/zmtp.ts'
import { createClock } from '../../../src/protocol/lamport.ts'
import type { Instance } from '../../../src/protocol/replica.ts'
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
