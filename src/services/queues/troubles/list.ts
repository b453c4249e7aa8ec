/** What the commands and the console make of the troubles in a reply of `queues`. */
import type { QueueDetails, QueueView, Trouble } from '../view.ts'

/** A waiting worker gets a job within a second. */
export const UNTAKEN_MS = 5000
/** Anything shorter may be a burst, or a slow job. */
export const LASTING_MS = 60_000

export const NAMESAKE_REMEDY =
  'to share the queue, consume the messages of that AMQP queue, delete it, and declare it again while the cluster runs with ACCESS=keys or ACCESS=open'

export type JudgedQueue = QueueView & QueueDetails & { troubles: Trouble[] }

/** An older server reports no troubles, so this adds those that a single reading shows. */
export function withTroubles(view: QueueView & QueueDetails, isStale: boolean, now: number): JudgedQueue {
  const { untaken_ms: untakenMs = 0, oldest_lease: { ms = 0, job = 0 } = {}, timeout_ms: timeoutMs = 0 } = view
  const troubles: Trouble[] = []
  if (!isStale && untakenMs >= UNTAKEN_MS) troubles.push({ kind: 'no_worker', since: now - untakenMs })
  if (!isStale && ms >= Math.max(LASTING_MS, timeoutMs)) troubles.push({ kind: 'old_lease', since: now - ms, job })
  if (view.dead > 0) troubles.push({ kind: 'dead_jobs' })
  return Object.assign(view, { troubles: view.troubles ?? troubles })
}

/** How many jobs the troubles of a queue concern. */
function needOf({ troubles, waiting, delayed, leased, dead, held_by: holder }: JudgedQueue): number {
  if (troubles.length === 0) return 0
  const isOnlyDead = troubles[0]!.kind === 'dead_jobs' && holder === undefined
  return 1 + dead + (isOnlyDead ? 0 : waiting + leased + (troubles[0]!.kind === 'no_progress' ? delayed : 0))
}

export const byNeed = (a: JudgedQueue, b: JudgedQueue): number => needOf(b) - needOf(a)
