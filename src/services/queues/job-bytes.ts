/**
 * Adds up what all kinds of jobs and names take of a server's memory, and says which new jobs that sum refuses
 * (invariant Q58 in README.md). Each kind has a limit of its own in admission.ts, but a small container cannot hold all
 * of them at once. Only requests are checked, so servers may differ, and a server opens whatever is stored.
 */
import { quote } from '../../protocol/errors.ts'
import { backlogSize } from './backlog.ts'
import { type MemoryState, mayLoadMore, SHARE_OF_FREE } from './memory-limits.ts'
import type { Queue, Queues } from './types.ts'

/** A compaction holds two more copies of each table. */
const COPIES = 3
/** What each takes during a compaction. An object is an unpacked job or a link, and a row that of a wait or a name. */
const BYTES = { object: 340, row: 30 * COPIES, closedName: 15 * COPIES, recentName: 88 }
/** The names of finished jobs count for at most this part of the memory, because no command frees them. */
const NAMES_PART = 2 / 3
/** All queues have equal shares of this part, however much the others take. */
const RESERVE = 1 / 16

const RAISE = "raise the servers' limit of memory (see CHANGELOG.md#little-memory)"

/** How many names the ring of dedupe.ts may have. Its capacity is replicated, and it never shrinks. */
export const maxRecentNames = ({ memoryBytes }: Queues): number =>
  Math.floor((NAMES_PART * memoryBytes) / BYTES.recentName)

/** The names that count against that limit: none if a full ring fits. */
export const countRecentNames = (allQueues: Queues): number =>
  maxRecentNames(allQueues) < allQueues.sizes.dedupe ? (allQueues.dedupe?.size ?? 0) : 0

/** The memory that the names of finished jobs leave. */
export function maxJobBytes({ memoryBytes, dedupe, naming: { granted } }: Queues): number {
  const names = BYTES.recentName * (dedupe?.size ?? 0) + BYTES.closedName * (granted.ids + granted.others)
  return Math.floor((1 - RESERVE) * memoryBytes - Math.min(names, NAMES_PART * memoryBytes))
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
export function describeByteExcess(state: MemoryState, queue: Queue, isNamed: boolean): string | null {
  const allQueues = state.queues
  // A full ring takes no more memory for a new name.
  const names = countRecentNames(allQueues)
  if (isNamed && names >= maxRecentNames(allQueues) && names < allQueues.sizes.dedupe)
    return `another job with a dedupe name or an id: they remember ${names}; ${RAISE}`
  const free = maxJobBytes(allQueues) - countJobBytes(allQueues)
  const share = Math.max(SHARE_OF_FREE * free, (RESERVE * allQueues.memoryBytes) / allQueues.byName.size)
  const bytes = jobBytesOf(allQueues, queue)
  if (bytes < share) return null
  // Further ready jobs of such a queue wait on disk, so those in memory are no reason to refuse them.
  const hasBacklog = backlogSize(queue) > 0 || !mayLoadMore(state, queue)
  if (hasBacklog && bytes - BYTES.object * Math.min(queue.ready.size, allQueues.sizes.ready) < share) return null
  return `another job in queue ${quote(queue.name)}: it has ${queue.jobs.size} in memory; run or drop some, or ${RAISE}`
}
