/**
 * Releases before 0.5.0 ignored `default_policies`, so such a policy could delete messages that their clusters have
 * stored. RabbitMQ gives it only to new virtual hosts too.
 */
import type { Environment } from '../../../platform/config/config.ts'
import { clusterOfRestored, clustersIn } from '../../../platform/disk/marks.ts'
import { firstLevelOf } from '../../../protocol/levels.ts'

const HONOURED_FROM_LEVEL = 18

export function whyNoDefaultPolicies({ DATA_DIR: dataDir, PEERS }: Environment): string | null {
  const clusters = dataDir ? [...clustersIn(dataDir), clusterOfRestored(dataDir)].filter(Boolean) : []
  if (clusters.some((cluster) => firstLevelOf(cluster) < HONOURED_FROM_LEVEL))
    return 'it could delete messages from before the upgrade; a definitions file can have the same'
  return clusters.length === 0 && PEERS ? 'this node learns what its cluster has stored only at its next start' : null
}
