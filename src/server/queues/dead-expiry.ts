/** Counts time while there are dead jobs that may expire, and drops those that have outlived `dead_keep_ms` (Q60). */
import { lastCountOf } from '../../services/queues/ages.ts'
import { deadInLeases, expiredIn } from '../../services/queues/dead-expiry.ts'
import { changedAt, drop } from '../../services/queues/manage.ts'
import { readClock } from '../../services/queues/request-hooks.ts'
import type { Job, Queue } from '../../services/queues/types.ts'
import type { ServerContext } from '../context.ts'
import { Refused } from '../own-request.ts'
import type { QueueHost } from './loader.ts'

const TICK_MS = 500
/** A queue is visited this many times within its `dead_keep_ms`, and at least once in the longest pause. */
const VISITS = 20
const LONGEST_PAUSE_MS = 3_600_000
/** A stop of all servers loses the time since the last count. So after a start, the pauses begin short and double. */
const FIRST_PAUSE_MS = 60_000

export type DeadExpiryOptions = QueueHost & {
  rank: number
  ranks(): readonly number[]
  now(): number
  logger: ServerContext['logger']
}

export type DeadExpiry = {
  /** Call this with the queues that have changed. */
  look(queues: Iterable<Queue>): void
  stop(): void
}

export function watchDeadExpiry(options: DeadExpiryOptions): DeadExpiry {
  const { state, rank, ranks, now, canWrite, ask, onError, logger } = options
  /** The queues that may have dead jobs, and when each was last visited. */
  const visitedAt = new Map<Queue, number>()
  const startedAt = performance.now()
  /** The last count, and when this server has seen it. */
  let seen = { n: 0, at: startedAt }
  let timer: NodeJS.Timeout | undefined
  let isRunning = false

  const isWatched = (queue: Queue): boolean =>
    queue.settings.dead_keep_ms !== undefined &&
    queue.dead + queue.leased > 0 &&
    state.queues.byName.get(queue.name) === queue

  const pauseOf = (queue: Queue): number =>
    Math.min(queue.settings.dead_keep_ms! / VISITS, LONGEST_PAUSE_MS, Math.max(FIRST_PAUSE_MS, seen.at - startedAt))

  const sinceLastCount = (): number => {
    const n = lastCountOf(state.queues.ages)
    if (n !== seen.n) seen = { n, at: performance.now() }
    return Math.floor(performance.now() - seen.at)
  }

  /** Each server leaves the count to those with lower ranks for a moment. */
  const countIfDue = async (): Promise<void> => {
    const elapsed = sinceLastCount()
    const waited = elapsed - 2 * TICK_MS * ranks().filter((other) => other < rank).length
    const hasDead = (queue: Queue): boolean => queue.dead > 0 || deadInLeases(queue, now(), now()).length > 0
    const due = [...visitedAt.keys()].find((queue) => isWatched(queue) && waited >= pauseOf(queue) && hasDead(queue))
    if (due === undefined) return
    await ask(readClock.name, { channel: due.channel.name, since: seen.n, elapsed })
    sinceLastCount()
  }

  const visit = async (queue: Queue): Promise<void> => {
    const expired = (): Job[] => (isWatched(queue) && timer !== undefined ? expiredIn(state, queue, now()) : [])
    for (let jobs = expired(); jobs.length > 0; jobs = expired()) {
      const since = Math.max(...jobs.map((job) => changedAt(queue, job)))
      await ask(drop.name, { queue: queue.name, jobs: jobs.map(({ n }) => n), dead_since: since })
      logger.info({ queue: queue.name, jobs: jobs.length }, 'dropped dead jobs that have outlived dead_keep_ms')
    }
  }

  const stop = (): void => {
    clearInterval(timer)
    timer = undefined
  }
  const tick = async (): Promise<void> => {
    if (isRunning || !canWrite()) return
    isRunning = true
    await countIfDue().catch((error: Error) => error instanceof Refused || onError(error))
    for (const [queue, at] of visitedAt) {
      if (!isWatched(queue)) visitedAt.delete(queue)
      else if (performance.now() - at >= pauseOf(queue)) {
        visitedAt.set(queue, performance.now())
        await visit(queue).catch((error: Error) => {
          if (!(error instanceof Refused)) return onError(error)
          // With `not_found`, another server or an operator is at work on these jobs.
          if (error.refusal.code !== 'not_found') visitedAt.set(queue, at)
        })
      }
    }
    isRunning = false
    if (visitedAt.size === 0) stop()
  }
  return {
    look(queues) {
      for (const queue of queues)
        if (isWatched(queue) && !visitedAt.has(queue)) visitedAt.set(queue, Number.NEGATIVE_INFINITY)
      if (visitedAt.size === 0) return
      sinceLastCount()
      timer ??= setInterval(tick, TICK_MS).unref()
    },
    stop,
  }
}
