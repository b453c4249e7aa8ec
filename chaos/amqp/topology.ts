/** The queues of a run, and how its clients connect. */
import { type Channel, type ChannelModel, connect } from 'amqplib'
import type { Client } from '../../src/client/client.ts'
import { DEAD_LETTERS, FANOUT, GREETINGS, QUEUES } from './ledger.ts'

/** A paused listener accepts a connection, and says nothing. */
const HANDSHAKE_MS = 1500

/** `ended` is aborted when the connection has closed, and `drop` closes it without a word. */
export type Link = { connection: ChannelModel; ended: AbortSignal; drop(): void }

export async function openLink(url: string): Promise<Link> {
  const [dropping, ending] = [new AbortController(), new AbortController()]
  const socketOptions = { noDelay: true, timeout: HANDSHAKE_MS, signal: dropping.signal }
  const connection = await connect(url, socketOptions)
  connection.on('error', () => {}).once('close', () => ending.abort())
  return { connection, ended: ending.signal, drop: () => dropping.abort() }
}

/** A listener would give the channels a retention policy, and the checks need every line. So it finds the queues. */
export async function makeNativeQueues(client: Client): Promise<void> {
  for (const queue of [...QUEUES, GREETINGS]) await client.call('queue.set', { queue, attempts: 0, backoff_ms: 0 })
}

/** This is done only once, so every later listener must find it all in the routes. */
export async function declare(channel: Channel): Promise<void> {
  const deadLetters = { deadLetterExchange: '', deadLetterRoutingKey: DEAD_LETTERS.to }
  for (const queue of [...QUEUES, GREETINGS])
    await channel.assertQueue(queue, queue === DEAD_LETTERS.from ? deadLetters : {})
  await channel.assertExchange(FANOUT.exchange, 'fanout')
  for (const queue of FANOUT.queues) await channel.bindQueue(queue, FANOUT.exchange, '')
}
