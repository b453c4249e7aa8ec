/**
 * One seed of the profile `amqp losses`: lines are damaged under native workers and an AMQP consumer. The other faults
 * are too short to end a lease, so that each lost attempt is the fault of the damage.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError } from '../../../src/client/client.ts'
import { amqplib } from '../../virtual/seam.ts'
import { Cluster } from '../cluster/cluster.ts'
import { installSnapshot } from '../cluster/compaction.ts'
import { fail } from '../ledger/records.ts'
import { type AmqpOutcome, outcomeOf } from '../outcome.ts'
import { SMALL_PIECES } from '../pieces.ts'
import { damageLines, LEASE_MS } from './damage.ts'
import { LossLedger, type Message } from './ledger.ts'

export const LOSSES_PROFILE = 'amqp losses'

/** The second native queue gets its worker only after the losses. */
const [WORKED, UNATTENDED, OF_AMQP] = ['worked', 'unattended', 'letters']
const LARGE = 'x'.repeat(3000)
const TINY_SIZES = { ready: 4, tail: 2, load: 4 }
const SETTLE_SECONDS = 40
const LONGEST_RUN_MS = 100_000

type Scene = { cluster: Cluster; ledger: LossLedger; isBusy: boolean }

export async function runLosses(seed: number): Promise<AmqpOutcome> {
  const [cluster, ledger] = [new Cluster(seed), new LossLedger()]
  const { random } = cluster.scheduler
  const options = {
    ...SMALL_PIECES,
    servers: random.pick([1, 2, 3]),
    isLinked: random.chance(0.5),
    sizes: random.chance(0.6) ? TINY_SIZES : {},
  }
  cluster.log.onLine = (line) => {
    const { clock, origin, seq, _fp, id, time, payload, data, ...rest } = line
    cluster.note(JSON.stringify(rest))
    ledger.take(line)
  }
  const run = cluster.run(options, () => play({ cluster, ledger, isBusy: true }, seed))
  const outcome = await outcomeOf(cluster, run)
  return { ...outcome, profile: LOSSES_PROFILE, faults: ledger.cases, acknowledged: ledger.messages.length }
}

async function play(scene: Scene, seed: number): Promise<void> {
  const { cluster, ledger } = scene
  const [{ random }, client] = [cluster.scheduler, cluster.connect()]
  const settle = async (names: string[], find: 'findLiving' | 'findUnsettled'): Promise<void> => {
    for (let second = 0; ; second++, await sleep(1000)) {
      const [found] = cluster.servers.flatMap(({ state }) =>
        names.flatMap((one) => ledger[find](state.queues, one) ?? []),
      )
      if (found === undefined) return
      if (second === SETTLE_SECONDS) fail('stuck', found)
    }
  }
  setTimeout(() => fail('stuck', 'a request never gets its answer'), LONGEST_RUN_MS)
  for (const name of [WORKED, UNATTENDED])
    await client.queue(name).set({ attempts: random.pick([1, 3]), leaseMs: LEASE_MS, backoffMs: 0 })
  if (seed % 5 === 1) await damageLines(cluster, ledger, 100, await finishAhead(scene))
  const senders = [await useAmqp(scene), addJobs(scene), disturb(scene)]
  work(scene, WORKED)
  for (let left = random.pick([1, 2]); left > 0; left--) {
    await sleep(random.between(100, 1000))
    await damageLines(cluster, ledger, random.pick([100, 2 * LEASE_MS]))
  }
  scene.isBusy = false
  await Promise.all(senders.flat())
  if (seed % 2 === 0) await damageLines(cluster, ledger, 100, await endBacklog(scene))
  await settle([UNATTENDED], 'findLiving')
  work(scene, UNATTENDED)
  const all = [WORKED, UNATTENDED, OF_AMQP]
  await settle(all, 'findUnsettled')

  // As `compasso damage` advises, an operator adds a job at a lost position again unless it is done.
  for (const { n, queue, isDone } of ledger.messages.filter(({ isLost, queue }) => isLost && queue !== OF_AMQP)) {
    const { state } = await client.call('queue.job', { queue, n }).catch((error: CallError) => ({ state: error.code }))
    if (!(isDone ? ['done'] : ['dead', 'not_found']).includes(state))
      fail(isDone ? 'doubled' : 'lost', `the lost job ${n} of ${queue} is said to be ${state}`)
  }

  const { byName } = cluster.servers[0]!.state.queues
  for (const queue of [WORKED, UNATTENDED])
    for (const { n } of [...byName.get(queue)!.jobs.values()].slice(0, 1)) {
      ledger.count('dead job is retried')
      const answer = await client.call('queue.retry', { queue, jobs: [n] }).catch((error: unknown) => error)
      if (!(answer instanceof CallError)) fail('wrong', `the retry of the lost job ${n} is accepted`)
    }
  await settle(all, 'findUnsettled')
}

