/** Keeps this server connected to the brokers exactly while it can answer requests, and updates the health server. */
import { measure } from '../platform/metrics/measure.ts'
import type { Data } from '../protocol/envelope.ts'
import type { Outlook } from '../protocol/status.ts'
import { isGated } from '../upgrade/gate.ts'
import type { ServerContext } from './context.ts'
import type { ServerParts } from './engine.ts'
import { type Order, watchStandstill } from './standstill.ts'

/** The interval between updates of the details while the state does not change. */
const UPDATE_MS = 500
const RISING = 'its data is being upgraded; compasso status says what that waits for'

/** What an engine says about itself. */
export type Condition = Order & {
  /** Whether brokers should send requests to this server. */
  takesRequests(): boolean
  state(): string
  /** The feature level in force. */
  level(): number
  /** The details for the health server. */
  detail(): Data
}

export type Readiness = {
  /** Call this after every step. @param now monotonic, ms */
  update(now: number): void
  outlook(): Outlook
}

export function createReadiness(
  { logger }: ServerContext,
  { app, intake, ref, setHealth }: ServerParts,
  condition: Condition,
): Readiness {
  const standstill = watchStandstill(logger, condition)
  const outlook = (): Outlook => ({ refAway: ref.isAway(), stalledMs: standstill.stalledMs })
  measure(() => ({ ref_away: Number(ref.isAway()), order_stalled_seconds: standstill.stalledMs / 1000 }))
  let told = ''
  let toldAt = Number.NEGATIVE_INFINITY
  return {
    outlook,
    update(now) {
      const takesRequests = condition.takesRequests()
      if (takesRequests && !intake.connected) intake.connect()
      if (!takesRequests && intake.connected) void intake.disconnect()
      standstill.update(now)
      // A stalled server stays connected to the brokers: it may still make events durable, or say why it cannot.
      const isStalled = standstill.stalledMs > 0
      const why = isStalled ? 'the order stands still' : isGated(app.rules, condition.level()) && RISING
      const ready = condition.isActive() && intake.connected && !why
      const state = condition.state()
      if (`${ready} ${state}` === told && now - toldAt < UPDATE_MS) return
      told = `${ready} ${state}`
      toldAt = now
      setHealth(ready, {
        ...condition.detail(),
        ...outlook(),
        ...(why && (isStalled || condition.isActive()) && { why }),
      })
    },
  }
}
