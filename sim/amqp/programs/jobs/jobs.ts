/** All features of jobs at once, while workers are deployed again and an operator interferes. */

import { setTimeout as sleep } from 'node:timers/promises'
import { SIZES } from '../../../../src/services/queues/snapshot.ts'
import type { Line } from '../../cluster/log.ts'
import { skipAhead } from '../../faults.ts'
import { FOLLOW_UPS, JobLedger, REPORTS } from '../../ledger/jobs/fates.ts'
import type { Program } from '../../stage.ts'
import { ACTS } from './acts.ts'
import { startWorker } from './handlers.ts'
import { type Client, QUEUES, type Scene, SIDE_QUEUES, unless, WORKFLOW_QUEUES } from './scene.ts'
import { compareServers, settle } from './settle.ts'
import { drawStory } from './stories.ts'

function deploy(scene: Scene, name: string): void {
  const { stage } = scene
  const { random } = stage
  stage.native(name, async (client) => {
    for (;;) {
      const workers = QUEUES.map((queue) => {
        const options = { concurrency: random.pick([2, 8]), ahead: random.chance(0.3) }
        return startWorker(scene, client, queue, options)
      })
      await sleep(random.between(500, 8000))
      if (!stage.isBusy) return
      await Promise.all(workers.map((worker) => worker.stop(stage.maybe(0.3, 10))))
      scene.ledger.count('workers stopped')
      await sleep(random.pick([1, 700]))
    }
  })
}

/** A clock that is ahead may have begun a pause or a lease. */
const SKIP_MS = 60_000

async function conclude(scene: Scene, client: Client): Promise<void> {
  const { stage } = scene
  compareServers(scene)
  if (stage.ledger.cases.has('clock is wrong')) skipAhead(stage, SKIP_MS)
  for (const { name, settings } of scene.ledger.queues.values())
    if (settings.paused) await client.queue(name).set({ paused: false })
  await settle(scene, client)
  scene.isSettled = true
  await drawStory(stage.random)(scene, client)
  await settle(scene, client)
}

export const jobs: Program = async (stage) => {
  const { cluster, random } = stage
  const { queues } = cluster.servers[0]!.state
  const ledger = new JobLedger({
    queues: [...QUEUES, ...SIDE_QUEUES],
    loadsAll: queues.sizes.ready === SIZES.ready,
    count: (what) => stage.ledger.count(what),
  })
  const scene: Scene = { stage, ledger, isSettled: false, signalsSent: 0 }
  const own = cluster.connect()
  const { onLine } = cluster.log
  cluster.log.onLine = (line) => {
    // The ledger of AMQP would take these for its messages.
    if (line.log === 'publications') cluster.note(`message ${line.n} of ${line.channel}: ${describe(line)}`)
    else onLine(line)
    ledger.take(line)
  }
  for (const channel of [REPORTS, FOLLOW_UPS]) await own.call('channel', { channel })
  const handleOf = (queue: string) => (WORKFLOW_QUEUES.includes(queue) ? own.workflow(queue) : own.queue(queue))
  for (const queue of SIDE_QUEUES) await handleOf(queue).set({ attempts: 3, leaseMs: 1000 })
  for (const queue of QUEUES) {
    const drawn = { attempts: random.pick([1, 2, 3, 5]), leaseMs: random.pick([1000, 4000]) }
    const perKey = queue === 'orders' || queue === 'chores' ? random.between(0, 2) : 0
    const deadTo = stage.maybe(0.5, REPORTS)
    await handleOf(queue).set({ ...drawn, backoffMs: 50, serial: queue === 'journal', perKey, deadTo })
  }
  for (let left = random.pick([1, 1, 2]); left > 0; left--) deploy(scene, `jobs: workers ${left}`)
  stage.native('jobs: users', async (client) => {
    const ignore = unless('not_found', 'full', 'lease_lost', 'unavailable', 'timeout')
    for (const [act, pauseMs] of ACTS)
      void (async () => {
        for (; stage.isBusy; await sleep(random.between(1, pauseMs))) await act(scene, client).catch(ignore)
      })()
  })
  stage.faultPausesMs = [800, 2000]
  stage.skippedFaults = /listener|^client/
  stage.favoured.push('native program is killed', 'native program is paused', 'server falls behind')
  stage.epilogues.push(() => conclude(scene, own))
}

const describe = ({ payload, key, priority, due, dedupe }: Line): string =>
  JSON.stringify({ payload, key, priority, due, dedupe })
