/** What one seed of the listener's simulator has found. */
import { Violation } from '../checks/violation.ts'
import type { Cluster } from './cluster/cluster.ts'

export type AmqpOutcome = {
  /** As in `amqp delays+topology, mixed`. With it, the seed gives the same run after programs have been added. */
  profile: string
  servers: number
  failures: string[]
  /** Whether the failure comes from the code under test, and not from a check. */
  crashed: boolean
  trace: string[]
  faults: Map<string, number>
  positions: number
  acknowledged: number
  virtualMs: number
  wholeAfterMs: number
}

/** Waits for the end of the cluster's run. @returns the part of the outcome that is the same for all profiles */
export async function outcomeOf(
  cluster: Cluster,
  run: Promise<void>,
): Promise<Omit<AmqpOutcome, 'profile' | 'faults' | 'acknowledged'>> {
  const error = await run.catch((thrown: Error) => thrown)
  return {
    servers: cluster.servers.length,
    failures: error ? [error instanceof Violation ? error.message : String(error.stack ?? error)] : [],
    crashed: error !== undefined && !(error instanceof Violation),
    trace: cluster.trace,
    positions: cluster.log.position,
    virtualMs: cluster.scheduler.now,
    wholeAfterMs: 0,
  }
}
