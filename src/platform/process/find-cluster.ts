/**
 * Finds the cluster of a separate process. The first of these counts: its own server, the servers' folders in its
 * DATA_DIR, its ref, and the only cluster that it hears. The process may outlive a restore or a reset, so it looks
 * again whenever it meets another name.
 */

import { guessCluster, isFounded } from '../../protocol/belonging.ts'
import { type Cluster, isCluster } from '../../protocol/replica.ts'
import type { Config } from '../config/config.ts'
import { awaitsFounding, clustersIn } from '../disk/marks.ts'
import type { ClusterKey } from '../keys/cluster-key.ts'
import type { Complain } from '../logger/complaints.ts'
import { ask } from '../net/ask.ts'
import { type Belonging, undecidedAt } from '../net/own-cluster.ts'
import type { Port } from '../net/ports.ts'
import type { Role } from './open-ports.ts'

const ANSWER_MS = 700
/** Open connections and refused ones are both heard of every second. */
const HEARD_MS = 3000
/** Where a role hears the servers. The other roles hear only brokers. */
const WITNESSES: Partial<Record<Role, Port>> = { broker: 'servers', proxy: 'publishers' }

export async function findCluster(
  role: Role,
  { dataDir, refUrl, brokerUrls }: Pick<Config, 'dataDir' | 'refUrl' | 'brokerUrls'>,
  clusterKey: ClusterKey,
  complain: Complain,
): Promise<Belonging> {
  const undecided = undecidedAt(refUrl)
  let ofServer: Cluster | undefined
  let ofFolders: Cluster | undefined
  let ofRef: Cluster | undefined
  let mayGuess = false
  let isAsking = false
  const heardAt = new Map<Cluster, number>()

  const heard = (): Cluster[] => {
    for (const [cluster, at] of heardAt) if (performance.now() - at > HEARD_MS) heardAt.delete(cluster)
    return [...heardAt.keys()]
  }
  const readFolders = (): void => {
    const found = clustersIn(dataDir).filter(isFounded)
    ofFolders = found.length === 1 ? found[0] : found.find((one) => one === ofFolders)
  }
  const askRef = async (): Promise<void> => {
    if (isAsking || ofFolders !== undefined || role === 'server') return
    isAsking = true
    const { credentials } = clusterKey
    const status = await ask({ url: refUrl, port: 'ref', credentials, limitMs: ANSWER_MS }, 'status').catch(() => null)
    isAsking = false
    mayGuess = status === null && !awaitsFounding(dataDir)
    // A ref that has turned into a stranger must not take this process from a cluster that runs (J2).
    const isHeld = ofRef !== undefined && heard().includes(ofRef)
    if (!isHeld && isCluster(status?.cluster) && isFounded(status.cluster)) ofRef = status.cluster
  }
  const known = (): Cluster | undefined => ofServer ?? ofFolders ?? ofRef
  const name = (): Cluster => {
    if (known() === undefined) readFolders()
    return known() ?? (mayGuess ? guessCluster(heard()) : null) ?? undecided
  }

  readFolders()
  // The first exchange of keys with the other hosts needs the name.
  if (brokerUrls.length > 1) await askRef()
  return {
    name,
    complain,
    settle(cluster) {
      if (isFounded(cluster)) ofServer = cluster
    },
    onMeeting({ cluster, port }) {
      if (port === (WITNESSES[role] ?? 'clients')) heardAt.set(cluster, performance.now())
      if (cluster === '' || (isFounded(cluster) && cluster === name())) return
      if (!isFounded(cluster) && known() !== undefined) return
      readFolders()
      void askRef()
    },
  }
}
