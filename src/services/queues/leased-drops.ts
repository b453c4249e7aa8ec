/**
 * Remembers which jobs were leased when `queue.drop` closed them, because the reply to a drop names the jobs that a
 * worker may still be running (invariant Q77 in README.md). That is known only while the drop's event is applied, and
 * the reply is made afterwards. So applying the event leaves a note under the event's position. The notes are local to
 * a server and are not stored, and no event depends on them.
 */
import { type Job, LEASED, type Queue, type Queues } from './types.ts'

const MAX_NOTES = 1000

/** `leased` maps the position of a drop to its leased jobs, if it had any. It is complete from position `from` on. */
type Notes = { from: number; leased: Map<number, number[]> }

const notesByState = new WeakMap<Queues, Notes>()

/** Whether the job or any of its descendants is leased. */
function isRunning({ byName }: Queues, rootQueue: Queue, { n: root }: Job): boolean {
  const reached: [Queue, number][] = [[rootQueue, root]]
  for (const [queue, n] of reached) {
    if (queue.jobs.get(n)?.state === LEASED) return true
    for (const step of queue.workflows.get(n)?.steps.values() ?? []) {
      const target = byName.get(step.queue)
      // A matching `dedupe` name can link a job even to its own ancestor. Following only younger steps avoids that
      // cycle.
      if (step.n > n && target?.steps.has(step.n)) reached.push([target, step.n])
    }
  }
  return false
}

/** Call this before the jobs are closed. */
export function noteDrop(allQueues: Queues, queue: Queue, jobs: readonly Job[], position: number): void {
  const notes = notesByState.get(allQueues) ?? { from: position, leased: new Map<number, number[]>() }
  notesByState.set(allQueues, notes)
  const leased = jobs.filter((job) => isRunning(allQueues, queue, job)).map(({ n }) => n)
  if (leased.length > 0) notes.leased.set(position, leased)
  if (notes.leased.size <= MAX_NOTES) return
  const oldest = notes.leased.keys().next().value!
  notes.leased.delete(oldest)
  notes.from = oldest + 1
}

/** @returns nothing if this server has not applied that drop itself, or has forgotten it */
export function leasedAtDrop(allQueues: Queues, position: number): { leased?: number[] } {
  const notes = notesByState.get(allQueues)
  return notes === undefined || position < notes.from ? {} : { leased: notes.leased.get(position) ?? [] }
}
