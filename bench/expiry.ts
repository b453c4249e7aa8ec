/**
 * `npm run bench:expiry [-- --messages N]` measures how long a listener on three servers needs to remove an expired
 * backlog, with and without dead letters. Each message has 100 bytes and an id of its own.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { type ConfirmChannel, connect as connectAmqp, type Options } from 'amqplib'
import { type Client, connect } from '../src/client/client.ts'
import { startCluster } from '../test/support/cluster/cluster.ts'
import { startActiveListener } from '../test/support/cluster/listener.ts'

const AT_ONCE = 5000
const TTL_MS = 1000
const BODY = Buffer.alloc(100, 'x')

const { values } = parseArgs({ options: { messages: { type: 'string' } } })
const messages = Number(values.messages ?? 1_000_000)
if (!Number.isSafeInteger(messages) || messages < 1) {
  console.error(`--messages takes a whole number ≥ 1, got ${JSON.stringify(values.messages)}`)
  process.exit(1)
}

async function secondsOf(work: () => Promise<void>): Promise<number> {
  const begun = performance.now()
  await work()
  return (performance.now() - begun) / 1000
}

async function measure(
  client: Client,
  channel: ConfirmChannel,
  queue: string,
  options: Options.AssertQueue,
): Promise<void> {
  await channel.assertQueue(queue, { messageTtl: TTL_MS, ...options })
  // A paused queue hands out nothing, so the backlog builds up.
  await client.call('queue.set', { queue, paused: true })
  const filled = await secondsOf(async () => {
    for (let sent = 1; sent <= messages; sent++) {
      channel.sendToQueue(queue, BODY, { messageId: `${sent}` })
      if (sent % AT_ONCE === 0 || sent === messages) await channel.waitForConfirms()
    }
  })
  await sleep(TTL_MS)
  const expired = await secondsOf(async () => {
    await client.call('queue.set', { queue, paused: false })
    while ((await client.call('queues', { queue })).queues[0]!.done < messages) await sleep(200)
  })
  console.log(
    `${queue}: ${messages} messages in ${expired.toFixed(1)} s, ${(expired / filled).toFixed(2)} × the time to publish them`,
  )
}

const cluster = await startCluster({ bots: 0, asShipped: true })
const listener = await startActiveListener(cluster)
const client = connect({ broker: cluster.config.brokerUrls })
try {
  const connection = await connectAmqp(listener.url, { noDelay: true })
  const channel = await connection.createConfirmChannel()
  await channel.assertQueue('due')
  await measure(client, channel, 'dropped', {})
  await measure(client, channel, 'dead-lettered', { deadLetterExchange: '', deadLetterRoutingKey: 'due' })
  console.log(`${(await channel.checkQueue('due')).messageCount} dead letters have arrived`)
  await connection.close()
} finally {
  await Promise.all([client.close(0), listener.stop()])
  await cluster.stop()
}
