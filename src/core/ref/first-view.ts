/**
 * Makes a view when `ref` has none to continue from. That is so for the first view of a cluster. It also happens if
 * `ref` has lost its state or is behind, and the servers' stored views lack `ranks`. Then the cluster's size N must be
 * inferred from the quorums that the servers remember.
 *
 * Such a view needs a quorum of servers that kept their disks, or else every server that can exist. A disk is *kept*
 * unless it is empty or an old copy (`isFresh`). In a server's report, `known` is the newest view that it has heard of,
 * and `recorded` the number of the last view that it installed.
 */

import { type LogEffect, logEffect } from '../../protocol/log-messages.ts'
import { NO_CLUSTER, type Report } from '../../protocol/replica.ts'
import { pastOf } from '../../protocol/restored.ts'
import { mayFound } from './founding.ts'
import { byRank, FIRST_VIEW, makeView, memberOf, type NextView } from './make-view.ts'
import { commonCluster, mayBeSame } from './ranks.ts'
import { isRestored, restoredView } from './restoring.ts'
import { GRACE_MS, isFresh, quorumOf, type RefState, type Registered, reportsOf } from './state.ts'

/** Notes that the issuer is behind, if a server knows a view that could not be adopted. */
export function noteUnadoptableView(state: RefState, effects: { push(effect: LogEffect): void }): void {
  const knowing = state.behind ? undefined : reportsOf(state).find((report) => knowsUnadoptableView(state, report))
  if (knowing === undefined) return
  state.behind = true
  state.stalledSince = null
  const text = 'servers know a view that this ref does not know; waiting for their reports'
  effects.push(logEffect('warn', text, { known: knowing.known!.number }))
}

/** Whether a server knows a view without `ranks` that is unknown here, and not older than the newest one. */
function knowsUnadoptableView(
  { view, cluster }: RefState,
  { known, record, pending, cluster: reportedCluster }: Report,
): boolean {
  if (known === null || known.number < (view?.number ?? 0) || !mayBeSame(reportedCluster, cluster)) return false
  if ((pending ?? record)?.ranks !== undefined) return false
  return known.number !== view?.number || known.nonce !== view.nonce
}

/**
 * The first view, or null if `ref` must wait for more servers. Every server joins as a new member, and the view's
 * number is above every number that any of them knows.
 */
export function firstView(state: RefState, heardServers: Registered[], now: number, nonce: string): NextView | null {
  const cluster = state.cluster || commonCluster(heardServers)
  // Two clusters have equally many servers here, so neither can be chosen yet.
  if (cluster === null) return null
  // If there is no cluster yet and a server has a restored backup, the cluster is founded on that backup.
  if (cluster === NO_CLUSTER && heardServers.some(isRestored)) return restoredView(state, heardServers, now, nonce)
  const asking = heardServers.filter(({ heard: { report } }) => mayBeSame(report.cluster, cluster))
  const highestNumber = Math.max(
    pastOf(cluster).views,
    state.view?.number ?? 0,
    ...asking.map(({ heard }) => heard.report.known?.number ?? 0),
  )
  const everUsed = highestNumber > 0
  const servers = byRank(asking).filter((server) => !state.left.has(server.heard.report.instance))
  const hasKeptDisk = ({ heard: { report } }: Registered): boolean => !everUsed || !isFresh(state, report)
  const usedRanks = everUsed ? servers.filter(hasKeptDisk).map((server) => server.heard.report.rank) : []
  const storedRanks = state.installedView?.ranks
  const ranks = [...new Set(storedRanks ?? [...state.ranks, ...usedRanks])]
  // A server that is still repairing its files is in no view and does not ask to join yet, but its rank counts.
  const isAble = ({ joining, origin }: Report): boolean => joining || origin !== null
  const able = servers.filter(({ heard: { report } }) => ranks.includes(report.rank) && isAble(report))
  const keptDisks = able.filter(hasKeptDisk).length
  // N may have been larger than `ref` knows. The servers know how large the quorum was.
  const quorums = storedRanks === undefined ? servers.map((server) => server.heard.report.quorum) : []
  const quorum = Math.max(quorumOf(ranks.length), ...quorums)
  // N grows only after all members of a view have installed it, and not all of them can have lost their disks since. So
  // if no disk has a record of a view, or no server knows a view after the first, N is as configured.
  const hasGrown = highestNumber > FIRST_VIEW && asking.some((server) => server.heard.report.recorded > 0)
  const isSizeKnown = storedRanks !== undefined || (!hasGrown && quorum === quorumOf(ranks.length))
  // If N is unknown, it may be as large as the quorum allows: a quorum of 3 may mean 5 servers.
  const maxServers = isSizeKnown ? ranks.length : 2 * quorum - 1
  const isComplete = ranks.every((rank) => able.some((server) => server.heard.report.rank === rank))
  if (able.length > 0) state.stalledSince ??= now
  const hasWaited = state.stalledSince !== null && now - state.stalledSince >= GRACE_MS
  const hasEveryServer = isComplete && able.length >= maxServers
  // Without a quorum of kept disks, any absent server may have writes that no other has, so all must be present. With
  // such a quorum, absent servers are awaited only for GRACE_MS.
  const mayGoOn = keptDisks < quorum ? hasEveryServer : isComplete || hasWaited
  if (!mayGoOn) return null
  // A brand-new cluster must also wait while some server may still bring a backup or the data of an earlier cluster.
  if (!everUsed && !mayFound(state)) return null
  const members = able.map((server) => memberOf(server, highestNumber + 1))
  return makeView(
    state,
    members,
    ranks.sort((a, b) => a - b),
    nonce,
    highestNumber + 1,
  )
}