/**
 * Ends a backlog with a neighbour's message and eleven of its own, the last of which stay in memory.
 * @returns the message from which the widest damage reaches the end
 */
async function endBacklog({ cluster, ledger }: Scene): Promise<Message> {
  const client = cluster.connect()
  for (let index = 0; index < 20; index++) await client.queue(index === 8 ? WORKED : UNATTENDED).add('x')
  return ledger.messages.at(-12)!
}

/** Finishes an urgent job in the middle of a backlog. Chance would rarely damage such a job. */
async function finishAhead({ cluster, ledger }: Scene): Promise<Message> {
  const [client, queue] = [cluster.connect(), UNATTENDED]
  for (let index = 0; index < 20; index++) await client.queue(queue).add('x', index === 10 ? { priority: 1 } : {})
  const { lease, jobs } = await client.call('queue.take', { queue, max: 1 })
  const urgent = ledger.of(queue).find(({ n }) => n === jobs[0]!.n)!
  ledger.delivered(urgent, 1)
  await client.call('queue.finish', { queue, lease: lease!, done: [{ n: urgent.n }] })
  return urgent
}

/** Sends bursts, so that the queues have backlogs, and their messages lie between each other. */
async function inBursts(scene: Scene, send: (isLarge: boolean) => Promise<unknown>): Promise<void> {
  const { random } = scene.cluster.scheduler
  const largePart = random.pick([0, 0.3])
  for (; scene.isBusy; await sleep(random.between(1, 4000)))
    for (let left = random.between(5, 20); left > 0; left--) await send(random.chance(largePart))
}

function addJobs(scene: Scene): Promise<void> {
  const [{ random }, client] = [scene.cluster.scheduler, scene.cluster.connect()]
  return inBursts(scene, (isLarge) =>
    client
      .queue(random.pick([WORKED, UNATTENDED]))
      .add(isLarge ? LARGE : 'x', random.chance(0.1) ? { priority: 1 } : {}),
  )
}

function work({ cluster, ledger }: Scene, queue: string): void {
  const { random } = cluster.scheduler
  const options = { name: 'w', concurrency: random.pick([1, 4]), onError() {} }
  cluster.connect().work(queue, options, async ({ n, attempt }) => {
    ledger.delivered(
      ledger.of(queue).find((message) => message.n === n),
      attempt,
    )
    await sleep(random.pick([1, 100, 400]))
  })
}

/** A message begins with its index, which is also that of its line in the queue. @returns the publisher, in a list */
async function useAmqp(scene: Scene): Promise<Promise<void>[]> {
  const { cluster, ledger } = scene
  const { random } = cluster.scheduler
  const connection = await amqplib.connect({ hostname: 'listener', port: cluster.active!.port })
  const [publisher, consumer] = [await connection.createConfirmChannel(), await connection.createChannel()]
  await publisher.assertQueue(OF_AMQP, { durable: true })
  await consumer.prefetch(random.pick([1, 4]))
  await consumer.consume(OF_AMQP, (message) => {
    if (message === null) return fail('stuck', 'the consumer is cancelled')
    ledger.delivered(ledger.of(OF_AMQP)[Number.parseInt(message.content.toString(), 10)], 1)
    setTimeout(() => consumer.ack(message), random.pick([1, 100, 400]))
  })
  let sent = 0
  const publish = (isLarge: boolean): Promise<void> => {
    publisher.sendToQueue(OF_AMQP, Buffer.from(`${sent++} ${isLarge ? LARGE : ''}`), { persistent: true })
    return publisher.waitForConfirms()
  }
  return [inBursts(scene, publish)]
}

async function disturb(scene: Scene): Promise<void> {
  const { servers, log, scheduler } = scene.cluster
  const { random } = scheduler
  for (; scene.isBusy; await sleep(random.between(300, 2000))) {
    const server = random.pick(servers)
    if (random.chance(0.3)) installSnapshot(server)
    else log.holdBack(server.process, random.between(1, 200))
  }
}
