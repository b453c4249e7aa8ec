/** Counts views, to catch issuers that undo each other's work. */
import type { Cluster } from '../cluster/types.ts'

/** A server is left out and admitted again, and each of these views may have to be issued twice. */
const VIEWS_PER_FAULT = 4

export const newestView = ({ servers }: Cluster): number =>
  Math.max(0, ...servers.map(({ replica }) => replica?.known?.number ?? 0))

/** @param faults how many servers have had trouble since the view `from` */
export function checkNoDuel(cluster: Cluster, from: number, faults: number): void {
  const views = newestView(cluster) - from
  if (from > 0 && views > VIEWS_PER_FAULT * faults)
    cluster.check.fail(`${views} views were issued for ${faults} faults`)
}
