/**
 * Handlers that compute keep the event loop from its timers and sockets, so that no lease of the process would be
 * extended. Workers therefore call `betweenHandlers` before and after each one.
 */

/** A turn of the event loop that has run handlers for longer than this starts no further ones. */
const TURN_MS = 20

/** `catchUp` makes the requests that are due. If there are any, it returns the function that sends them at once. */
export const openLeases = new Set<{ catchUp(isBlocked: boolean): (() => void) | null }>()

let turnBeganAt: number | null = null
let caughtUpAt = 0

const endTurn = (): void => {
  turnBeganAt = null
}

/** @returns whether another handler may start in this turn */
export function betweenHandlers(): boolean {
  const now = performance.now()
  if (turnBeganAt === null) {
    turnBeganAt = now
    setImmediate(endTurn)
  }
  const isBlocked = now - turnBeganAt > TURN_MS
  if (now - caughtUpAt > TURN_MS) {
    caughtUpAt = now
    for (const flush of new Set([...openLeases].map((lease) => lease.catchUp(isBlocked)))) flush?.()
  }
  return !isBlocked
}
