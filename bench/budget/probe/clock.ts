/** Replaces the clock and the timers of the node, so that its batches do not depend on the machine's speed. */
import { syncBuiltinESMExports } from 'node:module'
import timerPromises from 'node:timers/promises'

const STEP_MS = 5

export type Clock = {
  /** Until it is held, the clock moves by itself, but never skips a timer. */
  isHeld: boolean
  /** Fires the timers that become due, each in a turn of its own. It makes no promise, because those are counted. */
  advance(ms: number, onDone: () => void): void
}

type Action = (...args: unknown[]) => void

export function takeOverClock(): Clock {
  const epoch = Date.now() - performance.now()
  const timers = new Set<Timer>()
  let now = performance.now()
  let isMoving = false

  class Timer {
    dueAt = 0
    readonly repeats: boolean
    readonly fire: () => void
    readonly #ms: number

    constructor(repeats: boolean, action: Action, ms = 1, args: unknown[] = []) {
      this.repeats = repeats
      this.fire = () => action(...args)
      this.#ms = Math.max(1, ms || 0)
      this.refresh()
    }

    refresh(): this {
      this.dueAt = now + this.#ms
      timers.add(this)
      return this
    }

    ref(): this {
      return this
    }

    unref(): this {
      return this
    }
  }

  function moveTo(end: number, onDone: () => void): void {
    let first: Timer | undefined
    for (const timer of timers) if (timer.dueAt < (first?.dueAt ?? end)) first = timer
    now = Math.max(now, first?.dueAt ?? end)
    isMoving = first !== undefined
    if (first === undefined) return void onDone()
    timers.delete(first)
    if (first.repeats) first.refresh()
    first.fire()
    setImmediate(moveTo, end, onDone)
  }

  const sleep = (ms: number, value: unknown, { signal }: { signal?: AbortSignal } = {}): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const abort = (): void => {
        timers.delete(timer)
        reject(new DOMException('The operation was aborted', 'AbortError'))
      }
      const wake = (): void => {
        signal?.removeEventListener('abort', abort)
        resolve(value)
      }
      const timer = new Timer(false, wake, ms)
      if (signal?.aborted) abort()
      else signal?.addEventListener('abort', abort, { once: true })
    })

  const clock: Clock = { isHeld: false, advance: (ms, onDone) => moveTo(now + ms, onDone) }
  setInterval(() => clock.isHeld || isMoving || clock.advance(STEP_MS, () => {}), STEP_MS)
  const clearReal = clearTimeout
  const clear = (timer: Timer & NodeJS.Timeout): unknown => timers.delete(timer) || clearReal(timer)
  Object.assign(globalThis, {
    setTimeout: (action: Action, ms: number, ...args: unknown[]) => new Timer(false, action, ms, args),
    setInterval: (action: Action, ms: number, ...args: unknown[]) => new Timer(true, action, ms, args),
    clearTimeout: clear,
    clearInterval: clear,
  })
  Object.assign(timerPromises, { setTimeout: sleep })
  syncBuiltinESMExports()
  performance.now = () => now
  Date.now = () => Math.floor(epoch + now)
  return clock
}
