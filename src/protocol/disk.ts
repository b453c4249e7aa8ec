/** What a lack of disk space stops. src/server/disk/README.md has the invariants F1 to F5. */
import type { Data } from './envelope.ts'
import { CUTS_LOG } from './storage.ts'

/** From good to bad. A `full` disk has only its reserve left, and an `exhausted` one only what a compaction needs. */
export const DISK_STATES = ['room', 'full', 'exhausted'] as const
export type DiskState = (typeof DISK_STATES)[number]

/** A write `adds` data, `drains` a backlog, or `frees` data for a compaction to remove. */
export type DiskUse = 'adds' | 'drains' | 'frees'

const FREES: ReadonlySet<string> = new Set([
  ...['queue.drop', 'queue.purge', 'queue.delete', 'schedule.delete', 'upload:end', '(rules)'],
])

const DRAINS: ReadonlySet<string> = new Set([
  ...['queue.take', 'queue.finish', 'queue.extend', 'queue.retry', 'step:add', 'upload:piece'],
  ...['(load jobs)', '(lose steps)', '(report deaths)', '(damage jobs)', 'listener.hold', 'routes.set'],
  // `queue:signal` itself refuses a signal that no job awaits.
  ...['wait:add', 'queue:signal', '(end leases)', 'workflow:run', 'workflow:again', 'workflow:skip'],
  ...['workflow:cancel', 'workflow:interrupt', 'workflow:rewind'],
  // Jobs that a plain queue keeps can only finish after this.
  'queue:convert',
  // Dead jobs expire by these readings.
  '(read clock)',
  // A worker does these when it starts.
  ...['login', '(store hash)', 'channel', 'queue.set', 'schedule.set', 'serve'],
  // These deletions free no lines.
  ...['playlist.delete', 'playlist.remove', 'service:forget', 'session:end'],
])

export function diskUseOf({ name, log }: { name: string; log: string }, request: Data): DiskUse {
  if (log === CUTS_LOG || FREES.has(name)) return 'frees'
  if (name === 'upload:begin') return request.queue != null || request.follow_up === true ? 'drains' : 'adds'
  return DRAINS.has(name) ? 'drains' : 'adds'
}

/** F1. */
export const diskAllows = (disk: DiskState, use: DiskUse): boolean =>
  disk === 'room' || use === 'frees' || (disk === 'full' && use === 'drains')

export type DiskStatus = {
  diskFull: boolean
  /** With `diskFull`: whether its reserve is used up too. */
  diskExhausted?: boolean
  /** When the disk will be full, if that is within a week. */
  diskFullInMs?: number
}

const HOUR_MS = 3_600_000

/** A disk that will be full within this time gets a warning. deploy/alerts.yml has the same time. */
export const DISK_WARNING_MS = 7 * 24 * HOUR_MS

/** Completes "the disk …". */
export function describeForecast(ms: number): string {
  const hours = Math.round(ms / HOUR_MS)
  if (hours < 2) return 'will be full within two hours'
  return `will be full in about ${hours < 48 ? `${hours} hours` : `${Math.round(hours / 24)} days`}`
}
