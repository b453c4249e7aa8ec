/**
 * Views: `ref` alone decides which servers are members. R3: a view needs a quorum of members that kept their disks. A
 * view may change N by one at most, and then needs a quorum of both the old and the new N.
 *
 * Pure: `nextView` looks at the reports and returns the view to issue, if any. `ref.ts` keeps the state.
 */
import {
  type Cluster,
  type Member,
  makeOrigin,
  NO_CLUSTER,
  type Rank,
  type Report,
  readOrigin,
  type View,
} from '../../protocol/replica.ts'
import { isAlive, suspects } from './detector.ts'
import { mayBeSame } from './ranks.ts'
import { isFresh, isInstalledByAll, type RefState, type Registered } from './state.ts'

/** How long to wait for the other servers before going on with a quorum, ms. */
export const GRACE_MS = 3000
/** A rank that fails repeatedly is admitted with a delay, ms. It doubles with each failure, up to LONGEST_DELAY_MS. */
const FIRST_DELAY_MS = 500
const LONGEST_DELAY_MS = 10_000
/** The number of the first view. Before it there was nothing to lose. */
const FIRST_VIEW = 1

export const quorumOf = (total: number): number => Math.floor(total / 2) + 1

export type NextView = { view: View; ranks: Rank[] }

/**
 * The view to issue now, or null.
 * @param nonce random text for this view
 */
export function nextView(state: RefState, now: number, nonce: string): NextView | null {
  const asking = [...state.servers.values()].filter((server) => server.heard.at + 3000 > now)
  if (state.view === null || state.behind) return firstView(state, asking, now, nonce)
  const grace = state.startedAt + GRACE_MS
  const heard = new Map([...state.servers].map(([instance, server]) => [instance, server.heard]))
  const alive = state.view.members.filter(
    (member) => !state.left.has(member.instance) && isHere(state, member, now, grace),
  )
  const keep = withoutSuspects(state, alive, suspects(alive, heard, state.view, now), asking)
  const quorum = quorumOf(state.ranks.length)
  const heardOf = keep.filter((member) => state.servers.has(member.instance))
  if (countsFor(state, heardOf) >= quorum) state.stalledSince = null
  else state.stalledSince ??= now
  // `ref` has just started and has not heard all members yet. They are not dead, and this is no reason for a new view.
  if (heardOf.length < keep.length) return null
  if (countsFor(state, keep) < quorum) return restart(state, keep, asking, now, nonce)
  const joined = admit(state, keep, asking, now)
  const same =
    joined.members.length === state.view.members.length && joined.members.every((m) => state.view!.members.includes(m))
  return same ? null : makeView(state, joined.members, joined.ranks, nonce)
}

/** Whether a member is alive and was not replaced by a newer process with its rank. A data directory has one owner. */
function isHere(state: RefState, member: Member, now: number, grace: number): boolean {
  for (const server of state.servers.values()) {
    if (server.heard.report.rank === member.rank && server.heard.report.instance !== member.instance) return false
  }
  return isAlive(state.servers.get(member.instance)?.heard, now, grace)
}

/**
 * Leaves out the worst suspect if a quorum remains without it. While the newest view is not installed by all, servers
 * that ask to join count towards that quorum, because they can take the suspect's place.
 */
function withoutSuspects(
  state: RefState,
  alive: Member[],
  suspected: readonly Member[],
  asking: readonly Registered[],
): Member[] {
  const worst = suspected[0]
  if (worst === undefined) return alive
  const rest = alive.filter((member) => member !== worst)
  const quorum = quorumOf(state.ranks.length)
  if (countsFor(state, rest) >= quorum) return rest
  const replaced = [...rest, ...newcomers(state, rest, asking)]
  return !isInstalledByAll(state) && countsFor(state, replaced) >= quorum ? rest : alive
}

/**
 * How many members count for a quorum: those that kept their disks. Members of the very first view count as long as
 * they run. They may not have installed any view yet, but they have lost nothing either.
 */
function countsFor(state: RefState, members: readonly Member[]): number {
  return members.filter(({ instance, origin }) => {
    const server = state.servers.get(instance)
    if (server === undefined || !isFresh(state, server.heard.report)) return true
    return readOrigin(origin)!.incarnation === FIRST_VIEW
  }).length
}

/** Adds the servers that may join to the members that stay. */
function admit(
  state: RefState,
  keep: Member[],
  asking: Registered[],
  now: number,
): { members: Member[]; ranks: Rank[] } {
  const members = [...keep]
  let ranks = state.ranks
  if (!isInstalledByAll(state)) return { members, ranks }
  for (const server of byRank(asking)) {
    const { report } = server.heard
    if (members.some((member) => member.rank === report.rank) || !report.joining || !report.level) continue
    if (!keep.every((member) => state.servers.get(member.instance)?.heard.report.hears.includes(report.instance)))
      continue
    if (now - server.askedAt < delayOf(state, report.rank)) continue
    const grown = ranks.includes(report.rank) ? ranks : [...ranks, report.rank].sort((a, b) => a - b)
    if (grown.length > state.ranks.length + 1) continue
    if (countsFor(state, members) < quorumOf(grown.length)) continue
    ranks = grown
    members.push(memberOf(server, state.view!.number + 1))
  }
  return { members, ranks }
}

/** How long a rank must wait to be admitted after recent failures, ms. */
function delayOf(state: RefState, rank: Rank): number {
  const failures = state.failures.get(rank)?.count ?? 0
  return failures < 2 ? 0 : Math.min(FIRST_DELAY_MS * 2 ** (failures - 2), LONGEST_DELAY_MS)
}

