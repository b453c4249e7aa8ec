/** Converts the state when the level rises to one whose rules need what earlier lines did not record. */
import { LEVELS } from '../../protocol/levels.ts'
import { declaresChannels, packsJobs } from '../../upgrade/stored-rules.ts'
import { noteDeclared } from '../declared.ts'
import { followLevel } from '../queues/name-keeping.ts'
import { repack } from '../queues/packing/policy.ts'
import { DEAD, type QueueState, type RouteState } from '../queues/types.ts'

/** Call this when `state.level` has just risen by one, at the time `now`. */
export function convertAtRise(state: QueueState & RouteState, now: number): void {
  const begins = (rule: (level: number) => boolean): boolean => rule(state.level) && !rule(state.level - 1)
  followLevel(state)
  if (begins(packsJobs)) beginPacking(state, now)
  if (begins(declaresChannels)) for (const { channel } of state.routes.values()) noteDeclared(state, channel)
  if (state.level === LEVELS.removals)
    for (const erasure of [...state.storage.open, ...state.storage.receipts])
      if (!erasure.byUser) erasure.takesLines = true
}

/** Earlier levels do not record when a job has died, so the dead jobs count as having died now. */
function beginPacking(state: QueueState, now: number): void {
  for (const queue of state.queues.byName.values()) {
    for (const job of queue.jobs.inMemory()) if (job.state === DEAD) job.due = Math.max(job.due, job.time, now)
    repack(state, queue, now)
  }
}
