/**
 * How `ref` founds a cluster on a restored backup. A restored disk has an *unfounded* identity, which names the backup
 * and how far it goes. When all servers have asked to join, and none has another backup or a cluster's data, `ref`
 * makes the first view. Its number continues after the backup's, and its cluster gets a new identity. The empty servers
 * then copy the data. src/maintenance/backup/README.md has the invariants.
 */

import { KEEP_IT } from '../../protocol/advice.ts'
import { NO_CLUSTER, type View } from '../../protocol/replica.ts'
import { foundOn, isFoundedOn, isUnfounded, pastOf } from '../../protocol/restored.ts'
import { byRank, makeView, memberOf, type NextView } from './make-view.ts'
import type { RefState, Registered } from './state.ts'

export const isRestored = ({ heard }: Registered): boolean => isUnfounded(heard.report.cluster)

/** Why these servers cannot begin with the backup that one of them has; null if they can, or none has one. */
export function conflictAmong(servers: readonly Registered[]): string | null {
  const holder = byRank(servers).find(isRestored)
  if (holder === undefined) return null
  const backup = holder.heard.report.cluster
  const other = byRank(servers).find(({ heard: { report } }) =>
    report.cluster === NO_CLUSTER
      ? report.position > 0
      : report.cluster !== backup && !isFoundedOn(report.cluster, backup),
  )
  if (other === undefined) return null
  const describe = ({ name, heard }: Registered): string => `${name} (position ${heard.report.position})`
  const conflict = isRestored(other)
    ? `${describe(holder)} and ${describe(other)} have different backups`
    : `${describe(holder)} has a restored backup, but ${describe(other)} still has the data of a cluster`
  return `${conflict}; stop the servers whose data shall not count, move their folders away, and start them again. ${KEEP_IT}`
}

/**
 * The first view, or null while servers are missing or in conflict.
 * @param servers those that are heard. Some have a backup, and none knows a cluster.
 */
export function restoredView(
  state: RefState,
  servers: readonly Registered[],
  now: number,
  nonce: string,
): NextView | null {
  state.stalledSince ??= now
  const joining = servers.filter(({ heard: { report } }) => state.ranks.includes(report.rank) && report.joining)
  const backup = joining.find(isRestored)?.heard.report.cluster
  if (backup === undefined || conflictAmong(servers) !== null || joining.length !== state.ranks.length) return null
  // A server of the old cluster may have reported here before its folder was moved away.
  state.installed.clear()
  const number = pastOf(backup).views + 1
  const members = joining.map((server) => memberOf(server, number))
  const { view, ranks } = makeView(state, members, state.ranks, nonce, number)
  return { view: { ...view, cluster: foundOn(backup, nonce) }, ranks }
}

export const BACKUP_LOST =
  'no server has the backup with which this cluster began; start the server that has it, ' +
  `or move all data folders away, and restore it again. ${KEEP_IT}`

/** Whether the backup was lost before any member of this view had copied it. Such a view is never issued (E7). */
export function lacksBackup({ servers }: RefState, { cluster, members }: View): boolean {
  const { position } = pastOf(cluster)
  return members.every(({ instance }) => (servers.get(instance)?.heard.report.position ?? 0) < position)
}
