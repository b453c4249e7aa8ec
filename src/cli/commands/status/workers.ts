/** The RPC workers. The console knows them, and needs no key for that. */
import { servicesOfGateway } from '../../cluster/services.ts'

/** Name → the number of its workers at the console's broker; null if the console does not say. */
export type WorkerCounts = Record<string, number> | null

export async function readWorkers(): Promise<WorkerCounts> {
  const counts = (await servicesOfGateway())?.flatMap(({ name, workers }) =>
    workers === undefined ? [] : [[name, workers]],
  )
  return counts === undefined ? null : Object.fromEntries(counts)
}

/** One line, or none if no name is recorded. */
export function describeWorkers(counts: WorkerCounts = null): string[] {
  const parts = Object.entries(counts ?? {}).map(([name, workers]) => `${name} ${workers === 0 ? 'none' : workers}`)
  return parts.length === 0 ? [] : [`workers by name: ${parts.join(', ')}`]
}
