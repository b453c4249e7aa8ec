/**
 * The internal service by which an operator confirms the current time. Retention policies remove lines by their age,
 * but a wrong clock must never destroy data. So lines age only by time that a running server has measured
 * (protocol/calendar.ts), which leaves out any time in which the whole cluster was stopped. After this confirmation,
 * that time counts too.
 */
import { z } from 'zod'
import { confirmed } from '../../protocol/calendar.ts'
import { CUTS_LOG, hasLimits, type StorageState } from '../../protocol/storage.ts'
import { orderedService } from '../define.ts'

export const confirmTime = orderedService({
  name: '(time)',
  summary: 'Confirms that a time has really come.',
  schema: z.object({ time: z.int().min(0) }),
  log: CUTS_LOG,
  prepare: ({ time }, _: StorageState) => ({ body: { op: 'time', now: time } }),
})

/**
 * Updates the recorded ages, if any policy limits anything. As with a changed policy, `ruledAt` then calls for a new
 * compaction, and a pending compaction is cancelled, because it was proposed with the old ages.
 * @param n the position of the event
 */
export function applyTime(n: number, now: number, { storage }: StorageState): null {
  if (hasLimits(storage.policies)) Object.assign(storage, confirmed(storage, n, now), { ruledAt: n, pending: null })
  return null
}
