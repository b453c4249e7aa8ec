/** Tests of the listener in virtual time, where a wait costs nothing and every run is the same. */
import { test } from 'node:test'
import type { Message } from 'amqplib'
import { Cluster, type ClusterOptions } from '../../sim/amqp/cluster/cluster.ts'
import { amqplib } from '../../sim/virtual/seam.ts'

/** A test that waits for longer hangs. */
const LONGEST_MS = 300_000

async function open(cluster: Cluster, listener = 0) {
  const connection = (await amqplib.connect(`amqp://listener:${cluster.listeners[listener]!.port}`)).on(
    'error',
    () => {},
  )
  const newChannel = async () => (await connection.createConfirmChannel()).on('error', () => {})
  const channel = await newChannel()
  return {
    connection,
    channel,
    newChannel,
    send(queue: string, ...texts: unknown[]) {
      for (const text of texts) channel.sendToQueue(queue, Buffer.from(`${text}`))
      return channel.waitForConfirms()
    },
    /** @returns a list that grows with each delivery */
    async collect(queue: string, noAck = true) {
      const messages: Message[] = []
      await channel.consume(queue, (message) => message && messages.push(message), { noAck })
      return messages
    },
    depth: async (queue: string) => (await channel.checkQueue(queue)).messageCount,
  }
}

async function sceneOf(cluster: Cluster) {
  return {
    cluster,
    client: cluster.connect(),
    open: (listener = 0) => open(cluster, listener),
    ...(await open(cluster)),
  }
}

export type Scene = Awaited<ReturnType<typeof sceneOf>>

/** The body gets a new cluster, a native client, and a connection to the active listener. All its timers are virtual. */
export function virtualTest(title: string, options: ClusterOptions, body: (scene: Scene) => Promise<unknown>) {
  test(title, async (t) => {
    const cluster = new Cluster(1)
    const main = async () => {
      setTimeout(() => cluster.scheduler.fail(new Error('the test hangs')), LONGEST_MS)
      await body(await sceneOf(cluster))
    }
    await cluster.run(options, main).catch((error) => {
      t.diagnostic(cluster.trace.slice(-20).join('\n'))
      throw error
    })
  })
}
