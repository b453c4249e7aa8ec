/** Brings all jobs to their end, and checks that nothing is left of them. */
import { encodeQueues } from '../../../../src/services/queues/snapshot.ts'
import { countLinks } from '../../../../src/services/queues/steps/links.ts'
import type { Queues } from '../../../../src/services/queues/types.ts'
import type { JobRecord } from '../../ledger/jobs/records.ts'
import { fail } from '../../ledger/records.ts'
import { drop, retry, signal } from './acts.ts'
import { type Client, type Scene, unless, waitForNone } from './scene.ts'

/** Servers that have applied the same lines have the same state, whether or not it has been through a snapshot. */
export function compareServers({ stage: { cluster } }: Pick<Scene, 'stage'>): void {
  const current = cluster.servers.filter(({ position }) => position() === cluster.servers[0]!.position())
  const [first, ...others] = current.map(({ state }) => Buffer.concat(encodeQueues(state.queues)))
  if (others.some((bytes) => !bytes.equals(first!))) fail('wrong', 'the servers have different states')
}

/** It retries only dead jobs and repeats no signal, so nothing makes up for a wake-up that was lost. */
async function help(scene: Scene, client: Client, job: JobRecord): Promise<void> {
  const waits = [...job.waits.values()].filter(({ kind }) => kind === 'signal')
  const name = job.task.kind === 'deadline' ? 'yes' : waits[0]?.name
  if (name !== undefined && !job.signals.has(name)) await signal(scene, client, job, name)
  // A replay cannot go on without the outcome of an erased step. A dead step is left to its parent.
  const isHopeless = job.isDiverged || (job.state === 'dead' && job.steps.some(({ isErased }) => isErased))
  if (isHopeless || (job.state === 'dead' && job.parent === undefined && (await retry(client, job))))
    await drop(scene, client, job).catch(unless('not_found'))
}

function findRemains({ ledger }: Scene, all: Queues): string | undefined {
  for (const { name } of ledger.queues.values()) {
    const { jobs, leases, waits, steps, workflows, keyHolds: holds } = all.byName.get(name)!
    const sizes = { jobs: jobs.size, leases: leases.size, links: steps.size + workflows.size, waits, holds }
    for (const [what, size] of Object.entries(sizes)) if (size) return `one of the ${what} of ${name}`
  }
  return countLinks(all) > 0 ? 'a link' : undefined
}

export async function settle(scene: Scene, client: Client): Promise<void> {
  const { ledger, stage } = scene
  await waitForNone(async () => {
    await Promise.all(ledger.open.map((job) => help(scene, client, job)))
    return ledger.open.map((job) => `${job}, ${job.isParked ? 'parked' : job.state},`).join(' ')
  }, 'never ends')
  const owes = (job: JobRecord): boolean => !job.isErased && job.owedReports + job.owedFollowUps > 0
  await waitForNone(() => [...ledger.jobs.values()].find(owes), 'lacks its report or follow-up')
  for (const { state } of stage.cluster.servers)
    await waitForNone(() => findRemains(scene, state.queues), 'stays after all jobs have ended')
  compareServers(scene)
}
