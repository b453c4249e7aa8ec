/** Keeps this server connected to the brokers exactly while it can answer requests, and updates the health server. */
import type { Data } from '../protocol/envelope.ts'
import type { ServerParts } from './engine.ts'

/** The interval between updates of the details while the state does not change. */
const UPDATE_MS = 500

/** What an engine says about itself. */
export type Condition = {
  /** Whether brokers should send requests to this server. */
  takesRequests(): boolean
  /** Whether these requests would succeed now. */
  isActive(): boolean
  state(): string
  /** The details for the health server. */
  detail(): Data
}

export type Readiness = {
  /** Call this after every step. @param now monotonic, ms */
  update(now: number): void
}

export function createReadiness({ intake, setHealth }: ServerParts, condition: Condition): Readiness {
  let told = ''
  let toldAt = Number.NEGATIVE_INFINITY
  return {
    update(now) {
      const takesRequests = condition.takesRequests()
      if (takesRequests && !intake.connected) intake.connect()
      if (!takesRequests && intake.connected) void intake.disconnect()
      const ready = condition.isActive() && intake.connected
      const state = condition.state()
      if (`${ready} ${state}` === told && now - toldAt < UPDATE_MS) return
      told = `${ready} ${state}`
      toldAt = now
      setHealth(ready, condition.detail())
    },
  }
}
