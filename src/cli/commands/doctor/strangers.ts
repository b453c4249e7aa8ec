/** Names the processes of other clusters: those among this host's addresses, and those that call this cluster. */
import type { Config } from '../../../platform/config/config.ts'
import { clusterOfRestored, clustersIn } from '../../../platform/disk/marks.ts'
import { getJson } from '../../../platform/net/http.ts'
import { ownCluster } from '../../../platform/net/own-cluster.ts'
import { areDifferentClusters, contradicts } from '../../../protocol/belonging.ts'
import { isMap } from '../../../protocol/envelope.ts'
import { isUnfounded } from '../../../protocol/restored.ts'
import { askBrokers, describeBrokers } from '../../cluster/chosen.ts'
import { findHealthUrls } from '../../cluster/servers.ts'
import { type Finding, warning, wrong } from './finding.ts'

const LIMIT_MS = 1500
const REMEDY = "check PEERS or BROKER_URL on this host, and the foreign node's peers and DATA_DIR; keep all folders"

export async function checkForeignProcesses(config: Config, present: ReadonlySet<string>): Promise<Finding[]> {
  if (!present.has('broker')) return []
  const [names, refused] = await Promise.all([askBrokers(config), config.keyFile === null ? askRefused(config) : []])
  const restored = clustersIn(config.dataDir).find(isUnfounded) ?? clusterOfRestored(config.dataDir)
  const isMixed =
    names.some((name) => contradicts(name, restored)) ||
    [ownCluster(), ...names].some((one) => names.some((other) => areDifferentClusters(one, other)))
  return [
    ...(isMixed ? [wrong('strangers', describeBrokers(config, names), REMEDY)] : []),
    ...refused.map((why) => warning('strangers', why, 'it is refused; check the peers and addresses on both sides')),
  ]
}

async function askRefused(config: Config): Promise<string[]> {
  const urls = await findHealthUrls(config, 'broker')
  const answers = await Promise.all(urls.map((url) => getJson(`${url}/healthz`, LIMIT_MS).catch(() => null)))
  return [
    ...new Set(answers.flatMap((one) => (isMap(one) && Array.isArray(one.strangers) ? one.strangers.map(String) : []))),
  ]
}
