/** A timer that fires often while something is pending, and rarely while nothing is. */

import { setMeasuredTimeout } from './own-slack.ts'

export type Ticker = {
  /** Call this after each tick, and whenever the next tick may have become due sooner. */
  update(): void
  stop(): void
}

/** Creates a ticker; it starts with the first `update`. @param pauseOf the time until the next tick, ms */
export function createTicker(pauseOf: () => number, onTick: () => void): Ticker {
  let timer: NodeJS.Timeout | undefined
  let pause = Number.POSITIVE_INFINITY
  const tick = (): void => {
    pause = Number.POSITIVE_INFINITY
    onTick()
  }
  return {
    update() {
      const next = pauseOf()
      if (next >= pause) return
      pause = next
      clearTimeout(timer)
      timer = setMeasuredTimeout(tick, pause)
    },
    stop() {
      pause = 0
      clearTimeout(timer)
    },
  }
}
