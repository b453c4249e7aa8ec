/** Finds out whether a handler notices the abort of its signal. One that has only looked at it earlier does not. */
import { getEventListeners } from 'node:events'

const countKeys = (signal: AbortSignal): number => Reflect.ownKeys(signal).length

/**
 * `AbortSignal.any` adds no listener to its sources, but a property. If a runtime hides that, the answer is yes.
 * Node 24.16 adds it only once the derived signal has a listener. Until then, each read of that signal reads its
 * sources.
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

/** Node's own functions may read a signal's state from its symbols, without the public getters. */
function watchReads(signal: AbortSignal, onRead: () => void): void {
  const keys = ['aborted', 'reason', 'throwIfAborted', ...Object.getOwnPropertySymbols(signal)]
  const values = new Map<string | symbol, unknown>(keys.map((key) => [key, Reflect.get(signal, key)]))
  for (const key of keys)
    Object.defineProperty(signal, key, {
      configurable: true,
      get(): unknown {
        onRead()
        return values.get(key)
      },
      set: (value: unknown): void => void values.set(key, value),
    })
}

/** Whether this runtime can derive a signal from an aborted one without a read that `watchReads` sees. */
function hidesReads(): boolean {
  const probe = AbortSignal.abort()
  let isHidden = true
  watchReads(probe, () => (isHidden = false))
  AbortSignal.any?.([probe])
  return isHidden
}

/** @param onNoticed called at once if anything listens to the signal, and whenever its state is read later */
export function abortAndWatch(controller: AbortController, reason: unknown, onNoticed: () => void): void {
  const { signal } = controller
  if (getEventListeners(signal, 'abort').length > 0 || mayHaveDependants(signal) || hidesReads()) onNoticed()
  controller.abort(reason)
  watchReads(signal, onNoticed)
}
