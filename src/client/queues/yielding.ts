/**
 * Handlers that compute keep the event loop from its timers and sockets, so that no lease of the process would be
 * extended. Workers therefore call `betweenHandlers` before and after each one. Handlers that wake together, as from
 * one batch of replies, run as one row of promise callbacks, and only a hook of V8 gets between those.
 */
import v8 from 'node:v8'
import { sharedByCopies } from '../../platform/base/copies.ts'
import { perProcess } from '../../platform/base/per-process.ts'

/** A tick of the event loop that has run handlers for longer than this starts no further ones. */
const TICK_MS = 20

/** `catchUp` makes the requests that are due. If there are any, it returns the function that sends them at once. */
type OpenLease = { catchUp(isBlocked: boolean): (() => void) | null }

export const handlers = sharedByCopies('handlers', () =>
  perProcess(() => ({
    openLeases: new Set<OpenLease>(),
    tickBeganAt: null as number | null,
    caughtUpAt: 0,
    isHooked: false,
  })),
)

const endTick = (): void => {
  handlers.tickBeganAt = null
}

/** @returns whether another handler may start in this tick */
export function betweenHandlers(onlyIfBlocked = false): boolean {
  const now = performance.now()
  if (handlers.tickBeganAt === null) {
    handlers.tickBeganAt = now
    setImmediate(endTick)
  }
  const isBlocked = now - handlers.tickBeganAt > TICK_MS
  if (now - handlers.caughtUpAt > TICK_MS && (isBlocked || !onlyIfBlocked)) {
    handlers.caughtUpAt = now
    for (const flush of new Set([...handlers.openLeases].map((lease) => lease.catchUp(isBlocked)))) flush?.()
  }
  return !isBlocked
}

const UNHOOK_MS = 1000

/** Call this before handlers run beside each other. The hook stays until the process has no leases. */
export function watchPromises(): void {
  if (handlers.isHooked) return
  handlers.isHooked = true
  try {
    // Other runtimes than Node may accept the hook, and return nothing.
    const unhook = v8.promiseHooks.onBefore(() => void betweenHandlers(true))
    const timer = setInterval(() => {
      if (handlers.openLeases.size > 0) return
      clearInterval(timer)
      unhook?.()
      handlers.isHooked = false
    }, UNHOOK_MS).unref()
  } catch {
    // Other runtimes than Node lack these hooks.
  }
}
