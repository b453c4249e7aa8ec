/** An operator confirms the time, so that lines also age by what no server has measured (protocol/calendar.ts). */
import { z } from 'zod'
import { confirmed } from '../../protocol/calendar.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { CUTS_LOG, hasLimits, type StorageState } from '../../protocol/storage.ts'
import { orderedService } from '../define.ts'

export const confirmTime = orderedService({
  name: '(time)',
  summary: 'Confirms that a time has really come.',
  since: LEVELS.safeDeletion,
  schema: z.object({ time: z.int().min(0) }),
  log: CUTS_LOG,
  prepare: ({ time }, _: StorageState) => ({ body: { op: 'time', now: time } }),
})

export function applyTime(n: number, now: number, { storage }: StorageState): null {
  if (hasLimits(storage.policies)) Object.assign(storage, confirmed(storage, n, now), { ruledAt: n, pending: null })
  return null
}
