/** Looks at the schedules every second, and when one is due. schedules/firing.ts of the services decides what to do. */
import { createFiring } from '../../../services/queues/schedules/firing.ts'
import type { ServerContext } from '../../context.ts'
import { Refused } from '../../own-request.ts'
import type { QueueHost } from '../loader.ts'
import { judgeOwners } from './owners.ts'

/** The least time between two looks, and the most, which limits the delay after a step of the clock. In ms. */
const SOONEST_MS = 20
const LATEST_MS = 1000
/** The pause after a request has failed, and between looks while a schedule waits for other servers. */
const AGAIN_MS = 200
/** Thousands of schedules may stay due, because they wait. A pause is so many times as long as the look before it. */
const PAUSE_PER_LOOK = 10

export type FiringOptions = QueueHost & {
  rank: number
  ranks(): readonly number[]
  now(): number
  logger: ServerContext['logger']
  keyList: ServerContext['keyList']
}

export type Firing = {
  /** Call this after each step of the core. */
  stepDone(): void
  stop(): void
}

export function startFiring(options: FiringOptions): Firing {
  const { state, rank, ranks, now, canWrite, ask, onError, logger } = options
  const standingOf = judgeOwners(options.keyList)
  let timer: NodeJS.Timeout | undefined
  let timerAt = Number.POSITIVE_INFINITY
  let pauseMs = 0
  let isStopped = false
  const look = createFiring({
    rank,
    ranks,
    state,
    warn: ({ name, channel }, { reason, description }) =>
      logger.warn({ schedule: name, channel, reason }, `a schedule has a problem: ${description}`),
    ask(service, data, then) {
      ask(service, data).then(then, (error: Error) => {
        if (!(error instanceof Refused)) onError(error)
        setTimeout(then, AGAIN_MS).unref()
      })
    },
  })
  const plan = (whenDueMs: number): void => {
    const { byId, coming } = state.queues.schedules
    if (byId.size === 0 || isStopped) return
    const next = coming.first?.next ?? Number.POSITIVE_INFINITY
    const ms = next > now() ? Math.min(next - now(), LATEST_MS) : Math.max(whenDueMs, pauseMs)
    if (performance.now() + ms >= timerAt) return
    clearTimeout(timer)
    timerAt = performance.now() + ms
    timer = setTimeout(run, ms).unref()
  }
  const run = (): void => {
    timerAt = Number.POSITIVE_INFINITY
    const began = performance.now()
    if (canWrite()) look(now(), began)
    pauseMs = Math.min(PAUSE_PER_LOOK * (performance.now() - began), LATEST_MS)
    plan(AGAIN_MS)
  }
  return {
    stepDone() {
      // A snapshot installation replaces the schedules.
      state.queues.schedules.standingOf = standingOf
      plan(SOONEST_MS)
    },
    stop() {
      isStopped = true
      clearTimeout(timer)
    },
  }
}
