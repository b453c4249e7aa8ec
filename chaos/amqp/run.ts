/** A chaos run with AMQP clients, two brokers and two listeners. checks.ts says what must hold. */
import { type Client, connect } from '../../src/client/client.ts'
import { orderedLines } from '../../test/support/clients/history.ts'
import { waitFor } from '../../test/support/wait.ts'
import { createChance } from '../chance.ts'
import type { ChaosOptions } from '../chaos.ts'
import { seconds } from '../fault.ts'
import { wholeFilesOf } from '../forgetting/directories.ts'
import {
  crashesIn,
  createEnding,
  createLog,
  describeVerdict,
  keep,
  SETTLE_LIMIT_MS,
  SHOWN,
  startFor,
} from '../frame.ts'
import { startSecondBroker } from '../pipeline/second-broker.ts'
import { describeStorm, runStorm } from '../storm.ts'
import { judgeAmqp } from './checks.ts'
import { startClients } from './clients.ts'
import { type Ledger, QUEUES } from './ledger.ts'
import { type Listeners, startListeners } from './listeners.ts'
import type { Replay } from './replay.ts'
import { timeTakeover } from './takeover.ts'
import { declare, makeNativeQueues, openLink } from './topology.ts'

/** Runs, and prints the faults and the verdict. @returns whether the verdict is clean */
export async function runAmqpChaos(options: Omit<ChaosOptions, 'jobs' | 'forgets'>): Promise<boolean> {
  const { seed, servers, minutes, signal } = options
  console.log(`seed ${seed}, ${servers} servers, 2 brokers, 2 listeners, ${minutes} minutes`)
  const second = await startSecondBroker()
  const hostile = await startFor(options.faults, servers, second.backUrl)
  const brokers = [hostile.brokerUrl, second.url]
  const listeners = await startListeners(hostile.cluster, brokers)
  const client = connect({ broker: brokers })
  const log = createLog()
  let isClean = false
  try {
    await makeNativeQueues(client)
    const link = await openLink((await listeners.whole()).active.url)
    await declare(await link.connection.createChannel())
    link.drop()
    const takeovers = await timeTakeovers(listeners)
    log(takeovers)

    const urls = listeners.all.map(({ url }) => url)
    const clients = startClients(urls, createChance(seed + 1))
    const faults = [...options.faults, second.killEither, second.pauseEither, ...listeners.faults]
    const until = Date.now() + minutes * 60_000
    const storm = await runStorm({ hostile, faults, chance: createChance(seed), until, signal, log })

    const { must, failures, equalDirectories } = createEnding(log)
    await must('the cluster is whole', hostile.whole)
    await must('one listener is active, and the other stands by', listeners.whole)
    await must('the publishers have stopped', clients.stopPublishers)
    await must('the queues are empty', () => waitFor(() => areEmpty(client), 'the consumers', SETTLE_LIMIT_MS, 250))
    await must('the consumers have stopped', clients.stopConsumers)
    const files = wholeFilesOf(await equalDirectories(hostile.cluster))
    failures.push(...storm.failures, ...clients.failures, ...listeners.failures(), ...second.failures)
    failures.push(...crashesIn(hostile))

    const { findings, replayed } = judgeAmqp(clients.ledger, orderedLines(files, hostile.servers[0]!))
    const violations = Object.entries(findings).map(([invariant, { length }]) => `${invariant} ${length}`)
    console.log(`
${describeWork(clients.ledger, replayed)}
${describeStorm(storm)}
${takeovers}
longest time without a delivery: ${seconds(clients.longestWithoutDeliveryMs())}
violations: ${violations.join(', ')}`)
    const wrong = Object.entries({ ...findings, failures })
    for (const [kind, all] of wrong) for (const what of all.slice(0, SHOWN)) console.log(`${kind}: ${what}`)
    isClean = wrong.every(([, all]) => all.length === 0)
    const logs = listeners.all.map((listener) => listener.log().split('\n'))
    if (!isClean) keep(hostile, { ledger: clients.ledger, findings, failures, listeners: logs })
  } finally {
    await Promise.all([client.close(0), listeners.stop(), second.stop()])
    await hostile.stop({ keepData: !isClean })
  }
  console.log(describeVerdict(isClean, hostile))
  return isClean
}

async function timeTakeovers({ whole }: Listeners): Promise<string> {
  const killed = await timeTakeover(await whole(), 'SIGKILL')
  const paused = await timeTakeover(await whole(), 'SIGSTOP')
  const [afterKill, afterPause] = [killed, paused].map((ms) => `${(ms / 1000).toFixed(2)} s`)
  return `in a calm cluster, the standby delivers ${afterKill} after kill -9, and ${afterPause} after SIGSTOP`
}

async function areEmpty(client: Client): Promise<boolean> {
  const { queues, stale } = await client.call('queues', {})
  return !stale && queues.every(({ queue, waiting, leased }) => !QUEUES.includes(queue) || waiting + leased === 0)
}

function describeWork({ publishers, consumers }: Ledger, { terms, late }: Replay): string {
  const sent = publishers.reduce((sum, one) => sum + one.sent, 0)
  const confirmed = publishers.reduce((sum, one) => sum + one.confirmed.length, 0)
  const deliveries = consumers.flatMap((one) => one.deliveries)
  const again = deliveries.filter(({ redelivered }) => redelivered).length
  const [acked, requeued, rejected, held] = ['ack', 'requeue', 'reject', null].map(
    (answer) => deliveries.filter((one) => one.answer === answer).length,
  )
  const closed = consumers.filter(({ closedAt }) => closedAt !== null).length
  return `publishers: ${sent} messages on ${publishers.length} channels, ${confirmed} confirmed
consumers: ${deliveries.length} deliveries, ${again} redelivered, on ${consumers.length} channels, ${closed} closed
answers: ${acked} acked, ${requeued} requeued, ${rejected} rejected, ${held} held until the channel's end
terms: ${terms}; skipped lines of old terms: ${late.skipped}`
}
