/**
 * What `ref` does for a cluster of followers. Their log orders the writes, so they need no views. `ref` only gives the
 * cluster an identity, remembers which log it uses, and records the ranks that have a disk. It also detects servers
 * that are configured for the other engine, or for another log.
 */
import { NO_CLUSTER, type Report } from '../../protocol/replica.ts'
import { mayFound } from './founding.ts'
import { newCluster } from './make-view.ts'
import { commonCluster, isChoiceClear } from './ranks.ts'
import { GRACE_MS, type RefState } from './state.ts'

/** An identity without a view means a log, because the built-in engine makes the identity with the first view. */
export const followsLog = ({ cluster, view }: RefState): boolean => cluster !== NO_CLUSTER && view === null

/** Why a server cannot belong to this cluster, or null. */
export function wrongEngine(state: RefState, report: Report): string | null {
  if (report.log !== undefined && state.view !== null)
    return 'this server has LOG_URL, but its cluster uses the built-in engine'
  return report.log === undefined && followsLog(state)
    ? 'this server has no LOG_URL, but its cluster follows a log'
    : null
}

/** Whether a server reads another log than its cluster. It learns that from the answer. */
export const hasOtherLog = (state: RefState, { log }: Report): boolean => Boolean(log && state.log && log !== state.log)

/**
 * Updates identity, log and ranks from the followers' heartbeats.
 * @param nonce random text, for the identity of a new cluster
 * @returns whether the cluster follows a log, or is about to
 */
export function keepFollowers(state: RefState, now: number, nonce: string): boolean {
  if (state.view !== null) return false
  const followers = [...state.servers.values()].filter(({ heard }) => heard.report.log !== undefined)
  if (!followsLog(state)) {
    // The engine is still open, and the majority of the reporting servers decides it.
    if (2 * followers.length <= state.servers.size) return false
    // If ref has lost its state, a server that knows the identity may still report.
    state.stalledSince ??= now
    const isNew = followers.length >= state.ranks.length || now - state.stalledSince >= GRACE_MS
    const reportedCluster = commonCluster(followers)
    // Wait if two clusters are tied, or if all disks are empty and it is too early to found a new cluster.
    if (reportedCluster === null || (reportedCluster === NO_CLUSTER && !(isNew && mayFound(state)))) return true
    // Just after the start, the first server to report may be of another cluster, so enough servers must agree.
    if (now < state.graceUntil && reportedCluster !== NO_CLUSTER && !isChoiceClear(state, reportedCluster)) return true
    state.cluster = reportedCluster || newCluster(state, nonce)
  }
  for (const { cluster, rank, isCaughtUp, log } of followers.map(({ heard }) => heard.report)) {
    if (cluster !== state.cluster) continue
    if (log) state.log ??= log
    if (!isCaughtUp) continue
    if (!state.ranks.includes(rank)) state.ranks = [...state.ranks, rank].sort((a, b) => a - b)
    // This rank has a disk, so it is not given to a new server.
    state.installed.set(rank, 0)
  }
  return true
}
