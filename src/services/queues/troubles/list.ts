/**
 * Prepares the troubles of queues for the command line and the console. Servers report troubles in the reply of
 * `queues` (watch.ts); this file sorts queues by how many jobs their troubles affect.
 */
import type { QueueDetails, QueueView, Trouble } from '../view.ts'

/** Ready jobs that stay untaken for this long have no worker, because a waiting worker gets a job within a second. */
export const UNTAKEN_MS = 5000
/** Most conditions are troubles only after this time. Anything shorter may be a burst, or a slow job. */
export const LASTING_MS = 60_000

export type JudgedQueue = QueueView & QueueDetails & { troubles: Trouble[] }

/** How many jobs the troubles of a queue concern. */
function countAffectedJobs({ troubles, waiting, delayed, leased, dead, held_by: deadBlocker }: JudgedQueue): number {
  if (troubles.length === 0) return 0
  const isOnlyDead = troubles[0]!.kind === 'dead_jobs' && deadBlocker === undefined
  const countsDelayed = troubles[0]!.kind === 'no_progress' || troubles[0]!.kind === 'unconverted'
  return 1 + dead + (isOnlyDead ? 0 : waiting + leased + (countsDelayed ? delayed : 0))
}

/** Sorts the queues whose troubles affect the most jobs first. */
export const byNeed = (a: JudgedQueue, b: JudgedQueue): number => countAffectedJobs(b) - countAffectedJobs(a)
