/**
 * Keeps track of *foreign* servers: those that send heartbeats to `ref`, but whose data belongs to another cluster.
 * They never become members. But if there are many, it may be `ref` that was started with the wrong data folder, so the
 * functions here compare their number with the configured size of the cluster. Servers are counted by rank.
 */
import { type LogEffect, logEffect } from '../../protocol/log-messages.ts'
import { type Beat, type Cluster, NO_CLUSTER, type Rank } from '../../protocol/replica.ts'
import { isUnfounded } from '../../protocol/restored.ts'
import { DEAD_MS } from './detector.ts'
import { mayBeSame } from './ranks.ts'
import { quorumOf, type RefState, reportsOf } from './state.ts'

const MAX_FOREIGN_SERVERS = 100

type Effects = { push(effect: LogEffect): void }

export function noteForeignServer(state: RefState, now: number, { name, report }: Beat, effects: Effects): void {
  const { cluster, rank, instance } = report
  if (!state.foreignServers.has(instance)) {
    if (state.foreignServers.size >= MAX_FOREIGN_SERVERS) return
    const fields = { name, theirs: cluster, ours: state.cluster }
    effects.push(logEffect('warn', 'refused a server of another cluster', fields))
  }
  state.foreignServers.set(instance, { cluster, rank, at: now })
}

/** Forgets foreign servers that are no longer heard, and those that were registered before `ref` knew its cluster. */
export function forgetForeignServers({ foreignServers, servers, rivals, cluster }: RefState, now: number): void {
  for (const [instance, { at }] of foreignServers) if (now - at >= DEAD_MS) foreignServers.delete(instance)
  for (const known of [servers, rivals])
    for (const [instance, { heard }] of known) if (!mayBeSame(heard.report.cluster, cluster)) known.delete(instance)
}

/** Another cluster of which at least `minRanks` ranks report here. */
function clusterWith({ foreignServers }: RefState, minRanks: number): Cluster | undefined {
  const ranks = new Map<Cluster, Set<Rank>>()
  for (const { cluster, rank } of foreignServers.values())
    if (!isUnfounded(cluster)) ranks.set(cluster, (ranks.get(cluster) ?? new Set<Rank>()).add(rank))
  return [...ranks].find(([, { size }]) => size >= minRanks)?.[0]
}

/**
 * The foreign cluster that has a majority of the configured number of servers, provided that `ref`'s own cluster has
 * too few ranks for such a majority. So foreign servers never outvote a cluster that has its configured size (invariant
 * J2 in src/core/ref/INVARIANTS.md).
 */
export function outvotedBy(state: RefState): Cluster | undefined {
  const majority = quorumOf(state.configured)
  return state.ranks.length < majority ? clusterWith(state, majority) : undefined
}

/** Whether an empty server may as well be meant for another cluster. It must then join none (J3). */
export function isContested(state: RefState): boolean {
  const ownCount = reportsOf(state).filter(({ cluster }) => cluster !== NO_CLUSTER).length
  return ownCount < quorumOf(state.configured) && clusterWith(state, ownCount) !== undefined
}

/** Whether most of the configured servers report here with another cluster, and too few with that of `ref`. */
export function isDeserted(state: RefState): boolean {
  const majority = quorumOf(state.configured)
  return reportsOf(state).length < majority && clusterWith(state, majority) !== undefined
}
