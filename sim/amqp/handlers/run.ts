/**
 * One seed of the profile `amqp handlers`: random handlers run on the real library, while workers are killed, servers
 * fail, and users signal and cancel. In the end, the reference must allow their effects and outcomes.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { NEVER } from '../../../src/protocol/frozen.ts'
import { isParked } from '../../../src/services/queues/waits/ending.ts'
import { cancelledAt } from '../../../src/services/queues/workflows/cancel.ts'
import { Cluster } from '../cluster/cluster.ts'
import { injectFaults } from '../faults.ts'
import { Ledger } from '../ledger/ledger.ts'
import { fail } from '../ledger/records.ts'
import { type AmqpOutcome, outcomeOf } from '../outcome.ts'
import { type Client, unless, waitForNone } from '../programs/jobs/scene.ts'
import { Stage } from '../stage.ts'
import { drawProgram, type Program, signalsOf, waitsFor } from './program.ts'
import { CHILDREN, ROOTS, type Scene, STEPS, startWorkers, type Task } from './real.ts'
import { checkOrder, mayHang, type Outcome, outcomesOf } from './reference.ts'

export const HANDLERS_PROFILE = 'amqp handlers'

export const HANDLER_CASES = [
  ...['workflow done', 'workflow failed', 'workflow cancelled', 'failure undone', 'cancellation undone'],
  ...['signal acted', 'signal late', 'restored'],
] as const

const BUSY_MS = 5000
const WORKFLOWS = 6
/** A stopping worker begins nothing, so without a limit, it would wait for ever for a run that only a race can end. */
const GRACE_MS = 20_000

type Root = { id: string; program: Program; deadlineMs: number | undefined; isCancelled: boolean }

export async function runHandlers(seed: number, busyMs = BUSY_MS): Promise<AmqpOutcome> {
  const cluster = new Cluster(seed)
  const stage = new Stage(cluster, new Ledger())
  const { random } = stage
  const sizes = random.chance(0.3) ? { ready: 2, tail: 2, load: 2 } : {}
  const maps = { world: new Map(), keys: new Map(), acted: new Map(), sent: new Map() }
  const scene: Scene = { stage, ...maps, waitsBegun: new Map(), timeouts: new Map(), expiredLeases: new Set() }
  const cancelledSteps = new Set<number>()
  cluster.log.onLine = (line) => {
    const { clock, origin, seq, _fp, id, time, stillLeased, attemptsOfJobs, payload, ...rest } = line
    cluster.note(JSON.stringify(rest))
    if (line.op === 'take' || line.op === 'expire')
      for (const lease of (line.ends ?? []) as number[]) scene.expiredLeases.add(lease)
    if (line.op === 'interrupt') for (const n of line.steps as number[]) cancelledSteps.add(n)
    const again = line.queue === STEPS && line.leased?.find((n) => cancelledSteps.has(n))
    if (again) fail('wrong', `the step ${again} is cancelled, and is handed out afterwards`)
  }
  const run = cluster.run({ servers: random.pick([1, 1, 2]), sizes }, () => play(scene, busyMs))
  const outcome = await outcomeOf(cluster, run)
  return { ...outcome, profile: HANDLERS_PROFILE, faults: stage.ledger.cases, acknowledged: WORKFLOWS }
}

async function declareQueues(client: Client): Promise<void> {
  const settings = { attempts: 0, leaseMs: 4000, backoffMs: 0 }
  for (const queue of [ROOTS, CHILDREN]) await client.workflow(queue).set(settings)
  await client.queue(STEPS).set(settings)
}

const start = (client: Client, { id, program, deadlineMs }: Root): Promise<unknown> =>
  client.workflow<Task>(ROOTS).start(id, { program, path: id }, { deadlineMs })

async function signal(scene: Scene, client: Client, { id, program }: Root, all = false): Promise<void> {
  const { stage, sent, waitsBegun, timeouts } = scene
  const { random, cluster, ledger } = stage
  for (const name of new Set(signalsOf(program).filter(() => all || random.chance(0.3)))) {
    const value = `value ${sent.size}`
    const times = { at: cluster.scheduler.now, answeredAt: Number.POSITIVE_INFINITY }
    sent.set(value, times)
    const findNewest = (): string => waitsFor(name, program, id).findLast((path) => waitsBegun.has(path)) ?? ''
    const timedOut = timeouts.has(findNewest()) ? findNewest() : null
    try {
      await client.workflow(ROOTS).signal(id, name, value)
      times.answeredAt = cluster.scheduler.now
    } catch (error) {
      unless('not_found', 'expired', 'unavailable', 'timeout')(error)
      if ((error as { code: string }).code === 'expired') ledger.count('signal late')
      continue
    }
    if (findNewest() === timedOut) fail('wrong', `${value} is accepted after the time-out of ${timedOut}`)
  }
}

async function cancel({ stage }: Scene, client: Client, root: Root): Promise<void> {
  root.isCancelled = true
  await client
    .workflow(ROOTS)
    .cancel(root.id)
    .catch(unless('not_found', 'unavailable', 'timeout'))
  // A later signal would wake the workflow too, and so hide a cancellation that has not.
  for (const { state } of stage.cluster.servers) {
    const queue = state.queues.byName.get(ROOTS)
    for (const { n, lastLine } of queue?.jobs.values() ?? [])
      if (lastLine < cancelledAt(queue!, n) && isParked(queue!, n, NEVER - 1))
        fail('stuck', `job ${n} of ${ROOTS} stays parked after its cancellation`)
  }
}

