/**
 * How `ref` gives each starting server its rank.
 *
 * A rank belongs to a disk: the directory `server-<rank>` has what its server acknowledged. So a server tells `ref`
 * which directories it finds, and gets the rank of its own directory, even if `ref` has lost its state or lists this
 * rank under another name. No other server gets the rank of a disk that exists, except that an empty `server-N` takes
 * the place of a lost one. The empty one counts for no quorum until it has joined and copied the data. From then on the
 * old disk is recognised as outdated. The file also decides to which cluster a set of disks belongs.
 */

import type { Data } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'
import { type Cluster, NO_CLUSTER, type Rank } from '../../protocol/replica.ts'
import { isFoundedOn, isUnfounded } from '../../protocol/restored.ts'
import { quorumOf, type RefState, type Registered, reportsOf } from './state.ts'

/**
 * A directory `server-<rank>` that a server finds in its data folder, with the cluster and the name of its
 * owner, if known.
 */
export type FoundDisk = { rank: Rank; cluster: Cluster; name: string }

/**
 * `disks` is null for a server that only speaks the course's simple protocol, and stores nothing. It gets a number, but
 * is never a member.
 */
export type RankRequest = { name: string; exclude: readonly Rank[]; disks: readonly FoundDisk[] | null }

/**
 * A rank is reserved this long for a name that has not sent a heartbeat yet, ms. A large directory takes a while to
 * load.
 */
const RESERVATION_MS = 30_000
/** If `ref` knows more names than this, it forgets names of servers that are gone and have no disk. */
const MAX_NAMES = 1000
/** After its own start, `ref` waits this long for live servers to report their ranks, ms. */
const REPORTS_MS = 3000

/** Whether two identities may be of the same cluster: they are equal, or one of them is not known yet. */
export const mayBeSame = (a: Cluster, b: Cluster): boolean =>
  a === NO_CLUSTER || b === NO_CLUSTER || a === b || isFoundedOn(a, b) || isFoundedOn(b, a)

/**
 * The cluster to which most of these servers' disks belong, or NO_CLUSTER if they belong to none. Null if two clusters
 * have equally many disks.
 */
export function commonCluster(servers: readonly Registered[]): Cluster | null {
  const counts = new Map<Cluster, number>()
  for (const { heard } of servers) {
    const { cluster } = heard.report
    if (cluster !== NO_CLUSTER && !isUnfounded(cluster)) counts.set(cluster, (counts.get(cluster) ?? 0) + 1)
  }
  const [first, second] = [...counts].sort(([, a], [, b]) => b - a)
  if (first === undefined) return NO_CLUSTER
  return first[1] === second?.[1] ? null : first[0]
}

/**
 * Whether a `ref` without a state has heard enough: a quorum has this cluster, or all servers fit it (invariant J3 in
 * src/core/ref/INVARIANTS.md).
 */
export function isChoiceClear(state: RefState, cluster: Cluster): boolean {
  const fitting = reportsOf(state).filter((report) => mayBeSame(report.cluster, cluster))
  const exact = fitting.filter((report) => report.cluster === cluster)
  return exact.length >= quorumOf(state.ranks.length) || fitting.length >= state.ranks.length
}

/** The ranks of those directories that have a cluster's data. */
export const ranksWithData = (disks: readonly FoundDisk[]): Rank[] =>
  disks.flatMap(({ cluster, rank }) => (cluster === NO_CLUSTER ? [] : rank))

/**
 * Gives the first rank that is free and allowed, in this order: the rank of the server's own directory, the rank that
 * its name had before, the N in its name `server-N`, the rank of another directory that it finds, or the lowest rank.
 */