/**
 * Called when the live members of the last view are too few for a quorum. The next view then has these members and all
 * servers that ask to join. It is issued once it has a quorum of members that kept their disks and 3 s have passed, or
 * once every rank is present. This is also how the cluster starts again after all servers were down.
 */
function restart(state: RefState, keep: Member[], asking: Registered[], now: number, nonce: string): NextView | null {
  const asked = newcomers(state, keep, asking)
  if (asked.length === 0) return null
  const members = [...keep, ...asked]
  const all = state.ranks.every((rank) => members.some((member) => member.rank === rank))
  // If every rank is present, so is a holder of every acknowledged write, unless too many disks were lost.
  if (!all && countsFor(state, members) < quorumOf(state.ranks.length)) return null
  return all || now - (state.stalledSince ?? now) >= GRACE_MS ? makeView(state, members, state.ranks, nonce) : null
}

/** The servers that ask to join, if their rank counts in N and is not taken by a member that stays. */
function newcomers(state: RefState, keep: readonly Member[], asking: readonly Registered[]): Member[] {
  const asked = asking.filter(({ heard: { report } }) => {
    const isNew = report.joining && !keep.some((member) => member.rank === report.rank)
    return isNew && state.ranks.includes(report.rank) && !state.left.has(report.instance)
  })
  return byRank(asked).map((server) => memberOf(server, state.view!.number + 1))
}

/**
 * The first view ever, or the first after `ref` lost its state or found that it is behind. Every server gets a new
 * origin, and the view's number is above every number that any of them knows.
 */
function firstView(state: RefState, all: Registered[], now: number, nonce: string): NextView | null {
  const cluster = state.cluster || commonCluster(all)
  if (cluster === null) return null
  const asking = all.filter(({ heard: { report } }) => mayBeSame(report.cluster, cluster))
  const known = Math.max(0, state.view?.number ?? 0, ...asking.map(({ heard }) => heard.report.known?.number ?? 0))
  const everUsed = known > 0
  const servers = byRank(asking).filter((server) => !state.left.has(server.heard.report.instance))
  const counts = ({ heard: { report } }: Registered): boolean => !everUsed || !isFresh(state, report)
  const used = everUsed ? servers.filter(counts).map((server) => server.heard.report.rank) : []
  const ranks = [...new Set([...state.ranks, ...used])]
  // A server that is still repairing its files is in no view and does not ask to join yet, but its rank counts.
  const isAble = ({ joining, origin }: Report): boolean => joining || origin !== null
  const inside = servers.filter(({ heard: { report } }) => ranks.includes(report.rank) && isAble(report))
  const kept = inside.filter(counts).length
  // N may have been larger than `ref` knows. The servers know how large the quorum was.
  const quorum = Math.max(quorumOf(ranks.length), ...servers.map((server) => server.heard.report.quorum))
  // N grows only after all members of a view have installed it, and not all of them can have lost their disks since. So
  // if no disk has a record of a view, or no server knows a view after the first, N is as configured.
  const hasGrown = known > FIRST_VIEW && asking.some((server) => server.heard.report.recorded > 0)
  const isKnown = !hasGrown && quorum === quorumOf(ranks.length)
  const most = isKnown ? ranks.length : 2 * quorum - 1
  const isComplete = ranks.every((rank) => inside.some((server) => server.heard.report.rank === rank))
  if (inside.length > 0) state.stalledSince ??= now
  const waited = state.stalledSince !== null && now - state.stalledSince >= GRACE_MS
  if (kept < quorum ? !isComplete || inside.length < most : !isComplete && !waited) return null
  const members = inside.map((server) => memberOf(server, known + 1))
  return makeView(
    state,
    members,
    ranks.sort((a, b) => a - b),
    nonce,
    known + 1,
  )
}

/**
 * The cluster to which most of these servers' disks belong, or NO_CLUSTER if they belong to none. Null if two clusters
 * have equally many disks.
 */
export function commonCluster(servers: readonly Registered[]): Cluster | null {
  const counts = new Map<Cluster, number>()
  for (const { heard } of servers) {
    const { cluster } = heard.report
    if (cluster !== NO_CLUSTER) counts.set(cluster, (counts.get(cluster) ?? 0) + 1)
  }
  const [first, second] = [...counts].sort(([, a], [, b]) => b - a)
  if (first === undefined) return NO_CLUSTER
  return first[1] === second?.[1] ? null : first[0]
}

/** @param nonce random text; it also becomes the cluster's identity if there is none yet */
function makeView(state: RefState, members: Member[], ranks: Rank[], nonce: string, number?: number): NextView {
  const sorted = [...members].sort((a, b) => a.rank - b.rank)
  const quorum = quorumOf(ranks.length)
  const reported = members.map(({ instance }) => state.servers.get(instance)?.heard.report.cluster)
  const cluster = state.cluster || reported.find((one) => one) || nonce
  return { view: { number: number ?? state.view!.number + 1, nonce, cluster, quorum, members: sorted }, ranks }
}

const memberOf = (server: Registered, number: number): Member => ({
  rank: server.heard.report.rank,
  origin: makeOrigin(server.heard.report.rank, number),
  instance: server.heard.report.instance,
  endpoint: server.endpoint,
})

const byRank = (servers: readonly Registered[]): Registered[] =>
  [...servers].sort((a, b) => a.heard.report.rank - b.heard.report.rank)
