/**
 * Sends heartbeats to ref, which report this server's state. Passes ref's views to the replica, and the servers'
 * endpoints to the sockets.
 */
import type { Replica } from '../../core/replica.ts'
import type { Input } from '../../core/types.ts'
import { reportOf } from '../../core/views/report.ts'
import { everySecond } from '../../platform/base/every-second.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { type Endpoint, type Instance, isEndpoint, isView, sameView } from '../../protocol/replica.ts'
import type { ListedServer, RefStatus } from '../../protocol/status.ts'
import type { ServerContext } from '../context.ts'
import type { Peers } from '../peers/peers.ts'
import type { PeerLink } from '../ref/asking.ts'
import { otherCluster } from '../ref/rank.ts'

/**
 * If ref hears another process with this server's rank, that process keeps the rank. After this time, this server
 * stops, and asks for a new rank when it is started again.
 */
const RIVAL_MS = 5000

export type MembershipOptions = {
  replica: Replica
  directory: string
  refUrl: string
  endpoint: Endpoint
  ref: PeerLink
  peers: Peers
  post(input: Input): void
  /** Ends this server's process. */
  stop(why: string): void
}

export type Membership = {
  /** Sends a heartbeat to ref, at most one per turn of the event loop. */
  report(): void
  /** Handles the data of an answer from ref, or of a view that ref sent. */
  take(data: Data): void
  /** What ref would answer to `status`, as far as this server knows. */
  roster(): RefStatus
  stop(): void
}

export function createMembership({ name }: ServerContext, options: MembershipOptions): Membership {
  const { replica, directory, refUrl, endpoint, ref, peers, post } = options
  let scheduled = false
  let stopped = false
  let servers: Data[] = []
  let rivalSince: number | null = null

  const heartbeat = (): void => {
    scheduled = false
    if (stopped) return
    ref.tell('heartbeat', { user: name, ...reportOf(replica), endpoint })
  }
  const stopBeating = everySecond(heartbeat)

  const takeView = (view: unknown): void => {
    // Every answer contains the view, so most are already known.
    if (!isView(view) || sameView(view, replica.known)) return
    post({ type: 'view', view })
    update(view.members)
  }
  const checkPlace = ({ cluster, holder }: Data): void => {
    const wrong = otherCluster(directory, replica.cluster, refUrl, cluster)
    if (wrong !== null) options.stop(wrong)
    rivalSince = holder === undefined ? null : (rivalSince ?? performance.now())
    if (rivalSince !== null && performance.now() - rivalSince > RIVAL_MS)
      options.stop(
        `${directory}: rank ${replica.rank} belongs to ${quote(holder)}, which is alive, so this server must start again with another rank`,
      )
  }
  const update = (members: readonly { instance: Instance; endpoint: Endpoint }[]): void => {
    const endpoints = new Map<Instance, Endpoint>()
    for (const one of [...servers, ...members, ...(replica.known?.members ?? [])]) {
      if (one.instance === replica.instance || !isEndpoint(one.endpoint)) continue
      endpoints.set(one.instance as Instance, one.endpoint)
    }
    peers.update(endpoints)
  }

  return {
    report() {
      if (scheduled) return
      scheduled = true
      setImmediate(heartbeat)
    },
    take(data) {
      if (stopped) return
      checkPlace(data)
      if (Array.isArray(data.servers)) servers = data.servers.filter(isMap)
      update([])
      takeView(data.view)
    },
    roster() {
      const { cluster, known: view } = replica
      const ranks = view?.members.map(({ rank }) => rank) ?? []
      return { cluster, view, total: ranks.length, ranks, servers: servers as ListedServer[] }
    },
    stop() {
      stopped = true
      stopBeating()
    },
  }
}
