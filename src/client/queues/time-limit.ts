/**
 * The timer for a queue's time limit, after which a running attempt fails. That limit may exceed the 24.8 days that one
 * `setTimeout` supports, so this chains as many timers as it needs.
 */
import { LONGEST_TIMER_MS } from '../calls/waits.ts'

/**
 * Calls `onReached` after `ms`.
 * @returns the function that cancels the timer
 */
export function startTimeLimit(ms: number, onReached: () => void): () => void {
  let timer: NodeJS.Timeout
  const wait = (leftMs: number): void => {
    const next = (): void => (leftMs > LONGEST_TIMER_MS ? wait(leftMs - LONGEST_TIMER_MS) : onReached())
    timer = setTimeout(next, Math.max(0, Math.min(leftMs, LONGEST_TIMER_MS)))
  }
  wait(ms)
  return () => clearTimeout(timer)
}
