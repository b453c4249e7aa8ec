/** Looks at the schedules when one is due. services/queues/schedules/fire.ts decides what to do then. */
import { createFiring } from '../../services/queues/schedules/fire.ts'
import { Refused } from '../own-request.ts'
import type { QueueHost } from './loader.ts'

/** The least time between two looks, and the most, which limits the delay after a step of the clock. In ms. */
const [SOONEST_MS, LATEST_MS] = [20, 1000]
/** The pause after a request has failed, and between looks while a schedule waits for other servers. */
const AGAIN_MS = 200

export type FiringOptions = QueueHost & { rank: number; ranks(): readonly number[]; now(): number }

export type Firing = {
  /** Call this after each step of the core. */
  stepDone(): void
  stop(): void
}

export function startFiring({ state, rank, ranks, now, canWrite, ask, onError }: FiringOptions): Firing {
  let timer: NodeJS.Timeout | undefined
  let timerAt = Number.POSITIVE_INFINITY
  let isStopped = false
  const look = createFiring({
    rank,
    ranks,
    schedules: () => state.queues.schedules,
    ask(service, data, then) {
      ask(service, data).then(then, (error: Error) => {
        if (!(error instanceof Refused)) onError(error)
        setTimeout(then, AGAIN_MS).unref()
      })
    },
  })
  const plan = (whenDueMs: number): void => {
    const next = state.queues.schedules.coming.first?.next
    if (next == null || isStopped) return
    const ms = next > now() ? Math.min(next - now(), LATEST_MS) : whenDueMs
    if (performance.now() + ms >= timerAt) return
    clearTimeout(timer)
    timerAt = performance.now() + ms
    timer = setTimeout(run, ms).unref()
  }
  const run = (): void => {
    timerAt = Number.POSITIVE_INFINITY
    if (canWrite()) look(now(), performance.now())
    plan(AGAIN_MS)
  }
  return {
    stepDone: () => plan(SOONEST_MS),
    stop() {
      isStopped = true
      clearTimeout(timer)
    },
  }
}
