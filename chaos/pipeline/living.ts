/** Workers that nobody disturbs, with jobs that outlast their lease. No such job may lose an attempt to an outage. */
import type { Client } from '../../src/client/client.ts'
import { packageIsMissing } from '../../test/support/clients/python-package.ts'
import { LIVING } from './outputs.ts'
import { supervise } from './supervised.ts'
import { spawnWorker } from './workers.ts'

export const LIVING_LEASE_MS = 3000
const JOB_MS = 4000
/** Fewer than the workers have places, so that takes are always waiting. Each job sends its successor. */
const JOBS = 12

/** @returns a function that stops the workers, and describes what they have done */
export async function startLiving(
  client: Client,
  brokers: readonly string[],
  onFailure: (what: string) => void,
): Promise<() => Promise<string>> {
  await client.call('queue.set', { queue: LIVING, lease_ms: LIVING_LEASE_MS })
  for (let payload = 0; payload < JOBS; payload++) await client.call('enqueue', { channel: LIVING, payload })
  const workers = [false, packageIsMissing() === false].map((inPython, index) => {
    const name = `living-worker-${index + 1}`
    const plan = { inPython, brokers, jobMs: JOB_MS, channels: [LIVING, LIVING] }
    return supervise(name, () => spawnWorker(plan, (line) => onFailure(`${name}: ${line}`)), onFailure)
  })
  return async () => {
    const { queues } = await client.call('queues', {}).finally(() => Promise.all(workers.map(({ stop }) => stop())))
    const { done, failed } = queues.find(({ queue }) => queue === LIVING)!
    if (failed > 0) onFailure(`the jobs of living workers have lost ${failed} attempts`)
    return `living workers: ${done} long jobs, ${failed} lost attempts`
  }
}
