/** Waits until all processes have reported that they are ready. */
import type { Logger } from '../../platform/logger/logger.ts'

/** The interval at which the processes that are not ready are logged, unless they are the same as last time. */
const REMIND_MS = 10_000

/**
 * @param signal ends these log records
 * @param onAll called once, when all processes are ready at the same time
 * @returns a function to call when a process becomes ready or is no longer ready
 */
export function awaitReadiness(
  names: readonly string[],
  logger: Logger,
  signal: AbortSignal,
  onAll: () => void,
): (name: string, isReady: boolean) => void {
  const ready = new Set<string>()
  let done = false
  let said = ''
  const remind = (): void => {
    const missing = names.filter((name) => !ready.has(name)).join(' ')
    if (missing !== said) logger.tell('warn', 'waiting for processes that are not ready', { missing })
    said = missing
  }
  const reminder = setInterval(remind, REMIND_MS)
  signal.addEventListener('abort', () => clearInterval(reminder))
  return (name, isReady) => {
    if (isReady) ready.add(name)
    else ready.delete(name)
    if (done || ready.size < names.length) return
    done = true
    clearInterval(reminder)
    onAll()
  }
}
