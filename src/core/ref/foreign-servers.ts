/** Servers of other clusters that report to `ref`. They change nothing, but may show that `ref` is out of place. */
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

/** Forgets silent strangers, and those that were registered before `ref` knew its cluster. */
export function forgetForeignServers(
  { foreignServers: strangers, servers, rivals, cluster }: RefState,
  now: number,
): void {
  for (const [instance, { at }] of strangers) if (now - at >= DEAD_MS) strangers.delete(instance)
  for (const known of [servers, rivals])
    for (const [instance, { heard }] of known) if (!mayBeSame(heard.report.cluster, cluster)) known.delete(instance)
}

/** Another cluster of which at least so many ranks report here. */
function clusterWith({ foreignServers: strangers }: RefState, least: number): Cluster | undefined {
  const ranks = new Map<Cluster, Set<Rank>>()
  for (const { cluster, rank } of strangers.values())
    if (!isUnfounded(cluster)) ranks.set(cluster, (ranks.get(cluster) ?? new Set<Rank>()).add(rank))
  return [...ranks].find(([, { size }]) => size >= least)?.[0]
}

/**
 * J2: the cluster that has a majority of the configured servers, if all of `ref`'s own would be none. So no number of
 * strangers outvotes a cluster that has its configured size.
 */
export function outvotedBy(state: RefState): Cluster | undefined {
  const majority = quorumOf(state.configured)
  return state.ranks.length < majority ? clusterWith(state, majority) : undefined
}

/** J3: whether an empty server may as well be meant for another cluster. */
export function isContested(state: RefState): boolean {
  const own = reportsOf(state).filter(({ cluster }) => cluster !== NO_CLUSTER).length
  return own < quorumOf(state.configured) && clusterWith(state, own) !== undefined
}

/** J2: whether most of the configured servers report here with another cluster, and too few with that of `ref`. */
export function isDeserted(state: RefState): boolean {
  const majority = quorumOf(state.configured)
  return reportsOf(state).length < majority && clusterWith(state, majority) !== undefined
}
