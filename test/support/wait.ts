/** Waits for conditions, so that tests need no sleep of a fixed length. */
import { setTimeout as sleep } from 'node:timers/promises'

const POLL_MS = 50

/**
 * Waits until a condition returns something other than false, null or undefined, and returns that value.
 * @param what completes the error "timed out waiting for …"; a function is called only then
 * @param pollMs the pause between two looks; give a longer one if a look takes much CPU time
 */
export async function waitFor<T>(
  condition: () => T | Promise<T>,
  what: string | (() => string),
  limitMs = 30_000,
  pollMs = POLL_MS,
): Promise<NonNullable<Exclude<T, false>>> {
  for (const until = Date.now() + limitMs; ; await sleep(pollMs)) {
    const value = await condition()
    if (value !== false && value !== null && value !== undefined) return value as NonNullable<Exclude<T, false>>
    if (Date.now() < until) continue
    throw new Error(`timed out after ${limitMs / 1000} s waiting for ${typeof what === 'string' ? what : what()}`)
  }
}
