/**
 * Keeps a finished `fetch` from counting as a listener on a handler's abort signal. When `client.close()` aborts that
 * signal, any listener means that the handler may have been disturbed, so its job must run again. But Node's `fetch`
 * leaves its listener on the signal until garbage collection, long after the response has arrived. This file counts
 * each handler's unfinished fetches, and removes the leftover listeners, which is safe when that count is zero.
 */
import { subscribe } from 'node:diagnostics_channel'
import { getEventListeners } from 'node:events'

export type Fetcher = { openFetches: number }

/** Keeps `openFetches` up to date: a request counts for whoever has begun it, until its whole response has arrived. */
export function countFetches(currentFetcher: () => Fetcher | undefined): void {
  const fetchers = new WeakMap<object, Fetcher>()
  const requestOf = (message: unknown): object => (message as { request: object }).request
  subscribe('undici:request:create', (message) => {
    const fetcher = currentFetcher()
    if (fetcher === undefined) return
    fetcher.openFetches++
    fetchers.set(requestOf(message), fetcher)
  })
  for (const endEvent of ['trailers', 'error'])
    subscribe(`undici:request:${endEvent}`, (message) => {
      const fetcher = fetchers.get(requestOf(message))
      if (fetchers.delete(requestOf(message))) fetcher!.openFetches--
    })
}

/** Removes the listeners that `fetch` has added, so that an abort leaves the responses of earlier fetches readable. */
export function removeFetchListeners(signal: AbortSignal): void {
  const listeners = getEventListeners(signal, 'abort')
  if (listeners.length === 0 || typeof Request !== 'function') return
  // They are recognised by their source text, which a dummy request reveals.
  const probe = new AbortController().signal
  void new Request('data:,', { signal: probe })
  const fetchListenerSources = getEventListeners(probe, 'abort').map(String)
  for (const listener of listeners)
    if (fetchListenerSources.includes(String(listener))) signal.removeEventListener('abort', listener as () => void)
}
