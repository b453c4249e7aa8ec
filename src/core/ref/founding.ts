/**
 * Decides when `ref` may found a new cluster from empty servers, and logs why it is waiting. A server that has not
 * started yet may have a restored backup, and a new cluster would lock it out.
 *
 * - Invariant V10: a cluster is founded only when every rank has reported, and no server has found the data of a
 *   cluster in its folder. A quorum is enough only where no backup can be out of sight (`isAllNew`).
 */

import { type LogEffect, logEffect } from '../../protocol/log-messages.ts'
import { NO_CLUSTER, type Rank, type Report } from '../../protocol/replica.ts'
import { commonCluster, type FoundDisk, ranksWithData } from './ranks.ts'
import { conflictAmong, isRestored } from './restoring.ts'
import { GRACE_MS, type RefState, reportsOf } from './state.ts'

/**
 * The ranks whose data a server without a cluster has found in its folder. It adds them to every heartbeat, because
 * `ref` may have restarted since it was first told (invariant J6 in src/core/ref/INVARIANTS.md).
 */
export const foundFor = (cluster: unknown, disks: readonly FoundDisk[]): { found?: Rank[] } =>
  cluster === NO_CLUSTER ? { found: ranksWithData(disks) } : {}

const missingRanks = (state: RefState): Rank[] =>
  state.ranks.filter((rank) => !reportsOf(state).some((report) => report.rank === rank))

/** A directory of a cluster that one server has found, and from which no server reports. */
function unusedDisk(state: RefState): { finder: string; rank: Rank } | undefined {
  const found = [...state.found].flatMap(([finder, ranks]) => ranks.map((rank) => ({ finder, rank })))
  // A server whose own directory is damaged reports as an empty one.
  const isOpened = (rank: Rank): boolean =>
    [...state.servers.values()].some(
      ({ name, heard }) => heard.report.rank === rank && state.found.get(name)?.includes(rank),
    )
  return found.find(({ rank }) => !isOpened(rank))
}

export const mayFound = (state: RefState): boolean =>
  unusedDisk(state) === undefined &&
  ![...state.servers.values()].some(isRestored) &&
  (state.isAllNew || missingRanks(state).length === 0)

/**
 * Whether a server may be told the newest view. An empty disk takes that view's identity for good. But until a member
 * has installed a view, a `ref` that loses its state may found the cluster again, under another identity. So an empty
 * server that is no member must wait (invariant J6 in src/core/ref/INVARIANTS.md).
 */
export const mayLearnView = ({ view, installed }: RefState, { cluster, instance }: Report): boolean =>
  cluster !== NO_CLUSTER || installed.size > 0 || view?.members.some((member) => member.instance === instance) === true

/** Says why there is no cluster yet, whenever the reason changes. */
export function logFounding(state: RefState, now: number, effects: { push(effect: LogEffect): void }): void {
  if (state.cluster !== NO_CLUSTER || state.stalledSince === null || now - state.stalledSince < GRACE_MS) return
  warnOnce(state, conflictAmong([...state.servers.values()]) ?? whyNotFounded(state), effects)
}

export function warnOnce(state: RefState, text: string | null, effects: { push(effect: LogEffect): void }): void {
  if (text !== null && text !== state.lastFoundingWarning) effects.push(logEffect('warn', text, {}))
  state.lastFoundingWarning = text
}

function whyNotFounded(state: RefState): string | null {
  const missing = missingRanks(state).map((rank) => `server-${rank}`)
  const why =
    commonCluster([...state.servers.values()]) === NO_CLUSTER
      ? 'a first start needs all servers, because one may have a backup'
      : "too few servers with the cluster's data have reported"
  if (missing.length > 0) return `waiting for ${missing.join(' and ')}: ${why}`
  const unused = unusedDisk(state)
  if (unused === undefined) return null
  const { finder, rank } = unused
  // If the finder restarted while the other server still ran empty, a new cluster would be founded.
  const advice = `stop both servers, put that folder in place of server-${rank}'s empty one, and only then start them`
  return `the host of ${finder} has the data of server-${rank}; ${advice}`
}
