/** Q10: how many jobs and messages the queues keep in memory. `e2e/overload/jobs` measures what these numbers cost. */
import { LEVELS } from '../../protocol/levels.ts'
import { LIMITS } from '../../protocol/limits.ts'
import type { Queue, QueueState } from './types.ts'

export type Memory = Pick<QueueState, 'queues' | 'level'>

const FULL = LIMITS.jobsInMemory
/** The queues load so many more, so that jobs which can run still pass. */
const HEADROOM = 20_000
/** Short queues may exceed the limit by so many jobs together, and then each may have SHORTEST. */
const SPARE = 20_000
const SHORTEST = 20
/** The messages in the tails of all channels. */
const TAILS = 20_000

const isTight = ({ level }: Memory): boolean => level >= LEVELS.fairAttempts

/** A higher limit, as earlier levels have it, follows the jobs down. So a cluster with more of them works on. */
export function lowerLimit(state: Memory): void {
  const { sizes, entries } = state.queues
  const limit = Math.max(FULL, entries) + HEADROOM
  if (limit < sizes.entries && isTight(state)) state.queues.sizes = { ...sizes, entries: limit }
}

/** Call this for a delayed job that `enqueue` has accepted. Its server may have a higher JOBS_IN_MEMORY. */
export function raiseLimit(state: Memory): void {
  const { sizes, entries } = state.queues
  if (entries >= FULL && isTight(state)) state.queues.sizes = { ...sizes, entries: sizes.entries + 1 }
}

/** From so many jobs on, this server refuses those that would stay in memory. No event may depend on it. */
export function fullAt(state: Memory): number {
  const { sizes, accepted } = state.queues
  return isTight(state) && sizes.entries >= FULL ? accepted : sizes.entries
}

/** The jobs that count as ready. In a serial queue nearly all are behind another one, so all count. */
export const stockOf = (queue: Queue): number => (queue.settings.serial ? queue.jobs.size : queue.ready.size)

/** Ready jobs can as well wait in the files, so they leave half of the memory to the others. */
export function mostStock(state: Memory): number {
  const { sizes, entries } = state.queues
  return isTight(state) && 2 * entries > Math.min(FULL, sizes.entries) ? Math.min(sizes.ready, sizes.load) : sizes.ready
}

/** How many more jobs the limit of all queues allows this one. */
export function placesFor(state: Memory, queue: Queue): number {
  const { sizes, entries } = state.queues
  const short = isTight(state) && entries >= sizes.entries + SPARE ? SHORTEST : sizes.load
  return Math.max(sizes.entries - entries, short - queue.jobs.size)
}

export const hasRoom = (state: Memory, queue: Queue): boolean =>
  stockOf(queue) < mostStock(state) && placesFor(state, queue) > 0

export function mostTail(state: Memory): number {
  const { sizes, channels } = state.queues
  return isTight(state) ? Math.min(sizes.tail, Math.ceil(TAILS / channels.size)) : sizes.tail
}

/** @returns which kind of job cannot be added to these queues now, or null if this one can */
export function lackOfRoom(state: Memory, queues: readonly Queue[], isDelayed: boolean, key: number): string | null {
  if (state.queues.entries < fullAt(state)) return null
  if (isDelayed) return 'a delayed job'
  if (!isTight(state)) return null
  for (const queue of queues) {
    const notReady = queue.jobs.size - stockOf(queue)
    if (notReady >= state.queues.sizes.load && queue.lastOfKey.has(key)) return 'a job behind others with its key'
    if (stockOf(queue) + queue.leased === 0 && !hasRoom(state, queue)) return 'another job in this queue'
  }
  return null
}
