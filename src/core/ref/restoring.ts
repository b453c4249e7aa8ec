/** The first view of a cluster that begins with a backup. src/backup/README.md has the invariants E6 to E8. */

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
  const [one, two] = [holder, other].map(({ name, heard }) => `${name} (position ${heard.report.position})`)
  const what = isRestored(other)
    ? `${one} and ${two} have different backups`
    : `${one} has a restored backup, but ${two} still has the data of a cluster`
  return `${what}; stop the servers whose data shall not count, move their folders away, and start them again. ${KEEP_IT}`
}

/** @param all the servers that are heard. Some have a backup, and none knows a cluster. */
export function restoredView(state: RefState, all: readonly Registered[], now: number, nonce: string): NextView | null {
  state.stalledSince ??= now
  const inside = all.filter(({ heard: { report } }) => state.ranks.includes(report.rank) && report.joining)
  const backup = inside.find(isRestored)?.heard.report.cluster
  if (backup === undefined || conflictAmong(all) !== null || inside.length !== state.ranks.length) return null
  // A server of the old cluster may have reported here before its folder was moved away.
  state.installed.clear()
  const number = pastOf(backup).views + 1
  const members = inside.map((server) => memberOf(server, number))
  const { view, ranks } = makeView(state, members, state.ranks, nonce, number)
  return { view: { ...view, cluster: foundOn(backup, nonce) }, ranks }
}

export const BACKUP_LOST =
  'no server has the backup with which this cluster began; start the server that has it, ' +
  `or move all data folders away, and restore it again. ${KEEP_IT}`

/** E7: whether the backup was lost before any member of this view had copied it. */
export function lacksBackup({ servers }: RefState, { cluster, members }: View): boolean {
  const { position } = pastOf(cluster)
  return members.every(({ instance }) => (servers.get(instance)?.heard.report.position ?? 0) < position)
}
