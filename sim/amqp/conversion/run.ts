/**
 * One seed of the profile `amqp conversion`: plain parents begin before the level `conversions`, and under faults the
 * level rises, their queues are converted, and the real library finishes them as workflows. ledger.ts has the checks.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError } from '../../../src/client/client.ts'
import { LEVELS } from '../../../src/protocol/levels.ts'
import { countLinks } from '../../../src/services/queues/steps/links.ts'
import { Violation } from '../../checks/violation.ts'
import { Cluster } from '../cluster/cluster.ts'
import { injectFaults } from '../faults.ts'
import { Ledger } from '../ledger/ledger.ts'
import type { AmqpOutcome } from '../outcome.ts'
import { unless, waitForNone } from '../programs/jobs/scene.ts'
import { compareServers } from '../programs/jobs/settle.ts'
import { Stage } from '../stage.ts'
import { approvalsOf, ConversionLedger } from './ledger.ts'
import { workPlainly } from './plain-worker.ts'
import { EFFECTS, type Operation, ORDERS, PARTS, SIGNAL, tellStory } from './story.ts'

export const CONVERSION_PROFILE = 'amqp conversion'

const OPERATIONS: Operation[] = ['effect', 'card', 'card', 'part', 'approval', 'approval', 'sleep']
/** With these sizes, a few jobs make backlogs and are packed, and the ring of names forgets them. */
const TINY_SIZES = { ready: 4, tail: 2, load: 4, dedupe: 30 }
const MOST_ORDERS = 25

type Client = ReturnType<Cluster['connect']>
type Scene = {
  stage: Stage
  ledger: ConversionLedger
  keepsNames: boolean
  arePlainWorkersStopped: boolean
  signals: number
}

export async function runConversion(seed: number): Promise<AmqpOutcome> {
  const cluster = new Cluster(seed)
  const stage = new Stage(cluster, new Ledger())
  const { random } = stage
  const sizes = random.chance(0.5) ? TINY_SIZES : { dedupe: 10_000 }
  const options = { servers: random.pick([1, 2, 2, 3]), sizes, level: LEVELS.conversions - 1 }
  const ledger = new ConversionLedger((what) => stage.ledger.count(what))
  cluster.log.onLine = (line) => {
    const { clock, origin, seq, _fp, id, time, stillLeased, attemptsOfJobs, ...rest } = line
    cluster.note(JSON.stringify(rest))
    ledger.take(line)
  }
  const error = await cluster
    .run(options, () =>
      play({ stage, ledger, keepsNames: sizes !== TINY_SIZES, arePlainWorkersStopped: false, signals: 0 }),
    )
    .catch((thrown: Error) => thrown)
  return {
    profile: CONVERSION_PROFILE,
    servers: options.servers,
    failures: error ? [error instanceof Violation ? error.message : String(error.stack ?? error)] : [],
    crashed: error !== undefined && !(error instanceof Violation),
    trace: cluster.trace,
    faults: stage.ledger.cases,
    positions: cluster.log.position,
    acknowledged: ledger.orders.length,
    virtualMs: cluster.scheduler.now,
    wholeAfterMs: 0,
  }
}

const ignoreRefusals = unless('not_found', 'bad_request', 'full', 'unavailable', 'timeout')

const signal = (scene: Scene, client: Client, n: number): Promise<unknown> =>
  client.call('queue:signal', { queue: ORDERS, n, name: SIGNAL, value: ++scene.signals }).catch(ignoreRefusals)

async function retryDead(client: Client, queue: string): Promise<void> {
  const { jobs } = await client.call('queue.jobs', { queue, state: 'dead' })
  for (const { n } of jobs) await client.call('queue.retry', { queue, jobs: [n] }).catch(ignoreRefusals)
}

async function actAsUser(scene: Scene, client: Client): Promise<void> {
  const { stage, ledger } = scene
  const { random, cluster } = stage
  const { orders } = ledger
  if (orders.length < MOST_ORDERS && random.chance(0.4)) {
    const payload = Array.from({ length: random.between(1, 4) }, () => random.pick(OPERATIONS))
    const names = { dedupe: stage.maybe(0.6, `order ${orders.length}`), key: stage.maybe(0.2, 'ana') }
    // An order that has timed out may have been stored since, with this name.
    await client.call('enqueue', { channel: ORDERS, payload, ...names }).catch(unless('already_exists'))
  }
  if (orders.length > 0 && random.chance(0.5)) await signal(scene, client, random.pick(orders).n)
  // Before the rise, a retry may repeat a failure that a plain parent has caught.
  const hasRisen = cluster.servers.every(({ state }) => state.level >= LEVELS.conversions)
  if (hasRisen && random.chance(0.3)) await retryDead(client, random.pick([ORDERS, PARTS, EFFECTS]))
}

