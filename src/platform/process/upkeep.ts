/** What a node's first lines, `status` and `doctor` say about retention and backups. */
import { inRoughUnit } from '../../protocol/display/durations.ts'
import { BUILT_IN_POLICY, type RetentionPolicy } from '../../protocol/storage.ts'
import type { StorageReport } from '../../protocol/storage-tools.ts'
import { count } from '../logger/phrases.ts'

const UNITS = { d: 'day', h: 'hour', min: 'minute', s: 'second' }

/** The policy of a new queue that asks for none. The default overrides the fallback. */
export const policyOfNewQueues = ({ defaultRule, fallbackRule, historyBound }: StorageReport): RetentionPolicy | null =>
  defaultRule ?? fallbackRule ?? (historyBound === undefined ? null : BUILT_IN_POLICY)

export const KEPT_FOR_EVER = 'finished jobs are kept for ever, unless their queue has a retention policy'
export const KEPT_FOR_A_WEEK = 'new queues keep finished jobs for up to 7 days'

/** A file in a container would end with it, so there the backup goes to the standard output, which must be no terminal. */
function howToBackUp(command: string): string {
  const compasso = command.replace(' exec -it ', ' exec ').replace(' compose exec ', ' compose exec -T ')
  // The backup has the cluster's key, and a shell would make its file readable by all.
  return compasso === command ? `${compasso} backup --tar FILE` : `(umask 077; ${compasso} backup --tar - >FILE)`
}

export function describeLastBackup({ backupAt }: StorageReport, compasso: string, now: number): string {
  if (backupAt === undefined) return `no backup has been made; ${howToBackUp(compasso)} makes one`
  const { amount, unit } = inRoughUnit(Math.max(0, now - backupAt), ['d', 'h', 'min', 's'])
  return `the last backup was made ${count(Math.floor(amount), UNITS[unit])} ago`
}
