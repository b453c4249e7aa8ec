/**
 * Views that `ref` makes when it has none to continue from: the first view of a cluster, and the first one after `ref`
 * has lost its state or is behind, if the servers' views have no `ranks`. N must then be inferred from their quorums.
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
  const news = state.behind ? undefined : reportsOf(state).find((report) => knowsUnadoptableView(state, report))
  if (news === undefined) return
  state.behind = true
  state.stalledSince = null
  const text = 'servers know a view that this ref does not know; waiting for their reports'
  effects.push(logEffect('warn', text, { known: news.known!.number }))
}

/** Whether a server knows a view without `ranks` that is unknown here, and not older than the newest one. */
function knowsUnadoptableView({ view, cluster }: RefState, { known, record, pending, cluster: its }: Report): boolean {
  if (known === null || known.number < (view?.number ?? 0) || !mayBeSame(its, cluster)) return false
  if ((pending ?? record)?.ranks !== undefined) return false
  return known.number !== view?.number || known.nonce !== view.nonce
}

/** Every server gets a new origin, and the view's number is above every number that any of them knows. */
export function firstView(state: RefState, all: Registered[], now: number, nonce: string): NextView | null {
  const cluster = state.cluster || commonCluster(all)
  if (cluster === null) return null
  if (cluster === NO_CLUSTER && all.some(isRestored)) return restoredView(state, all, now, nonce)
  const asking = all.filter(({ heard: { report } }) => mayBeSame(report.cluster, cluster))
  const known = Math.max(
    pastOf(cluster).views,
    state.view?.number ?? 0,
    ...asking.map(({ heard }) => heard.report.known?.number ?? 0),
  )
  const everUsed = known > 0
  const servers = byRank(asking).filter((server) => !state.left.has(server.heard.report.instance))
  const counts = ({ heard: { report } }: Registered): boolean => !everUsed || !isFresh(state, report)
  const used = everUsed ? servers.filter(counts).map((server) => server.heard.report.rank) : []
  const stated = state.installedView?.ranks
  const ranks = [...new Set(stated ?? [...state.ranks, ...used])]
  // A server that is still repairing its files is in no view and does not ask to join yet, but its rank counts.
  const isAble = ({ joining, origin }: Report): boolean => joining || origin !== null
  const inside = servers.filter(({ heard: { report } }) => ranks.includes(report.rank) && isAble(report))
  const kept = inside.filter(counts).length
  // N may have been larger than `ref` knows. The servers know how large the quorum was.
  const quorums = stated === undefined ? servers.map((server) => server.heard.report.quorum) : []
  const quorum = Math.max(quorumOf(ranks.length), ...quorums)
  // N grows only after all members of a view have installed it, and not all of them can have lost their disks since. So
  // if no disk has a record of a view, or no server knows a view after the first, N is as configured.
  const hasGrown = known > FIRST_VIEW && asking.some((server) => server.heard.report.recorded > 0)
  const isKnown = stated !== undefined || (!hasGrown && quorum === quorumOf(ranks.length))
  const most = isKnown ? ranks.length : 2 * quorum - 1
  const isComplete = ranks.every((rank) => inside.some((server) => server.heard.report.rank === rank))
  if (inside.length > 0) state.stalledSince ??= now
  const waited = state.stalledSince !== null && now - state.stalledSince >= GRACE_MS
  if (kept < quorum ? !isComplete || inside.length < most : !isComplete && !waited) return null
  if (!everUsed && !mayFound(state)) return null
  const members = inside.map((server) => memberOf(server, known + 1))
  return makeView(
    state,
    members,
    ranks.sort((a, b) => a - b),
    nonce,
    known + 1,
  )
}
