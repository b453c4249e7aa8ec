/**
 * Decides whether two processes belong together (J1 to J3 of core/ref/INVARIANTS.md). The secret cannot tell, because a
 * restored backup has that of its origin. So each process names its cluster. Users' programs name none, and
 * pass. A process that does not know its cluster yet is *undecided*, and names its ref instead.
 *
 * Some mistakes look exactly like correct operation, and so pass:
 * - A process without a running server in its `DATA_DIR` hears nothing of its cluster for 3 s, while its `ref` and a
 *   caller belong to one other cluster. That looks like a restore, and it moves there.
 * - A process starts with no identity in its `DATA_DIR`, as always under Compose. Its `ref` is a foreign one to which
 *   no majority of its own servers reports, or is silent while only a foreign process calls. It serves that cluster.
 * - A process has a stale identity, and reaches no `ref`. It refuses its cluster until `ref` answers.
 * - A foreign node in the list of addresses is silent during `keys add`. The key file gets its address.
 * - A proxy passes on a foreign server's publications until its name has reached that server. While it does not know
 *   its cluster, it does so for a server with the same `REF_URL` until `ref` contradicts that server.
 */
import type { Cluster } from './replica.ts'
import { isFoundedOn, isUnfounded } from './restored.ts'

export const UNDECIDED = 'undecided-'

/** A name from the network is printed, so one of any other form counts as none. */
export const readClusterName = (text: unknown): string =>
  typeof text === 'string' && /^[\w-]{1,255}$/.test(text) ? text : ''

/** Whether a name is that of a cluster which exists. */
export const isFounded = (name: Cluster): boolean => name !== '' && !name.startsWith(UNDECIDED) && !isUnfounded(name)

export const areDifferentClusters = (a: Cluster, b: Cluster): boolean => isFounded(a) && isFounded(b) && a !== b

/** Whether requests and keys may pass. An undecided process talks only to those that wait for the same ref. */
export const mayConnect = (a: Cluster, b: Cluster): boolean => a === '' || b === '' || a === b

/**
 * Whether a server sends publications to a proxy. One that waits for the same ref gets them, or it would lose some
 * at each start. An empty server has none, but may need the proxy as its route to the others.
 * @param atOwnRef the name of an undecided process with this server's ref; null if that ref contradicts the server
 */
export const mayPublish = (server: Cluster, proxy: Cluster, atOwnRef: Cluster | null): boolean =>
  !isFounded(server) || mayConnect(server, proxy) || proxy === atOwnRef

/** The cluster that more than half of `total` processes name, if there is one. */
export function majorityOf(names: readonly Cluster[], total: number): Cluster | undefined {
  return names.find((name) => isFounded(name) && 2 * names.filter((one) => one === name).length > total)
}

/** Whether a folder, which may be empty or restored, can never be part of that cluster. */
export const contradicts = (theirs: Cluster, folder: Cluster): boolean =>
  isFounded(theirs) && folder !== '' && theirs !== folder && !isFoundedOn(theirs, folder)

/** A node's folder. */
export type Folder = {
  /** Empty if it has no identity. */
  cluster: Cluster
  /** Whether it has not run with this list of peers before. */
  isNewcomer: boolean
  /** For a cluster of one, whether a client has written to it. */
  lone: 'used' | 'unused' | null
}

/**
 * What a node does after it has asked its peers. `wait` matters only before it starts its roles.
 * @param answers what each other peer has named; null if it has not answered
 */
export function judgeNode(folder: Folder, answers: readonly (Cluster | null)[]): 'go' | 'wait' | 'stop' {
  const { cluster, isNewcomer, lone } = folder
  const names = [cluster, ...answers.filter((one) => one !== null)]
  const total = answers.length + 1
  const majority = majorityOf(names, total)
  if (majority !== undefined) return contradicts(majority, cluster) ? 'stop' : 'go'
  if (cluster === '') return new Set(names.filter(isFounded)).size > 1 ? 'wait' : 'go'
  // Silence may mean that the cluster grows, but this folder has nothing that clients would miss meanwhile.
  if (lone === 'unused' && 2 * names.length <= total) return 'wait'
  // A restored folder may go on, because it serves nobody until its cluster is founded.
  return (isNewcomer || lone !== null) && names.some((theirs) => areDifferentClusters(theirs, cluster)) ? 'wait' : 'go'
}

/** What a separate process other than a server knows of its cluster. */
export type Clues = {
  /** That of a server which runs in its DATA_DIR. */
  running?: Cluster | undefined
  /** That of its note there, and that of a server's folder there. Both may be out of date. */
  noted?: Cluster | undefined
  folder?: Cluster | undefined
  ref?: Cluster | undefined
  /** Whether ref's cluster is large enough, and named by enough brokers, to overrule a folder. */
  isRefBacked: boolean
  /** What its servers, or else its brokers, have named lately, and whether all have had time for that. */
  heard: readonly Cluster[]
  hasListened: boolean
  /** Whether it must do without ref, and which cluster it has served in that way. */
  mayGuess: boolean
  guessed?: Cluster | undefined
}

/** @returns null if the process must stay undecided. Among processes that name nothing, it does the same. */
export function clusterOfProcess(clues: Clues): Cluster | null {
  const { running, noted, folder, ref, heard } = clues
  const ifHeard = (cluster?: Cluster): Cluster | undefined => heard.find((one) => one === cluster)
  // A restore or a reset shows like this: the old cluster is silent, and ref and the callers agree on a new one.
  const mayMove = clues.hasListened && (folder === undefined || clues.isRefBacked)
  const living = running ?? ifHeard(noted) ?? ifHeard(folder) ?? (mayMove ? ifHeard(ref) : undefined)
  return living ?? noted ?? folder ?? ref ?? ifHeard(clues.guessed) ?? (clues.mayGuess ? guessCluster(heard) : null)
}

export function guessCluster(heard: readonly Cluster[]): Cluster | null {
  const [first, ...more] = new Set(heard.filter(isFounded))
  if (first === undefined) return heard.includes('') ? '' : null
  return more.length === 0 ? first : null
}

export const describeForeignProcess = (who: string, theirs: Cluster, own: Cluster): string =>
  `${who} belongs to cluster ${theirs}, not to this cluster, ${own}`

/** Whether lists of peers differ by more than added or removed nodes, or new addresses for a minority or one of two. */
export function areApart(a: readonly string[], b: readonly string[]): boolean {
  const shared = a.filter((entry) => b.includes(entry)).length
  return a.length === 2 && b.length === 2 ? shared === 0 : 2 * shared <= Math.min(a.length, b.length)
}

type Server = { cluster?: unknown; rank?: unknown; instance?: unknown }

/**
 * Whether the server that answers at a folder's last address is the one from which that folder was copied. The address
 * may also be another name of this host, or belong to another server by now.
 */
export const isOriginalOf = (own: Server, other: Server | null): boolean =>
  other !== null && other.cluster === own.cluster && other.rank === own.rank && other.instance !== own.instance
