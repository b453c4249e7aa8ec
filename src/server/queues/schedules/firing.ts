/**
 * The timer that fires schedules, which means that it adds their jobs. It checks the schedules every second, and when
 * the next one is due. services/queues/schedules/firing.ts decides which requests a check makes; this file only decides
 * when to check.
 */
import { createFiring } from '../../../services/queues/schedules/firing.ts'
import type { ServerContext } from '../../context.ts'
import { Refused } from '../../own-request.ts'
import type { QueueHost } from '../loader.ts'

/** The shortest time between two checks, and the longest, which limits the delay after a step of the clock. In ms. */
const SOONEST_MS = 20
const LATEST_MS = 1000
/** The pause after a request has failed, and between checks while a schedule waits for other servers. */
const AGAIN_MS = 200
/** Thousands of schedules may stay due, because they wait. A pause lasts this many times the check before it. */
const PAUSE_PER_CHECK = 10

export type FiringOptions = QueueHost & {
  rank: number
  ranks(): readonly number[]
  now(): number
  logger: ServerContext['logger']
  standingOf: ServerContext['standingOf']
}

export type Firing = {
  /** Call this after each step of the core. */
  stepDone(): void
  stop(): void
}

export function startFiring(options: FiringOptions): Firing {
  const { state, rank, ranks, now, canWrite, ask, onError, logger } = options
  const standingOf = options.standingOf ?? (() => 'allowed')
  let timer: NodeJS.Timeout | undefined
  let timerAt = Number.POSITIVE_INFINITY
  let pauseMs = 0
  let isStopped = false
  const fireDueSchedules = createFiring({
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
  const planNextCheck = (whenDueMs: number): void => {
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
    if (canWrite()) fireDueSchedules(now(), began)
    pauseMs = Math.min(PAUSE_PER_CHECK * (performance.now() - began), LATEST_MS)
    planNextCheck(AGAIN_MS)
  }
  return {
    stepDone() {
      // A snapshot installation replaces the schedules.
      state.queues.schedules.standingOf = standingOf
      planNextCheck(SOONEST_MS)
    },
    stop() {
      isStopped = true
      clearTimeout(timer)
    },
  }
}
