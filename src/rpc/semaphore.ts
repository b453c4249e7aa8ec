/** Limits how many tasks that need much memory run at the same time. Further tasks wait, and start in the order in which they came. */
import { onAbort } from '../platform/base/waiting.ts'

export type Semaphore = {
  /** The number of tasks that are running. */
  readonly taken: number
  /**
   * Waits for a free slot, then runs the task.
   * @throws the error of the task, or the signal's reason if it is aborted during the wait
   */
  take<T>(work: () => Promise<T>, signal: AbortSignal): Promise<T>
}

/** @param most the number of tasks that may run at the same time */
export function createSemaphore(most: number): Semaphore {
  const waiting = new Set<() => void>()
  let taken = 0

  const wait = (signal: AbortSignal): Promise<void> =>
    new Promise((resolve, reject) => {
      const start = (): void => {
        forget()
        waiting.delete(start)
        taken++
        resolve()
      }
      waiting.add(start)
      const forget = onAbort(signal, () => {
        waiting.delete(start)
        reject(signal.reason)
      })
    })
  return {
    get taken() {
      return taken
    },
    async take(work, signal) {
      signal.throwIfAborted()
      if (taken < most) taken++
      else await wait(signal)
      try {
        return await work()
      } finally {
        taken--
        const [startNext] = waiting
        startNext?.()
      }
    },
  }
}
