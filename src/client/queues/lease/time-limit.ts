/** The timer for a queue's time limit, which may be longer than one timer of the runtime can wait. */
import { LONGEST_TIMER_MS } from '../../calls/waits.ts'

/** @returns the function that cancels it */
export function startTimeLimit(ms: number, onReached: () => void): () => void {
  let timer: NodeJS.Timeout
  const wait = (leftMs: number): void => {
    const next = (): void => (leftMs > LONGEST_TIMER_MS ? wait(leftMs - LONGEST_TIMER_MS) : onReached())
    timer = setTimeout(next, Math.max(0, Math.min(leftMs, LONGEST_TIMER_MS)))
  }
  wait(ms)
  return () => clearTimeout(timer)
}
