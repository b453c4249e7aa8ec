/** Functions for waiting until an AbortSignal is aborted. They remove their listeners, so that long-lived signals do not collect them. */

/** The listeners of each signal. The signal itself gets only one, because Node warns of a leak if it has more than ten. */
const waiting = new WeakMap<AbortSignal, Set<() => void>>()

/**
 * Calls a listener once when a signal is aborted, or at once if it already is.
 * @returns a function that removes the listener
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined) return () => {}
  if (signal.aborted) {
    listener()
    return () => {}
  }
  const all = waiting.get(signal) ?? waitFor(signal)
  // A new function, so that the same listener can be added twice.
  const one = (): void => listener()
  all.add(one)
  return () => {
    if (all.delete(one) && all.size === 0 && waiting.delete(signal)) signal.removeEventListener('abort', tellAll)
  }
}

function waitFor(signal: AbortSignal): Set<() => void> {
  const all = new Set<() => void>()
  waiting.set(signal, all)
  signal.addEventListener('abort', tellAll, { once: true })
  return all
}

function tellAll(this: AbortSignal): void {
  const all = waiting.get(this)
  waiting.delete(this)
  for (const listener of all ?? []) listener()
}

/** Resolves when the signal is aborted. Its listener stays until then. */
export const aborted = (signal: AbortSignal): Promise<null> =>
  new Promise((resolve) => onAbort(signal, () => resolve(null)))

/** Creates a controller that is aborted with the first of these signals. Then its listeners are removed from all of them. */
export function endedBy(...signals: (AbortSignal | undefined)[]): AbortController {
  const controller = new AbortController()
  for (const signal of signals)
    onAbort(
      controller.signal,
      onAbort(signal, () => controller.abort()),
    )
  return controller
}

/** Wakes a waiting task. If none waits, the next call of `wait` returns at once. */
export type Bell = {
  ring(): void
  /** Resets the bell, so that `wait` waits again. */
  hush(): void
  /** Waits until the bell rings, for at most `ms`, or until the signal is aborted. @returns whether it rang */
  wait(ms: number): Promise<boolean>
}

export function createBell(signal: AbortSignal): Bell {
  let rung = false
  let wake = (): void => {}
  return {
    ring() {
      rung = true
      wake()
    },
    hush() {
      rung = false
    },
    async wait(ms) {
      if (!rung)
        await pause(ms, signal, (release) => {
          wake = release
        })
      return rung
    },
  }
}

/**
 * Resolves after `ms`, when the signal is aborted, or when `release` is called.
 * @param expose called at once with `release`
 */
export function pause(
  ms: number,
  signal: AbortSignal,
  expose: (release: () => void) => void = () => {},
): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer)
      forget()
      resolve()
    }
    const timer = setTimeout(done, ms)
    let forget = (): void => {}
    forget = onAbort(signal, done)
    expose(done)
  })
}
