/**
 * Divides a server's memory between open jobs and the names of finished ones, and says which new jobs it refuses
 * (invariant Q58 in README.md). Each kind of job has a limit of its own in admission.ts, but a small container cannot
 * hold all of them at once. Only requests are checked, so servers may differ, and a server opens whatever is stored.
 * The part of the jobs does not depend on how many names there are, so finished work never refuses a job.
 */
import { quote } from '../../protocol/errors.ts'
import { type JobLimits, SHARE_OF_FREE, usualJobs, WITH_SHORT_QUEUES } from './memory-limits.ts'
import { type NameLimits, usualNames } from './name-keeping.ts'
import type { Queue, Queues } from './types.ts'

/** A compaction holds two more copies of each table. */
const COPIES = 3
/** What each takes during a compaction. An object is an unpacked job or a link, and a row that of a wait or a name. */
const BYTES = { object: 340, row: 30 * COPIES, closedName: 15 * COPIES, recentName: 68 }
/** The most that the ring of recent names and the tables of closed jobs' names get. The rest is for open jobs. */
const PARTS = { recent: 3 / 8, closed: 1 / 8 }
/** All queues have equal shares of this part, however much the others take. */
const RESERVE = 1 / 16

const RAISE = "raise the servers' limit of memory (see CHANGELOG.md#little-memory)"

/** How many names of finished jobs this server can hold. The ring shrinks like the other limits of a small container. */
export function fitNames(allQueues: Queues): NameLimits {
  const { memoryBytes, memoryShare } = allQueues
  const usual = usualNames(allQueues)
  return {
    recent: Math.ceil(Math.min(memoryShare * usual.recent, (PARTS.recent * memoryBytes) / BYTES.recentName)),
    closed: Math.ceil(Math.min(usual.closed, (PARTS.closed * memoryBytes) / BYTES.closedName)),
  }
}

export function maxNameBytes(allQueues: Queues): number {
  const { recent, closed } = fitNames(allQueues)
  return BYTES.recentName * recent + BYTES.closedName * closed
}

export const maxJobBytes = (allQueues: Queues): number =>
  Math.floor((1 - RESERVE) * (allQueues.memoryBytes - maxNameBytes(allQueues)))

/** How many packed jobs this server can hold. It is fewer with little memory, unless JOBS_IN_MEMORY is raised. */
export function fitPacked(allQueues: Queues): number {
  const { packed } = usualJobs(allQueues)
  return Math.ceil(Math.min(packed, Math.max(packed * allQueues.memoryShare, 1.5 * allQueues.accepted)))
}

/** How many jobs this server can load. Backlogs, publications and follow-ups are not refused, so they need a limit. */
export function fitJobs(allQueues: Queues): JobLimits {
  const fitting = maxJobBytes(allQueues) / BYTES.object / WITH_SHORT_QUEUES
  const entries = Math.min(allQueues.memoryShare * usualJobs(allQueues).entries, fitting)
  return { entries: Math.ceil(entries), packed: fitPacked(allQueues) }
}

const bytesOf = ({ bytesPerPackedJob }: Queues, objects: number, packed: number, rows: number): number =>
  Math.ceil(BYTES.object * objects + COPIES * bytesPerPackedJob * packed + BYTES.row * rows)

export function countJobBytes(allQueues: Queues): number {
  const { entries, workflows, packed, waiting, naming } = allQueues
  return bytesOf(allQueues, entries + workflows.steps.size, packed, waiting.rows + naming.ids + naming.others)
}

export const jobBytesOf = (allQueues: Queues, { jobs, steps, waits, names }: Queue): number =>
  bytesOf(allQueues, jobs.sizeInMemory + steps.size, jobs.packed?.size ?? 0, (waits?.size ?? 0) + (names?.size ?? 0))

/** Says why the memory has no room for another job of a queue, or returns null. The largest queue is refused first. */
export function describeByteExcess(allQueues: Queues, queue: Queue): string | null {
  const free = maxJobBytes(allQueues) - countJobBytes(allQueues)
  const share = Math.max(SHARE_OF_FREE * free, (RESERVE * allQueues.memoryBytes) / allQueues.byName.size)
  // Further ready jobs wait on disk when the queues have loaded enough, so those in memory are no reason for a refusal.
  const loaded = Math.max(0, queue.ready.size + queue.leased - queue.jobs.urgent)
  if (jobBytesOf(allQueues, queue) - BYTES.object * loaded < share) return null
  return `another job in queue ${quote(queue.name)}: it has ${queue.jobs.size} in memory; run or drop some, or ${RAISE}`
}
