/** Starts the clusters of Compasso that are compared, and gives them a history. */

import { connect } from '../src/client/client.ts'
import { ENGINES, type TestLog } from '../test/support/cluster/engines.ts'
import { atEnd } from './cleanup.ts'
import { type Cluster, createCluster, type Version } from './cluster.ts'
import { flood } from './flood.ts'
import { createNodes } from './nodes.ts'
import { figure } from './report.ts'
import { root } from './revision.ts'

export type { Version }
export type Say = (text: string) => void

const LOG_NODES = 3
export const MILLION = 1_000_000
/** The channel that the drivers publish to. */
export const CHANNEL = 'bench'

/**
 * Starts a new cluster for each version, and with `engines` one of this version for each kind of log.
 * @returns the clusters, and a function that stops them and says whether all servers of each had equal files
 */
export async function startClusters(
  versions: readonly Version[],
  servers: number,
  engines: boolean,
  say: Say,
): Promise<{ clusters: Cluster[]; stop(): Promise<boolean> }> {
  const clusters: Cluster[] = []
  for (const version of versions) clusters.push(await (version.nodes ? createNodes : createCluster)(version, servers))
  const logs = engines ? await startLogs(say) : []
  for (const [name, log] of logs) clusters.push(await createCluster({ name, root }, servers, log))
  for (const cluster of clusters) await cluster.start()
  const stop = async (): Promise<boolean> => {
    let filesAreEqual = true
    for (const cluster of clusters) {
      filesAreEqual &&= await cluster.filesAreEqual()
      await cluster.stop()
    }
    for (const [, log] of logs) await log.stop()
    return filesAreEqual
  }
  return { clusters, stop }
}

/** Starts an empty log of each kind that is installed. */
async function startLogs(say: Say): Promise<[name: string, log: TestLog][]> {
  const logs: [string, TestLog][] = []
  for (const { name, isMissing, startLog } of ENGINES.filter(({ name }) => name !== 'built-in')) {
    const reason = isMissing()
    say(reason ? `the engine ${name} is left out: ${reason}` : `starting ${LOG_NODES} nodes of ${name}`)
    if (reason) continue
    const log = await startLog(LOG_NODES)
    atEnd(log.stop)
    logs.push([name, log])
  }
  return logs
}

/** Publishes this many events, as the history that exists before a measurement. */
export async function fill(cluster: Cluster, events: number, say: Say, bytes = 100, perSecond?: number): Promise<void> {
  if (events <= 0) return
  say(`${cluster.name}: publishing ${figure(events, 'per second')} events as history`)
  const client = connect({ broker: cluster.target.broker })
  // The channel may exist already. If it could not be created, publishing says so.
  await client.call('channel', { channel: CHANNEL }).catch(() => {})
  await client.close()
  const begun = performance.now()
  await flood(cluster.target.broker, CHANNEL, events, bytes, perSecond)
  say(`${cluster.name}: the history took ${figure((performance.now() - begun) / 1000, 's')} s`)
}
