/** Tells the cluster how many jobs and names of finished jobs this server can hold (Q10, Q121). */
import type { Application } from '../../protocol/service.ts'
import { limitsToState } from '../../services/queues/stated-limits.ts'
import { compact } from '../../services/storage/compactions.ts'
import { Refused } from '../own-request.ts'
import type { QueueHost } from './loader.ts'

type Host = QueueHost & { app: Application; rank: number; ranks(): readonly number[] }

/** The least time between two looks, and so between two attempts. */
const PAUSE_MS = 500

export function stateOwnLimits(host: Host, now: () => number): { stepDone(): void } {
  const { app, state, rank, ranks, canWrite, ask, onError } = host
  let dueAt = 0
  return {
    stepDone() {
      if (performance.now() < dueAt) return
      dueAt = performance.now() + PAUSE_MS
      const event = app.compactable && canWrite() && limitsToState(state, rank, ranks())
      if (!event) return
      dueAt = Number.POSITIVE_INFINITY
      ask(compact.name, { ...event, now: now() })
        .catch((error: Error) => error instanceof Refused || onError(error))
        .finally(() => (dueAt = performance.now() + PAUSE_MS))
    },
  }
}
