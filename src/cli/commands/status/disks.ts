/** Chooses the row of the table of troubles for a server's disk. */
import { count } from '../../../platform/logger/phrases.ts'
import type { DiskStatus } from '../../../protocol/disk.ts'
import type { Diagnosis } from '../../../protocol/display/diagnosis.ts'
import { inRoughUnit } from '../../../protocol/display/durations.ts'
import { OF_CLUSTER } from '../../../protocol/display/troubles.ts'

const UNITS = { d: 'day', h: 'hour', min: 'minute' }

/** Null if it has room for more than a week. */
export function diagnoseDisk(rank: number, disk: Partial<DiskStatus>): Diagnosis | null {
  const servers = `server ${rank}`
  if (disk.diskFull)
    return { row: disk.diskExhausted === false ? OF_CLUSTER.disk_full : OF_CLUSTER.disk_exhausted, values: { servers } }
  if (disk.diskFullInMs === undefined) return null
  const { amount, unit } = inRoughUnit(disk.diskFullInMs, ['d', 'h', 'min'])
  return {
    row: OF_CLUSTER.disk_filling,
    values: { servers, time: count(Math.max(1, Math.round(amount)), UNITS[unit]) },
  }
}
