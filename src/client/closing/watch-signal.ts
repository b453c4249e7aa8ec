/** Finds out whether a handler notices the abort of its signal. One that has only looked at it earlier does not. */
import { getEventListeners } from 'node:events'

const countKeys = (signal: AbortSignal): number => Reflect.ownKeys(signal).length

/**
 * `AbortSignal.any` adds no listener to its sources, but a property. If a runtime hides that, the answer is yes.
 * Node 24.16 adds it only once the derived signal has a listener. Until then, each read of that signal reads its sources.
 */
function mayHaveDependants(signal: AbortSignal): boolean {
  const probe = new AbortController().signal
  const plain = countKeys(probe)
  const derived = AbortSignal.any?.([probe])
  const listener = (): void => {}
  derived?.addEventListener('abort', listener)
  const isHidden = countKeys(probe) === plain
  derived?.removeEventListener('abort', listener)
  return isHidden || countKeys(signal) !== plain
}

/** @param onNoticed called at once if anything listens to the signal, and whenever its state is read later */
export function abortAndWatch(controller: AbortController, reason: unknown, onNoticed: () => void): void {
  const { signal } = controller
  if (getEventListeners(signal, 'abort').length > 0 || mayHaveDependants(signal)) onNoticed()
  controller.abort(reason)
  for (const name of ['aborted', 'reason', 'throwIfAborted'] as const) {
    const value = signal[name]
    Object.defineProperty(signal, name, {
      configurable: true,
      get(): unknown {
        onNoticed()
        return value
      },
    })
  }
}