export function assignRank(state: RefState, now: number, request: RankRequest): Data | Refusal {
  const { name, exclude, disks } = request
  const found = (disks ?? []).filter(({ cluster }) => mayBeSame(cluster, state.cluster))
  const foundRanks = found.map(({ rank }) => rank).sort((a, b) => a - b)
  const occupied = occupiedRanks(state, now, request)
  const isFree = (rank: Rank): boolean => !exclude.includes(rank) && !occupied.has(rank)
  const ownRank = found.find((disk) => disk.name === name)?.rank
  const knownRank = state.names.get(name)
  if (ownRank === undefined && knownRank === undefined && now - state.startedAt < REPORTS_MS) {
    // Live servers have disks. If `ref` has no saved state and no disk was found, there are none to wait for.
    if (state.hadSavedState || found.length > 0)
      return refuse('unavailable', 'ref has just started and waits for live servers to report; try again')
  }
  // If the disks of other live servers are found here, all servers share one folder. A disk that is missing there does
  // not exist.
  const isShared = foundRanks.some((rank) => occupied.has(rank))
  // A `server-N` that finds no directory may take rank N although `ref` knows of a disk, which is taken to be lost.
  const lostRank = foundRanks.length === 0 && disks !== null ? wantedRank(name) : undefined
  // Apart from these cases, a rank whose disk exists on another host is kept for that disk.
  const mayHave = (rank: Rank): boolean =>
    rank === knownRank ||
    rank === lostRank ||
    foundRanks.includes(rank) ||
    isShared ||
    !hasDisk(state, rank, disks === null)
  const wishes = [ownRank, knownRank, wantedRank(name), ...foundRanks]
  let rank = wishes.find((wish) => wish !== undefined && isFree(wish) && mayHave(wish))
  if (rank === undefined) for (rank = 1 as Rank; !isFree(rank) || !mayHave(rank);) rank = (rank + 1) as Rank
  // Nothing is reserved for a server of another cluster, because that would take the rank away from this cluster's own
  // server (J1).
  if (disks?.length && found.length === 0) return { rank, cluster: state.cluster }
  keepRank(state, name, rank)
  if (state.cluster === NO_CLUSTER && disks !== null) state.found.set(name, ranksWithData(found))
  state.reservations.set(name, { at: now, hasDisk: disks !== null })
  return { rank, cluster: state.cluster }
}

/** Records that a name has a rank, and that no other name has it. */
export function keepRank(state: RefState, name: string, rank: Rank): void {
  if (state.names.get(name) === rank) return
  for (const [other, otherRank] of state.names) if (otherRank === rank) state.names.delete(other)
  state.names.set(name, rank)
  if (state.names.size <= MAX_NAMES) return
  for (const [other, otherRank] of state.names) {
    if (other === name || state.reservations.has(other) || hasDisk(state, otherRank, false)) continue
    state.names.delete(other)
    return
  }
}

export function forgetReservations(state: RefState, now: number): void {
  for (const [name, { at }] of state.reservations) if (now - at >= RESERVATION_MS) state.reservations.delete(name)
}

/** The ranks that other servers have now. A server without a disk gives way to one with a disk. */
function occupiedRanks(state: RefState, now: number, { name, disks }: RankRequest): Set<Rank> {
  const occupied = new Set<Rank>()
  for (const server of state.servers.values()) if (server.name !== name) occupied.add(server.heard.report.rank)
  for (const [other, reservation] of state.reservations) {
    const rank = state.names.get(other)
    if (other === name || rank === undefined || now - reservation.at >= RESERVATION_MS) continue
    if (reservation.hasDisk || disks === null) occupied.add(rank)
  }
  return occupied
}

/**
 * Whether there is a disk with this rank.
 * @param orWill whether to count ranks whose disks the cluster is still waiting for
 */
const hasDisk = (state: RefState, rank: Rank, orWill: boolean): boolean =>
  state.installed.has(rank) || (orWill && state.view !== null && state.ranks.includes(rank))

/** The rank that a server's name asks for: 3 for `server-3`. */
function wantedRank(name: string): Rank | undefined {
  const match = /^server-([1-9]\d{0,3})$/.exec(name)
  return match === null ? undefined : (Number(match[1]) as Rank)
}
