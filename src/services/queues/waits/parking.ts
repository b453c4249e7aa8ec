/** Parks jobs, and wakes them. Time needs no waking, because a parked job is due at its first deadline. */
import type { Data } from '../../../protocol/envelope.ts'
import { noteChange } from '../activity.ts'
import { NEVER } from '../job.ts'
import { letWait, makeDue } from '../jobs.ts'
import { repack } from '../packing/policy.ts'
import type { MemoryState } from '../room.ts'
import { EXPIRED, type Job, type Queue, type Queues, type Step, type Workflow } from '../types.ts'
import { countEnds, setState } from '../workflows/links.ts'
import { endDueWaits, openWaitsOf, voidFatalTimeout } from './ending.ts'
import { recountWaits } from './shares.ts'
import { shelve } from './shelving.ts'
import { Waits } from './tables.ts'

/** Call this at the end of a `finish`, which has released its parked jobs. */
export function applyParking(all: Queues, queue: Queue, body: Data, now: number): void {
  if (body.parked === undefined && queue.waits === undefined) return
  const { failed = [], released = [] } = body as { failed?: Data[]; released?: number[] }
  const cursors = new Map(Array.isArray(body.parked) ? body.parked.map((one) => [one?.n, one?.after]) : [])
  const timeouts = new Map(failed.map(({ n, timed_out: end }) => [n as number, end]))
  for (const n of [...timeouts.keys(), ...released]) {
    const job = queue.jobs.get(n)
    if (job === undefined) continue
    if (timeouts.has(n)) voidFatalTimeout(queue, job, timeouts.get(n))
    else if (cursors.has(n)) park(queue, job, cursors.get(n), now)
    shelve(all, queue, job)
  }
}

/** Q64: a job is parked only if its worker has seen all its ends, and a further one can come. */
function park(queue: Queue, job: Job, seenEnds: unknown, now: number): void {
  const { n } = job
  queue.waits ??= new Waits()
  queue.waits.setEnds(n, countEnds(queue, n))
  // It has come this far without a crash, so it need not run alone after each wait.
  if (job.failedAt === EXPIRED) job.failedAt = 0
  endDueWaits(queue, n, now)
  const waits = openWaitsOf(queue, n)
  const canBeWoken = waits.length > 0 || (queue.workflows.get(n)?.open.size ?? 0) > 0
  if (!canBeWoken || seenEnds !== countEnds(queue, n)) return letWait(queue, job, now, now)
  const until = waits.reduce((first, wait) => Math.min(first, wait.until), NEVER)
  queue.waits.park(n, { since: now, until })
  letWait(queue, job, until, now)
}

/** Does nothing unless the job is parked. It is due `now`, so that no reader takes its time asleep for a backlog. */
export function wake(all: Queues, queue: Queue, n: number, now: number): void {
  const job = queue.waits?.unpark(n) ? queue.jobs.get(n) : undefined
  if (job !== undefined && job.due > now) makeDue(all, queue, job, now, now)
}

/** Wakes the parents of the steps that have just ended. Call this at the end of each event that can end a step. */
export function wakeParents(state: MemoryState, now: number): void {
  const all = state.queues
  if (all.workflows.ended.length === 0) return
  const changed = new Set<Queue>()
  for (const [{ queue: name, parent }, steps] of takeEndedSteps(all)) {
    const own = all.byName.get(name)!
    // No worker has seen these ends yet, so they can still move behind the deadlines that have passed (Q66).
    if (endDueWaits(own, parent, now)) for (const step of steps) setState(step, step.state)
    wake(all, own, parent, now)
    shelve(all, own, own.jobs.get(parent)!)
    // The server that has made the event wakes the takes of the parent's queue.
    const { lastEventAt, lastEventBy } = all.byName.get(steps[0]!.queue) ?? own
    if (lastEventAt > own.lastEventAt) Object.assign(own, { lastEventAt, lastEventBy })
    changed.add(own)
  }
  for (const own of changed) {
    noteChange(all, own)
    repack(state, own, now)
    recountWaits(all, own)
  }
}

/** Gives only those whose parents are open and have waited. */
function takeEndedSteps({ workflows, byName }: Queues): Map<Workflow, Step[]> {
  const byParent = new Map<Workflow, Step[]>()
  for (const step of workflows.ended.splice(0)) {
    const { workflow } = step
    const own = byName.get(workflow.queue)
    if (step.end === 0 || !own?.waits?.hasWaited(workflow.parent)) continue
    if (own.workflows.get(workflow.parent) !== workflow) continue
    if (!byParent.has(workflow)) byParent.set(workflow, [])
    byParent.get(workflow)!.push(step)
  }
  return byParent
}

/** Q69: forgets the signals of the messages up to a position that have not become jobs, such as erased ones. */
export function forgetSkippedSignals({ waits, jobs }: Queue, upTo: number): void {
  while (waits?.unloaded.first !== undefined && waits.unloaded.first[0]! <= upTo) {
    const n = waits.unloaded.first[0]!
    waits.unloaded.delete([n])
    if (!jobs.has(n)) waits.forget(n)
  }
}
