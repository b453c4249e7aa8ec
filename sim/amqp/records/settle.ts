/** Brings all workflows to their end, and checks that nothing is left of them. */

import { countLinks } from '../../../src/services/queues/steps/links.ts'
import type { Queues } from '../../../src/services/queues/types.ts'
import { unless, waitForNone } from '../programs/jobs/scene.ts'
import { compareServers } from '../programs/jobs/settle.ts'
import { listJobs, retry, signal } from './acts.ts'
import { type Job, QUEUES, TRIPS, WORKFLOW_QUEUES } from './ledger.ts'
import { type Client, MOST_SIGNALS, type Scene } from './scene.ts'

/**
 * It sends no more signals than a workflow needs, and leaves the dead steps of open parents alone. So nothing makes up
 * for a lost signal or wake-up, or for an undo that waits behind a dead step.
 */
async function help(scene: Scene, client: Client): Promise<void> {
  const drop = (job: Job) => client.queue(job.queue).drop(job.n).catch(unless('not_found'))
  for (const job of scene.ledger.roots.filter(({ isOpen }) => isOpen))
    if (job.isErased) await drop(job)
    else if (job.queue === TRIPS && job.signals.length < MOST_SIGNALS) await signal(scene, client, job)
  for (const queue of WORKFLOW_QUEUES)
    for (const job of await listJobs(scene, client, queue, { diverged: true })) await retry(scene, client, job)
  for (const queue of QUEUES)
    for (const job of await listJobs(scene, client, queue, { state: 'dead' })) {
      const { root } = job
      const isHopeless = job === root ? await retry(scene, client, job) : !root.isOpen
      if (isHopeless) await drop(job)
    }
}

function findRemains(all: Queues): string | undefined {
  for (const name of QUEUES) {
    const { jobs, leases, waits, names } = all.byName.get(name)!
    for (const [what, size] of Object.entries({ jobs: jobs.size, leases: leases.size, waits, names }))
      if (size) return `one of the ${what} of ${name}`
  }
  return countLinks(all) > 0 ? 'a link' : undefined
}

/** A subscription wakes all the time, so several of them may never be parked at once. Each must park once more. */
async function awaitParking(scene: Scene, client: Client): Promise<void> {
  const { position } = scene.stage.cluster.log
  const mustPark = ({ task, parkedAt }: Job): boolean => task.story !== 'subscription' || parkedAt <= position
  const listLeased = (): Promise<Job[]> => listJobs(scene, client, TRIPS, { state: 'leased' })
  await waitForNone(async () => (await listLeased()).find(mustPark), 'is never parked')
}

export async function settle(scene: Scene, client: Client): Promise<void> {
  const { ledger, stage } = scene
  const { servers } = stage.cluster
  compareServers(scene)
  await awaitParking(scene, client)
  await waitForNone(async () => {
    await help(scene, client)
    const open = ledger.roots.filter(({ isOpen }) => isOpen).join(', ')
    return open || servers.map(({ state }) => findRemains(state.queues)).find(Boolean)
  }, 'never ends')
  compareServers(scene)
}
