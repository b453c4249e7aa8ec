/**
 * Q77: the answer to a drop names the jobs that a worker may still be running. Only the event's `apply` knows them, so
 * it leaves a note for the answer. No event depends on these notes, and no snapshot has them.
 */
import { type Job, LEASED, type Queue, type Queues } from './types.ts'

const MOST_NOTES = 1000

/** `leased` has the drops with such jobs, by position. It lacks none from the position `from` on. */
type Notes = { from: number; leased: Map<number, number[]> }

const notesByState = new WeakMap<Queues, Notes>()

/** Whether the job is leased, or one of its steps at any depth. */
function isRunning({ byName }: Queues, own: Queue, { n: root }: Job): boolean {
  const reached: [Queue, number][] = [[own, root]]
  for (const [queue, n] of reached) {
    if (queue.jobs.get(n)?.state === LEASED) return true
    for (const step of queue.workflows.get(n)?.steps.values() ?? []) {
      const target = byName.get(step.queue)
      // A job adopts even its own ancestor if the `dedupe` matches. A true step is younger than its parent.
      if (step.n > n && target?.steps.has(step.n)) reached.push([target, step.n])
    }
  }
  return false
}

/** Call this before the jobs are closed. */
export function noteDrop(all: Queues, queue: Queue, jobs: readonly Job[], position: number): void {
  const notes = notesByState.get(all) ?? { from: position, leased: new Map<number, number[]>() }
  notesByState.set(all, notes)
  const leased = jobs.filter((job) => isRunning(all, queue, job)).map(({ n }) => n)
  if (leased.length > 0) notes.leased.set(position, leased)
  if (notes.leased.size <= MOST_NOTES) return
  const oldest = notes.leased.keys().next().value!
  notes.leased.delete(oldest)
  notes.from = oldest + 1
}

/** @returns nothing if this server has not applied that drop itself, or has forgotten it */
export function leasedAtDrop(all: Queues, position: number): { leased?: number[] } {
  const notes = notesByState.get(all)
  return notes === undefined || position < notes.from ? {} : { leased: notes.leased.get(position) ?? [] }
}