function deploy(scene: Scene, name: string): void {
  const { stage, ledger } = scene
  const options = { concurrency: 4, onError() {} }
  stage.native(`effects ${name}`, async (client) => {
    client.queue(EFFECTS).work(options, async () => {
      await sleep(stage.random.between(1, 300))
      if (stage.isBusy && stage.random.chance(0.4)) throw new Error('declined')
    })
  })
  for (const queue of [ORDERS, PARTS])
    stage.native(`${queue} ${name}`, async (client) => {
      await workPlainly(stage, client, queue, {
        isOver: () => scene.arePlainWorkersStopped,
        // Only its name keeps a step without a link from being added again.
        mayLackLinks: () => scene.keepsNames && !ledger.hasRisen,
      })
      // A server that lags would still refuse the worker.
      while (!ledger.converted.has(queue) || stage.cluster.servers.some(({ state }) => isPlain(state, queue)))
        await sleep(100)
      client.workflow<Operation[]>(queue).work(options, (job) =>
        tellStory({
          payload: job.payload,
          step: (name, to, payload) => job.step(name, client.queue(to), payload),
          sleep: job.sleep,
          waitFor: job.waitFor,
        }),
      )
    })
}

const isPlain = ({ queues }: Cluster['servers'][number]['state'], queue: string): boolean =>
  queues.byName.get(queue)?.isWorkflow !== true

async function convertQueues({ stage, ledger }: Scene, client: Client): Promise<void> {
  for (const queue of stage.random.chance(0.5) ? [ORDERS, PARTS] : [PARTS, ORDERS]) {
    await sleep(stage.random.between(1, 1500))
    await waitForNone(async () => {
      const refusal = await client.call('queue:convert', { queue }).catch((error: unknown) => error)
      if (!(refusal instanceof CallError)) return false
      if (refusal.code === 'already_exists') ledger.count('conversion refused')
      return `queue ${queue} (${refusal.description})`
    }, 'is never converted')
  }
}

async function play(scene: Scene): Promise<void> {
  const { stage } = scene
  const { cluster, random } = stage
  const own = cluster.connect()
  cluster.log.commitMs = random.pick([2, 2, 10, 30])
  const settings = { leaseMs: random.pick([1000, 2000]), backoffMs: 20 }
  for (const queue of [ORDERS, PARTS]) await own.queue(queue).set({ ...settings, attempts: 0 })
  await own.queue(EFFECTS).set({ ...settings, attempts: 1 })
  for (let left = random.pick([1, 2]); left > 0; left--) deploy(scene, String(left))
  stage.native('users', async (client) => {
    for (; stage.isBusy; await sleep(random.between(1, 80))) await actAsUser(scene, client).catch(ignoreRefusals)
  })
  stage.faultPausesMs = [800, 2000]
  stage.skippedFaults = /listener|^client/
  stage.favoured.push('native program is killed', 'native program is paused', 'server falls behind')
  const faults = injectFaults(stage)
  await sleep(random.between(500, 3000))
  cluster.rules.holds = false
  const stopping = sleep(random.between(1, 2500)).then(() => Object.assign(scene, { arePlainWorkersStopped: true }))
  await Promise.all([stopping, convertQueues(scene, own)])
  await sleep(1500)
  stage.isBusy = false
  await faults
  cluster.note('the faults have ended')
  await settle(scene, own)
}

/** It sends no more signals than an order needs, and retries only dead orders, so nothing makes up for a loss. */
async function settle(scene: Scene, client: Client): Promise<void> {
  const { ledger, stage } = scene
  compareServers(scene)
  await waitForNone(async () => {
    const open = ledger.orders.filter(({ isDone }) => !isDone)
    for (const order of open) if (order.signals.length < approvalsOf(order)) await signal(scene, client, order.n)
    await retryDead(client, ORDERS)
    const hasLinks = stage.cluster.servers.some(({ state }) => countLinks(state.queues) > 0)
    return open.map(({ n }) => `job ${n}`).join(', ') || (hasLinks && 'a link')
  }, 'never ends')
  compareServers(scene)
}
