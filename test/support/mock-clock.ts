import type { TestContext } from 'node:test'

/**
 * Replaces the timers and `performance.now`. The clock begins just after a full second, when `everySecond` has run.
 * @returns a function that lets time pass; in a process that is stopped, no timer notices that
 */
export function useMockClock(t: TestContext): (ms: number, isStopped?: boolean) => void {
  let now = 1001.5 - (performance.timeOrigin % 1000)
  t.mock.timers.enable({ apis: ['setInterval', 'setTimeout'] })
  t.mock.method(performance, 'now', () => now)
  return (ms, isStopped = false) => {
    if (isStopped) now += ms
    for (let i = 0; i < ms && !isStopped; i++) {
      now++
      t.mock.timers.tick(1)
    }
  }
}