async function play(scene: Scene, busyMs: number): Promise<void> {
  const { stage } = scene
  const { cluster, random } = stage
  const client = cluster.connect()
  cluster.log.commitMs = random.pick([2, 2, 10, 30])
  await declareQueues(client)
  for (let left = random.pick([1, 2]); left > 0; left--) deploy(scene, `workers ${left}`)
  const roots = Array.from({ length: WORKFLOWS }, (_, index): Root => {
    const root = { id: `w${index}:`, program: drawProgram(random), deadlineMs: stage.maybe(0.2, 0, 900, 3000) }
    cluster.note(JSON.stringify(root))
    return { ...root, isCancelled: false }
  })
  for (const root of roots) await start(client, root)
  stage.faultPausesMs = [1000, 3000]
  stage.skippedFaults = /listener|^client/
  stage.favoured.push('native program is killed', 'server installs a snapshot')
  const use = async (root: Root): Promise<void> => {
    const cancelsAt = performance.now() + random.between(0, 2.5 * busyMs)
    for (; stage.isBusy; await sleep(random.between(1, 600)))
      await (performance.now() > cancelsAt && random.chance(0.5)
        ? cancel(scene, client, root)
        : signal(scene, client, root))
  }
  const busy = Promise.all([injectFaults(stage), ...roots.map(use)])
  await sleep(busyMs)
  stage.isBusy = false
  await busy
  cluster.note('the faults have ended')
  await settle(scene, client, roots)
  await restore(scene, client, random.pick(roots))
}

function deploy(scene: Scene, name: string): void {
  const { stage } = scene
  stage.native(name, async (client) => {
    for (;;) {
      const workers = startWorkers(scene, client)
      await sleep(stage.random.between(500, 12_000))
      if (!stage.isBusy) return
      // A function that hangs would keep the stop waiting, so its successor starts beside it.
      for (const worker of workers) void worker.stop(GRACE_MS)
      await sleep(stage.random.pick([1, 700]))
    }
  })
}

async function outcomeIn(client: Client, { id }: Root): Promise<Outcome | null> {
  const status = (await client.workflow(ROOTS).get(id, { content: false }))!
  if (status.diverged) fail('wrong', `${id} has diverged: ${status.error}`)
  if (status.state === 'dropped' && !status.cancelled) fail('lost', `${id} is dropped`)
  const outcomes: Partial<Record<string, Outcome>> = { done: 'done', dead: 'failed', dropped: 'cancelled' }
  return outcomes[status.state] ?? null
}

/** Gives the workflows their signals, and cancels only those that may hang and have no deadline. */
async function settle(scene: Scene, client: Client, roots: Root[]): Promise<void> {
  const { stage, world } = scene
  const outcomes = new Map<Root, Outcome>()
  const hangsAt = performance.now() + 3000
  await waitForNone(async () => {
    for (const root of roots.filter((one) => !outcomes.has(one))) {
      const outcome = await outcomeIn(client, root)
      const hangs = performance.now() > hangsAt && mayHang(root.program) && root.deadlineMs === undefined
      if (outcome !== null) outcomes.set(root, outcome)
      else await (hangs ? cancel(scene, client, root) : signal(scene, client, root, true))
    }
    await dropSpoiltChildren(scene, client)
    await sleep(700)
    return roots.find((root) => !outcomes.has(root))?.id
  }, 'never ends')
  // A step or child that was left behind would have its effect now.
  for (const queue of [CHILDREN, STEPS]) {
    const { waiting, delayed, leased } = await client.queue(queue).counts()
    if (waiting + delayed + leased > 0) fail('wrong', `a job of ${queue} has outlasted its workflow`)
  }
  for (const [{ id, program, isCancelled, deadlineMs }, outcome] of outcomes) {
    const allowed = outcomesOf(world, [program, id], isCancelled || deadlineMs !== undefined)
    if (!allowed.some((one) => (one === 'spoilt' ? 'failed' : one) === outcome))
      fail(
        'wrong',
        `${id} is ${outcome} after ${[...world.keys()].filter((path) => path.startsWith(id))}; allowed: ${allowed}`,
      )
    checkOrder(world, [program, id])
    stage.ledger.count(`workflow ${outcome}`)
  }
}

/** The parent that has cancelled such a child waits for an operator. */
async function dropSpoiltChildren({ stage }: Scene, client: Client): Promise<void> {
  const { steps } = stage.cluster.servers[0]!.state.queues.byName.get(CHILDREN)!
  for (const { n } of await client.workflow(CHILDREN).list({ state: 'dead' }))
    if (steps.get(n)?.state === 'open') await client.queue(CHILDREN).drop(n).catch(unless('not_found'))
}

/** As after the restore of an older backup, a workflow is started again under another number. Its keys must stay. */
async function restore(scene: Scene, client: Client, root: Root): Promise<void> {
  for (const queue of [ROOTS, CHILDREN, STEPS]) await client.call('queue.delete', { queue })
  for (const map of [scene.world, scene.waitsBegun, scene.timeouts]) map.clear()
  await declareQueues(client)
  await start(client, root)
  await settle(scene, client, [{ ...root, isCancelled: false }])
  scene.stage.ledger.count('restored')
}
