/**
 * Tests of the listener in virtual time, where a wait costs nothing and every run is the same. A file that also imports
 * from `src` must import sim/virtual/seam.ts first, because a module may keep the timers that it finds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Message, Options } from 'amqplib'
import { Cluster, type ClusterOptions } from '../../sim/amqp/cluster/cluster.ts'
import { amqplib } from '../../sim/virtual/seam.ts'
import { counts } from '../../src/amqp/listener/counts.ts'

/** A test that waits for longer hangs. */
const LONGEST_MS = 300_000
/** A calm cluster has delivered all that is ready within this time. */
export const SETTLE_MS = 200

export const IN_MEMORY = { durable: false, autoDelete: true }
export const AT_LEAST_ONCE = { arguments: { 'x-dead-letter-strategy': 'at-least-once' } }
export const KINDS = Object.entries({ replicated: {}, 'in memory': IN_MEMORY })

export const deadTo = (queue: string) => ({ deadLetterExchange: '', deadLetterRoutingKey: queue })
export const range = (length: number, from = 0) => Array.from({ length }, (_, i) => `${from + i}`)
/** A star marks a redelivery. */
export const textsOf = (messages: Message[]) =>
  messages.map(({ content, fields }) => `${content}${fields.redelivered ? '*' : ''}`)

async function open(cluster: Cluster, listener: number, login: string, vhost = '/') {
  const connection = (
    await amqplib.connect(`amqp://${login}@listener:${cluster.listeners[listener]!.port}/${encodeURIComponent(vhost)}`)
  ).on('error', () => {})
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
    sendWith(queue: string, text: string, options: Options.Publish) {
      channel.sendToQueue(queue, Buffer.from(text), options)
      return channel.waitForConfirms()
    },
    async declare(queues: Record<string, Options.AssertQueue>) {
      for (const [name, options] of Object.entries(queues)) await channel.assertQueue(name, options)
    },
    get: async (queue: string) => (await channel.get(queue)) || assert.fail(`${queue} is empty`),
    /** Takes all ready messages. @returns their texts */
    async drain(queue: string) {
      const messages: Message[] = []
      for (;;) {
        const message = await channel.get(queue, { noAck: true })
        if (message === false) return textsOf(messages)
        messages.push(message)
      }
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

async function sceneOf(cluster: Cluster, login = 'guest:guest') {
  const client = cluster.connect()
  const vhost = () => {
    const { standing } = cluster.active!.listener!
    return standing.is === 'active' ? standing.vhosts.root : assert.fail()
  }
  return {
    cluster,
    client,
    vhost,
    /** Unlike a passive declaration, this is no use of the queue. */
    exists: (queue: string) => vhost().queues.has(queue),
    /** Those of the active listener. */
    counts: () => cluster.active!.process.run(() => structuredClone(counts)),
    /** Asks the cluster, so the listener does not notice. @returns null if there is no such native queue */
    async jobsIn(queue: string) {
      const [view] = (await client.call('queues', { queue })).queues
      return view === undefined ? null : { waiting: view.waiting, leased: view.leased, done: view.done }
    },
    /** From now on, it counts the listener's calls of `route`: all of them, and the most in one turn of its event loop. */
    countRouting() {
      const [host, calls, turn] = [vhost(), { all: 0, mostInTurn: 0 }, { calls: 0 }]
      const route = host.route.bind(host)
      host.route = (...given) => {
        if (turn.calls++ === 0) setImmediate(() => Object.assign(turn, { calls: 0 }))
        calls.all++
        calls.mostInTurn = Math.max(calls.mostInTurn, turn.calls)
        return route(...given)
      }
      return calls
    },
    /** Kills the first listener, starts it again, and connects to it. */
    async restart(meanwhile?: () => Promise<unknown>) {
      cluster.listeners[0]!.process.kill()
      await meanwhile?.()
      cluster.startListener(0)
      while (cluster.active === undefined) await sleep(1)
      return open(cluster, 0, login)
    },
    /** The next request with this text reaches its server late. From 100 ms on, the broker may repeat it on another. */
    delayRequest(text: string, ms: number) {
      let isSent = false
      cluster.network.onSend = (socket, bytes) => {
        // The text shows only on the way to the broker.
        isSent ||= bytes.includes(text)
        if (!isSent || !cluster.servers.some(({ process }) => process === socket.peer!.owner)) return
        socket.stall(ms)
        cluster.network.onSend = null
      }
    },
    open: (listener = 0, as = login, host?: string) => open(cluster, listener, as, host),
    ...(await open(cluster, 0, login)),
  }
}

export type Scene = Awaited<ReturnType<typeof sceneOf>>

/** The body gets a new cluster, a native client, and a connection to the active listener. All its timers are virtual. */
export function virtualTest(
  title: string,
  options: ClusterOptions & { login?: string },
  body: (scene: Scene) => Promise<unknown>,
) {
  test(title, async (t) => {
    const cluster = new Cluster(1)
    const main = async () => {
      setTimeout(() => cluster.scheduler.fail(new Error('the test hangs')), LONGEST_MS)
      await body(await sceneOf(cluster, options.login))
    }
    await cluster.run(options, main).catch((error) => {
      t.diagnostic(cluster.trace.slice(-20).join('\n'))
      throw error
    })
  })
}
