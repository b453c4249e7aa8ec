/** What a server and ref answer to `status`, and the readers of both answers. */
import type { CapUse } from './caps.ts'
import { type FileChange, readChanges } from './changes.ts'
import { type ClockStatus, readClockStatus } from './clock-status.ts'
import type { DiskStatus } from './disk.ts'
import { type Data, isMap, readClock } from './envelope.ts'
import type { RulesStatus } from './levels.ts'
import {
  type Cluster,
  type Endpoint,
  type Instance,
  isEndpoint,
  isRank,
  type Origin,
  type Rank,
  type View,
} from './replica.ts'
import type { SnapshotReport } from './storage-tools.ts'

/** `installed`: in a view, and answering. `frozen`: a newer view is known but not installed. `learner`: in no view. */
export type BuiltinState = 'installed' | 'frozen' | 'learner'
export type LogEngineState = 'following' | 'catching-up' | 'cut-off'
/** `loading`: it reads its files. `repairing`: it replaces damaged files before its engine starts. */
export type ServerState = BuiltinState | LogEngineState | 'loading' | 'repairing'

/** What a server with an engine says about its surroundings, in `status` and under `/healthz`. */
export type Outlook = {
  /** ref has not answered its last heartbeats. */
  refAway: boolean
  /** How long the order has stood still on this server; 0 unless it has waited for 5 s. */
  stalledMs: number
}

/** A server that has no engine yet lacks the optional fields, and may not know its rank and name. */
export type ServerStatus = Partial<DiskStatus> &
  Partial<Outlook> & {
    rank: Rank | null
    name: string | null
    origin: Origin | null
    instance: Instance
    state: ServerState
    cluster?: Cluster
    view: (Omit<View, 'members'> & { members: Rank[] }) | null
    position: number
    digest: string | null
    unordered: number
    waiting: number
    time?: ClockStatus | null
    memory: number
    /** Only the log engine has `log`, and only the built-in engine has the field after it. */
    log?: {
      url: string
      offset: number
      /** Why the log refuses to be compacted, if it does. */
      uncompacted?: string
    }
    hearsQuorum?: boolean
    /** The servers with which it exchanges messages through the proxy. Only the built-in engine has this. */
    throughProxy?: Rank[]
    /** The last compaction to which it has switched its files. A server without one lacks the field. */
    base?: SnapshotReport
    /** The caps that are at least half full, if the request has `caps`. */
    caps?: CapUse[]
    /** For each queue in the request's `workers_of`, the workers that have a job, or wait for one at this server. */
    presentWorkers?: string[][]
    /** Only a member has this. */
    rules?: RulesStatus | undefined
  }

/** A status with what the peer port adds to it. */
export type ServerReply = ServerStatus & { time: ClockStatus | null; changes: FileChange[]; clock: number }

export type ListedServer = {
  name: string
  rank: Rank
  instance?: Instance
  endpoint?: Endpoint
  alive: boolean
  member: boolean
}

/** What a server's health port answers to `GET /peer`, so that tools can find it without ref. */
export type Whereabouts = Required<Omit<ListedServer, 'alive' | 'member'>> & {
  /** Its REF_URL. */
  ref: string
  /** The folder of the cluster's key, as ref answers to `keys`. */
  keys: string | null
}

export type RefStatus = {
  /** `log` if the servers follow a log. Then there are no views. */
  engine?: 'log'
  log?: string | null
  cluster: Cluster
  view: View | null
  total: number
  /** The ranks of all servers that count for the quorum, whether they are running or not. */
  ranks: Rank[]
  servers: ListedServer[]
  /** Whether all members have installed the view. Only the built-in engine says so. */
  settled?: boolean
}

/** The servers that run, and those that count for the quorum but do not run, sorted by rank. */
export function everyServer({ servers, ranks }: RefStatus): ListedServer[] {
  const absent = ranks.filter((rank) => !servers.some((server) => server.rank === rank))
  const added = absent.map((rank) => ({ name: `server-${rank}`, rank, alive: false, member: false }))
  return [...servers, ...added].sort((a, b) => a.rank - b.rank)
}

/** Whether a server has yet to open its files. */
export const isStarting = (state: string): boolean => state === 'loading' || state === 'repairing'

/** Both readers fill in what a starting process leaves out, and keep what newer ones add. Null if this is no status. */
export function readServerStatus(data: Data): ServerReply | null {
  if (typeof data.state !== 'string' || typeof data.position !== 'number') return null
  const { origin = null, view = null, digest = null, unordered = 0, ...rest } = data as ServerReply
  const added = { time: readClockStatus(data.time), changes: readChanges(data.changes) }
  return { ...rest, origin, view, digest, unordered, ...added, clock: readClock(data.clock) ?? 0 }
}

export function readWhereabouts(value: unknown): Whereabouts | null {
  if (!isMap(value) || !isRank(value.rank) || !isEndpoint(value.endpoint)) return null
  const { name, instance, ref, keys } = value
  const texts = [name, instance, ref, keys === null ? '' : keys]
  return texts.every((text) => typeof text === 'string') ? (value as Whereabouts) : null
}

export function readRefStatus(data: Data): (RefStatus & Data) | null {
  if (typeof data.total !== 'number' || !Array.isArray(data.servers) || !data.servers.every(isMap)) return null
  const { view = null, ranks = [], ...rest } = data as RefStatus
  return { ...rest, view, ranks }
}
