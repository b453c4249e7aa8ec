/**
 * Keeps leases alive while handlers block the event loop. A worker must extend its leases regularly or it loses their
 * jobs, but a series of CPU-bound handlers keeps timers and sockets from running. Workers therefore call
 * `betweenHandlers` before and after each handler, which sends the requests that are due. Handlers that resume
 * together, as after one batch of replies, run as consecutive promise callbacks, so a V8 promise hook makes the same
 * call between those.
 */
import v8 from 'node:v8'
import { sharedByCopies } from '../../platform/base/copies.ts'
import { perProcess } from '../../platform/base/per-process.ts'

/**
 * When one turn of the event loop has run handlers for longer than this, it is *blocked*, and starts no further ones.
 */
const MAX_TICK_MS = 20

/**
 * `catchUp` makes the lease's requests that are due. If there are any, it returns a function that sends them at once.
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
    isHooked: false,
  })),
)

const endTick = (): void => {
  processState.tickBeganAt = null
}

/**
 * Lets all leases of the process send what is due, at most once in 20 ms.
 * @param onlyIfBlocked whether to do so only if this turn of the event loop is blocked
 * @returns whether another handler may start in this turn
 */
export function betweenHandlers(onlyIfBlocked = false): boolean {
  const now = performance.now()
  if (processState.tickBeganAt === null) {
    processState.tickBeganAt = now
    setImmediate(endTick)
  }
  const isBlocked = now - processState.tickBeganAt > MAX_TICK_MS
  if (now - processState.caughtUpAt > MAX_TICK_MS && (isBlocked || !onlyIfBlocked)) {
    processState.caughtUpAt = now
    for (const flush of new Set([...processState.openLeases].map((lease) => lease.catchUp(isBlocked)))) flush?.()
  }
  return !isBlocked
}

/** How often to check whether the promise hook can be removed. */
const UNHOOK_CHECK_MS = 1000

/** Installs the promise hook. Call this before handlers run concurrently. It stays until the process has no leases. */
export function watchPromises(): void {
  if (processState.isHooked) return
  processState.isHooked = true
  try {
    // Other runtimes than Node may accept the hook, and return nothing.
    const unhook = v8.promiseHooks.onBefore(() => void betweenHandlers(true))
    const timer = setInterval(() => {
      if (processState.openLeases.size > 0) return
      clearInterval(timer)
      unhook?.()
      processState.isHooked = false
    }, UNHOOK_CHECK_MS).unref()
  } catch {
    // Other runtimes than Node lack these hooks.
  }
}
