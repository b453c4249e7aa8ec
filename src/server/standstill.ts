/** Notices when the order stands still on this server, and logs when that begins and ends. */
import type { Logger } from '../platform/logger/logger.ts'
import type { Rank } from '../protocol/replica.ts'

/** The order stands still when it has waited for this long. A change of view takes much less. */
const STALLED_MS = 5000
/** Steps are less than this apart. A longer gap is a pause of this process, in which the order has not waited. */
const STEP_MS = 1000

/** What an engine says about its order. */
export type Order = {
  /** A number that changes whenever the order moves. */
  progress(): number
  /** Whether the order waits for something, or would if a write came now. */
  isWaiting(): boolean
  /** Whether this server takes part in the order. */
  isActive(): boolean
  /** The servers that it waits for, if the engine knows them. */
  silent?(): Rank[]
}

export type Standstill = {
  /** How long the order has stood still; 0 while it moves, or has waited for less than STALLED_MS. */
  readonly stalledMs: number
  /** Call this after every step. @param now monotonic, ms */
  update(now: number): void
}

export function watchStandstill(logger: Pick<Logger, 'tell'>, order: Order): Standstill {
  let progress = order.progress()
  let steppedAt = 0
  /** Null while nothing waits. */
  let waitedMs: number | null = null
  /** When the standstill began that the log has reported; null if it has reported its end too. */
  let toldSince: number | null = null
  const stalledMs = (): number => (waitedMs !== null && waitedMs >= STALLED_MS ? Math.round(waitedMs) : 0)
  return {
    get stalledMs() {
      return stalledMs()
    },
    update(now) {
      const before = progress
      progress = order.progress()
      if (progress !== before || !order.isWaiting()) waitedMs = null
      else waitedMs = waitedMs === null ? 0 : waitedMs + Math.min(now - steppedAt, STEP_MS)
      steppedAt = now
      if (toldSince === null && stalledMs() > 0) {
        toldSince = now - stalledMs()
        logger.tell('warn', 'the order stands still', { silent: order.silent?.() ?? [] })
      } else if (toldSince !== null && waitedMs === null && order.isActive()) {
        logger.tell('info', 'the order goes on', { stalled_ms: Math.round(now - toldSince) })
        toldSince = null
      }
    },
  }
}
