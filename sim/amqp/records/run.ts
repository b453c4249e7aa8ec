/**
 * One seed of the profile `amqp records`: workflows run on the real library under faults, while an operator retries,
 * drops and expires their dead jobs at random. effects.ts, witness.ts and ledger.ts have the checks.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../cluster/cluster.ts'
import { injectFaults, setClockWrong, skipAhead } from '../faults.ts'
import { Ledger } from '../ledger/ledger.ts'
import { type AmqpOutcome, outcomeOf } from '../outcome.ts'
import { unless } from '../programs/jobs/scene.ts'
import { Stage } from '../stage.ts'
import { ACTS } from './acts.ts'
import { DRILLS } from './drills.ts'
import { ACCOUNTS, CHORES, RecordLedger, WORKFLOW_QUEUES } from './ledger.ts'
import type { Client, Scene } from './scene.ts'
import { settle } from './settle.ts'
import { deploy } from './stories.ts'

export const RECORDS_PROFILE = 'amqp records'

const BUSY_MS = 6000
/** With these sizes, a few jobs make backlogs and are packed, and the ring of names forgets them. */
const TINY_SIZES = { ready: 4, tail: 2, load: 4 }
const [FEW_NAMES, ALL_NAMES] = [6, 10_000]

export async function runRecords(seed: number, busyMs = BUSY_MS): Promise<AmqpOutcome> {
  const cluster = new Cluster(seed)
  const stage = new Stage(cluster, new Ledger())
  const { random } = stage
  const memory = { loadsAll: random.chance(0.6), keepsAllNames: random.chance(0.4) }
  const sizes = { dedupe: memory.keepsAllNames ? ALL_NAMES : FEW_NAMES, ...(!memory.loadsAll && TINY_SIZES) }
  const options = { servers: random.pick([1, 2, 2, 3]), brokers: random.pick([1, 1, 2]), sizes }
  const ledger = new RecordLedger((what) => stage.ledger.count(what))
  const drawn = {
    attempts: random.pick([1, 1, 2, 3, 5]),
    failing: random.pick([0.15, 0.3, 0.5]),
    stumbling: random.pick([0.05, 0.3]),
    crashes: random.pick([0, 2]),
  }
  const scene: Scene = { stage, ledger, ...drawn, past: new Map(), failures: new Set(), serial: 0 }
  cluster.log.onLine = (line) => {
    const { clock, origin, seq, _fp, id, time, stillLeased, attemptsOfJobs, ...rest } = line
    cluster.note(JSON.stringify(rest))
    ledger.take(line)
  }
  const run = cluster.run(options, () => {
    cluster.note(JSON.stringify({ ...options, ...drawn }))
    return play(scene, seed, busyMs)
  })
  const outcome = await outcomeOf(cluster, run)
  return { ...outcome, profile: RECORDS_PROFILE, faults: stage.ledger.cases, acknowledged: ledger.roots.length }
}

async function declareQueues({ stage, attempts }: Scene, client: Client): Promise<void> {
  const { random } = stage
  const drawSettings = () => ({
    leaseMs: random.pick([1000, 4000]),
    backoffMs: random.pick([20, 300]),
    deadKeepMs: random.pick([0, 0, 1000]),
  })
  for (const queue of WORKFLOW_QUEUES) await client.workflow(queue).set({ ...drawSettings(), attempts })
  for (const queue of [ACCOUNTS, CHORES])
    await client.queue(queue).set({ ...drawSettings(), attempts: random.pick([1, 2]) })
}

async function play(scene: Scene, seed: number, busyMs: number): Promise<void> {
  const { stage } = scene
  const { cluster, random } = stage
  const own = cluster.connect()
  cluster.log.commitMs = random.pick([2, 2, 10, 30])
  cluster.network.latencyMs = random.pick([0.2, 2])
  await declareQueues(scene, own)
  for (let left = random.pick([1, 2]); left > 0; left--) deploy(scene, `workers ${left}`)
  stage.native('users', async (client) => {
    const ignore = unless('not_found', 'full', 'unavailable', 'timeout')
    for (const [act, pauseMs] of ACTS)
      void (async () => {
        for (; stage.isBusy; await sleep(random.between(1, pauseMs))) await act(scene, client).catch(ignore)
      })()
  })
  stage.faultPausesMs = [800, 2000]
  stage.skippedFaults = /listener|^client/
  stage.favoured.push('native program is killed', 'native program is paused', 'server falls behind')
  const isClockWrong = random.chance(0.15)
  const faults = Promise.all([injectFaults(stage), isClockWrong && setClockWrong(stage, busyMs)])
  await sleep(busyMs)
  stage.isBusy = false
  await faults
  cluster.note('the faults have ended')
  if (isClockWrong) skipAhead(stage)
  await settle(scene, own)
  await DRILLS[seed % DRILLS.length]!(scene, own)
  await settle(scene, own)
}
