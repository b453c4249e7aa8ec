/**
 * Measures a cluster with as many replicated queues as it may have. Each has a consumer, and one is busy. After a kill
 * of the listener, `takeover` ends when each connection has had a new message from its first queue, and `back` from its
 * last one. The consumers do not declare their queues again.
 */
import { type ChannelModel, connect, type Message } from 'amqplib'
import { LIMITS } from '../../src/protocol/limits.ts'
import { startListener, type TestListener } from '../../test/support/cluster/listener.ts'
import { atEnd } from '../cleanup.ts'
import type { Cluster } from '../cluster.ts'
import { startClusters } from '../clusters.ts'
import { idleCpuOver, memory } from '../life.ts'
import type { Bench, Measured } from '../queues/run.ts'
import { describeSample, rowsOf, type Setting, withBase } from '../report.ts'
import { measureWork, type Sample } from '../rounds.ts'
import { until } from '../until.ts'
import { MANY_WORKS, type ManyWork, WORKS } from '../works.ts'
import { throughListener } from './listener.ts'

/** RabbitMQ's driver declares three more. */
const QUEUES = LIMITS.queues - 3
const CONNECTIONS = 100
/** With these large heaps, a process sometimes takes a second at once, which would decide a short measurement. */
const IDLE_SECONDS = 60

/** The first listener is the active one. The launcher would restart its own before the standby could take over. */
type Served = Cluster & { listeners: TestListener[] }

/** Only this version with its built-in engine is measured. */
export async function measureManyQueues(setting: Setting, { versions, options, say }: Bench): Promise<Measured> {
  const both = [versions[0]!, { ...versions[0]!, name: 'one queue' }]
  const { clusters, stop } = await startClusters(both, setting.servers, false, say)
  const [many, one] = (await Promise.all(clusters.map(addListeners))) as [Served, Served]
  const measured: Measured = { rows: [], filesAreEqual: true }
  try {
    const { last: declared } = await consumeAll(many.listeners[0]!, true)
    const takeovers: Delivered[] = []
    const afterKills = async (which: keyof Delivered): Promise<Sample[][]> => {
      while (takeovers.length < options.rounds) takeovers.push(await takeOver(many))
      return [takeovers.map((seconds) => ({ value: seconds[which] }))]
    }
    const measure: Record<ManyWork['figure'], () => Promise<Sample[][]>> = {
      declare: async () => [[{ value: declared }]],
      idle: () =>
        Promise.all([many, one].map(async (cluster) => [{ value: await idleCpuOver(cluster, IDLE_SECONDS) }])),
      memory: () => Promise.all([many, one].map(async (cluster) => [{ value: await memory(cluster) }])),
      takeover: () => afterKills('first'),
      back: () => afterKills('last'),
      async busy() {
        const systems = await Promise.all([many, one].map(throughListener))
        const turns = systems.map((system) => ({ system, work: WORKS['amqp-jobs']! }))
        return measureWork(turns, setting.bytes, options, ({ name }, round, sample) =>
          say(`amqp-many-busy, ${name}, round ${round} of ${options.rounds}: ${describeSample(sample, 'per second')}`),
        )
      },
    }
    for (const key of MANY_WORKS.filter((work) => options.works.includes(work))) {
      const work = WORKS[key] as ManyWork
      const [own, base] = await measure[work.figure]()
      const [row] = rowsOf(key, work, setting, [many.name], [own!])
      measured.rows.push(base === undefined ? row! : withBase(row!, one.name, base))
    }
  } finally {
    await Promise.all([...many.listeners, ...one.listeners].map((listener) => listener.stop('SIGKILL')))
    measured.filesAreEqual = await stop()
  }
  return measured
}

async function addListeners(cluster: Cluster): Promise<Served> {
  const { dataDir, target } = cluster
  const config = { dataDir, keysDir: target.keysDir, brokerUrls: [target.broker] }
  const listeners: TestListener[] = []
  for (const standing of ['active', 'standby'] as const) {
    const listener = await startListener({ config })
    atEnd(() => listener.stop('SIGKILL'))
    listeners.push(listener)
    await listener.becomes(standing)
  }
  return {
    ...cluster,
    listeners,
    pids: () => ({ ...cluster.pids(), listener: listeners[0]!.child.pid!, standby: listeners[1]!.child.pid! }),
    amqpUrl: async () => listeners[0]!.url,
  }
}

/** The connection ends with its listener. */
const open = async ({ url }: TestListener): Promise<ChannelModel> =>
  (await connect(url, { noDelay: true })).on('error', () => {})

/** The seconds until every connection has had a message from its first queue, and from its last one. */
type Delivered = Record<'first' | 'last', number>

/** Each connection consumes its share of the queues, and sends a message to the first and the last one. */
async function consumeAll(listener: TestListener, declares: boolean, begunAt = performance.now()): Promise<Delivered> {
  const seconds: Delivered = { first: 0, last: 0 }
  let missing = 2 * CONNECTIONS
  const onMessage = (message: Message | null): void => {
    if (message === null || message.fields.redelivered) return
    seconds[`${message.content}` as keyof Delivered] = (performance.now() - begunAt) / 1000
    missing--
  }
  const consumeShare = async (first: number): Promise<void> => {
    const channel = await (await open(listener)).createChannel()
    for (let i = first; i < QUEUES; i += CONNECTIONS) {
      const queue = `idle-${i}`
      if (declares) await channel.assertQueue(queue)
      await channel.consume(queue, onMessage, { noAck: true })
      if (i === first || i + CONNECTIONS >= QUEUES)
        channel.sendToQueue(queue, Buffer.from(i === first ? 'first' : 'last'))
    }
  }
  await Promise.all(Array.from({ length: CONNECTIONS }, (_, first) => consumeShare(first)))
  await until(async () => missing === 0, 'the messages were not delivered')
  return seconds
}

async function takeOver({ listeners }: Served): Promise<Delivered> {
  const [standby, active] = listeners.reverse() as [TestListener, TestListener]
  const killedAt = performance.now()
  await active.stop('SIGKILL')
  await standby.becomes('active')
  const seconds = await consumeAll(standby, false, killedAt)
  active.start()
  await active.becomes('standby')
  return seconds
}
