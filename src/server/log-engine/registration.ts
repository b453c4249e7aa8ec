/**
 * A follower's heartbeats. ref names the cluster, lists its servers, and confirms the log once (L8). After that, no
 * request depends on ref.
 */
import { everySecond } from '../../platform/base/every-second.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { type Cluster, isCluster, isRank, NO_CLUSTER, type Report, toWireReport } from '../../protocol/replica.ts'
import type { ListedServer, RefStatus } from '../../protocol/status.ts'
import type { ServerContext } from '../context.ts'
import type { ServerParts } from '../engine.ts'
import { readServers, type Server } from '../ref/mending.ts'

const LEAVE_LIMIT_MS = 500
const NO_VIEWS = {
  fresh: true,
  installed: null,
  known: null,
  recorded: 0,
  quorum: 0,
  joining: false,
  origin: null,
  silent: [],
  hears: [],
}

export type Registration = {
  /** Resolves when ref has accepted this server and knows the cluster. */
  readonly cluster: Promise<Cluster>
  others(): Server[]
  /** The cluster as ref has described it last. Followers do not hear each other. */
  roster(): RefStatus
  /** Whether ref has confirmed that this server reads the cluster's log (L8). */
  isConfirmed(): boolean
  /** Whether ref knows of other ranks, and of a log that a server has followed. */
  hasSeniors(): boolean
  /** Sends a heartbeat now. */
  report(): void
  /** Handles the data of an answer from ref. */
  take(data: Data): void
  leave(): Promise<void>
}

/** @param known the cluster that the directory belongs to, if any */
export function register(
  { name, instance }: ServerContext,
  { app, rank, ref, endpoint }: ServerParts,
  known: Cluster,
  progress: () => Pick<Report, 'position' | 'isCaughtUp' | 'log'>,
): Registration {
  let cluster = known
  let isConfirmed = false
  let isBegun = false
  let others: Server[] = []
  let servers: ListedServer[] = []
  let ranks = [rank]
  let onNamed: (cluster: Cluster) => void
  const report = (): void => {
    const own: Report = { ...NO_VIEWS, ...progress(), cluster, rank, instance, rules: app.rules }
    ref.tell('heartbeat', { user: name, ...toWireReport(own), endpoint })
  }
  const stopBeating = everySecond(report)
  report()
  return {
    cluster: new Promise((resolve) => {
      onNamed = resolve
    }),
    others: () => others,
    roster: () => ({
      engine: 'log',
      log: progress().log || null,
      cluster,
      view: null,
      total: ranks.length,
      ranks,
      servers,
    }),
    isConfirmed: () => isConfirmed,
    hasSeniors: () => isBegun && ranks.length > 1,
    report,
    take(data) {
      const { log } = progress()
      isBegun = typeof data.log === 'string'
      if (log && log === data.log) isConfirmed = true
      if (Array.isArray(data.servers)) {
        others = readServers(data.servers, instance)
        servers = data.servers.filter(isMap) as ListedServer[]
        if (Array.isArray(data.ranks)) ranks = data.ranks.filter(isRank)
      }
      if (!isCluster(data.cluster) || data.cluster === NO_CLUSTER) return
      cluster = data.cluster
      onNamed(cluster)
    },
    async leave() {
      stopBeating()
      await ref.ask('leave', { user: name, instance }, LEAVE_LIMIT_MS)
    },
  }
}
