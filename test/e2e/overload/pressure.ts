/** Clients that fill a node's buffers, and keep them full. */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ChannelModel, connect as connectAmqp } from 'amqplib'
import type { Client } from '../../../src/client/client.ts'
import type { TestNode } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'
import { PATIENT } from './fill.ts'

const BODY = Buffer.alloc(100_000, 'x')

type Target = Pick<TestNode, 'amqp' | 'http' | 'log'>

/** `served` counts the rounds that have succeeded, by the kind of client. */
export type Pressure = { served: Record<string, number>; stop(): Promise<void> }

/**
 * @param channel takes the jobs of the library and of HTTP
 * @param limitMib the node's limit, from which the sizes of the backlogs and of the large messages follow
 */
export async function press(node: Target, client: Client, channel: string, limitMib: number): Promise<Pressure> {
  const sockets: Socket[] = []
  const open = async (): Promise<ChannelModel> => {
    const model = (await connectAmqp(node.amqp)).on('error', () => {})
    sockets.push((model.connection as unknown as { stream: Socket }).stream)
    return model
  }
  const out = await (await open()).createConfirmChannel()
  const declareFull = async (queue: string, options = {}): Promise<void> => {
    await out.assertQueue(queue, options)
    for (let sent = 1; sent <= 1.2 * limitMib; sent++) {
      out.sendToQueue(queue, BODY)
      if (sent % 20 === 0) await out.waitForConfirms()
    }
  }

  await declareFull('unacked', { deadLetterExchange: 'failed' })
  const slow = await open()
  for (let i = 0; i < 8; i++) await (await slow.createChannel()).consume('unacked', () => {})
  await waitFor(() => node.log().includes('too many bytes are unacked'), 'deliveries that wait', PATIENT.deadlineMs)

  await declareFull('unsent')
  for (let i = 0; i < 8; i++) {
    await (await (await open()).createChannel()).consume('unsent', () => {})
    sockets.at(-1)!.removeAllListeners('readable').pause()
  }

  const hog = await open()
  const flood = await hog.createChannel()
  await flood.assertQueue('unread', { exclusive: true })
  let isBlocked = false
  const blocked = once(hog, 'blocked').then(() => (isBlocked = true))
  while (!isBlocked) if (!flood.sendToQueue('unread', BODY)) await Promise.race([blocked, once(flood, 'drain')])

  await out.assertQueue('flowing')
  const fast = await (await open()).createChannel()
  await fast.prefetch(50)
  await fast.consume('flowing', (message) => fast.ack(message!))
  const large = await (await open()).createConfirmChannel()
  const largeBytes = (limitMib < 512 ? 3 : 15) << 20
  const post = async (method: string, params: object): Promise<void> => {
    const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method, params })
    const headers = { 'content-type': 'application/json' }
    const text = await (await fetch(`${node.http}/rpc`, { method: 'POST', headers, body })).text()
    if (!('result' in JSON.parse(text))) throw new Error(text)
  }
  const rounds: Record<string, () => Promise<unknown>> = {
    async amqp() {
      for (let i = 0; i < 50; i++) out.sendToQueue('flowing', BODY.subarray(0, 5000))
      return out.waitForConfirms()
    },
    async largeAmqp() {
      large.sendToQueue('flowing', Buffer.alloc(largeBytes))
      return large.waitForConfirms()
    },
    library: () =>
      Promise.all(Array.from({ length: 30 }, () => client.call('enqueue', { channel, payload: `${BODY}` }, PATIENT))),
    largeHttp: () => post('enqueue', { channel, payload: 'y'.repeat(largeBytes) }),
    history: () => Promise.all(Array.from({ length: 4 }, () => post('history', { channel: 'unacked' }))),
  }
  const served: Pressure['served'] = {}
  let isStopped = false
  const repeating = Object.entries(rounds).map(async ([kind, round]) => {
    for (served[kind] = 0; !isStopped; await sleep(500))
      // A node at its limits may refuse any of them.
      await round().then(
        () => served[kind]!++,
        () => {},
      )
  })
  return {
    served,
    async stop() {
      isStopped = true
      for (const socket of sockets) socket.destroy(new Error('the test has ended'))
      await Promise.all(repeating)
    },
  }
}
