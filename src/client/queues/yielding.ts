/**
 * Lets outcomes leave the process while handlers block the event loop. A series of CPU-bound handlers keeps timers and
 * sockets from running, so that a crash would repeat all their jobs. Workers therefore call `betweenHandlers` before
 * and after each handler.
 */
import { sharedByCopies } from '../../platform/base/copies.ts'
import { perProcess } from '../../platform/base/per-process.ts'

/**
 * When one turn of the event loop has run handlers for longer than this, it is *blocked*, and starts no further ones.
 */
const MAX_TICK_MS = 20

/**
 * `catchUp` sends the lease's outcomes. If there are any, it returns a function that writes them to the socket at once.
 */
type OpenLease = { readonly running: readonly object[]; catchUp(isBlocked: boolean): (() => void) | null }

/**
 * The state of all workers in the process. Other copies of the library share this object, so its field names must stay.
 */
export const processState = sharedByCopies('handlers', () =>
  perProcess(() => ({
    openLeases: new Set<OpenLease>(),
    tickBeganAt: null as number | null,
    caughtUpAt: 0,
  })),
)

const endTick = (): void => {
  processState.tickBeganAt = null
}

/**
 * If this turn of the event loop is blocked, lets all leases of the process send their outcomes, at most once in 20 ms.
 * @returns whether another handler may start in this turn
 */
export function betweenHandlers(): boolean {
  const now = performance.now()
  if (processState.tickBeganAt === null) {
    processState.tickBeganAt = now
    setImmediate(endTick)
  }
  const isBlocked = now - processState.tickBeganAt > MAX_TICK_MS
  if (now - processState.caughtUpAt > MAX_TICK_MS && isBlocked) {
    processState.caughtUpAt = now
    for (const flush of new Set([...processState.openLeases].map((lease) => lease.catchUp(isBlocked)))) flush?.()
  }
  return !isBlocked
}
