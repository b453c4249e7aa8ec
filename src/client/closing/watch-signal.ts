/**
 * Aborts a handler's `AbortSignal`, and finds out whether the handler notices that. It notices if anything listens to
 * the signal at that moment, or reads the signal's state afterwards. The same applies to the signals that
 * `AbortSignal.any` has derived from it, its *dependants*. `client.close()` needs to know this, because the job of a
 * handler that has noticed must run again. Parts of this rely on internals of Node, so they are tested on a dummy
 * signal first, and in doubt the handler counts as having noticed.
 */
import { getEventListeners } from 'node:events'

function listDependants(signal: AbortSignal): AbortSignal[] {
  const key = Object.getOwnPropertySymbols(signal).find(({ description }) => description === 'kDependantSignals')
  const references: Partial<WeakRef<AbortSignal>>[] = Array.from((key && Reflect.get(signal, key)) ?? [])
  return references.flatMap((reference) => reference.deref?.() ?? [])
}

/**
 * Returns the signals that `AbortSignal.any` has derived from this one, or null if the runtime hides them. Node 24.16
 * lists a derived signal only while it has a listener. That is enough, because reading an unlisted signal also reads
 * the signal from which it is derived.
 */
export function dependantsOf(signal: AbortSignal): AbortSignal[] | null {
  const probe = new AbortController().signal
  const derived = AbortSignal.any?.([AbortSignal.any([probe])])
  const listener = (): void => {}
  derived?.addEventListener('abort', listener)
  const isListed = listDependants(probe).includes(derived)
  derived?.removeEventListener('abort', listener)
  return isListed ? listDependants(signal) : null
}

/** Reports each read of the signal's state, also through its symbols, which Node uses instead of the public getters. */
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

/** Whether this runtime reveals all uses of a signal. If not, every aborted signal counts as noticed. */
export const canWatchSignals = (): boolean => dependantsOf(new AbortController().signal) !== null && !hidesReads()

/** @param onNoticed called at once if anything listens to the signal, and whenever its state is read later */
export function abortAndWatch(controller: AbortController, reason: unknown, onNoticed: () => void): void {
  const dependants = dependantsOf(controller.signal)
  const signals = [controller.signal, ...(dependants ?? [])]
  const hasListeners = signals.some((signal) => getEventListeners(signal, 'abort').length > 0)
  if (hasListeners || dependants === null || hidesReads()) onNoticed()
  controller.abort(reason)
  for (const signal of signals) watchReads(signal, onNoticed)
}
