/** Subscriptions with a limited key. The proxy refuses such a key, so they poll the history, which checks its rights. */
import { onAbort } from '../platform/base/waiting.ts'
import { CallError } from './error.ts'
import type { Requests } from './requests.ts'
import type { Subscription } from './types.ts'

export type Limited = {
  /** Aborted when the key is known to be limited. The client then stays with the history, whatever rights it gets. */
  readonly known: AbortSignal
  /** Call this when a proxy has refused the key. The refusal does not say why, so this asks the servers. */
  onRefused(): void
}

const ASK_MS = 5000

export function watchLimited(call: Requests['call'], ending: AbortSignal): Limited {
  const known = new AbortController()
  let isAsking = false
  const ask = async (): Promise<void> => {
    isAsking = true
    try {
      await call('publications', { limit: 1 }, { deadlineMs: ASK_MS, signal: ending })
    } catch (error) {
      if (error instanceof CallError && error.reason === 'no_right') known.abort()
    }
    isAsking = false
  }
  return { known: known.signal, onRefused: () => void (isAsking || known.signal.aborted || ask()) }
}

/**
 * A live subscription that goes on with the history when the key turns out to be limited.
 * @param ended ends both subscriptions
 */
export function withFallback(
  live: Subscription,
  { known }: Limited,
  fromHistory: () => Subscription,
  ended: AbortController,
): Subscription {
  let polled: Subscription | null = null
  const forget = onAbort(known, () => {
    if (!ended.signal.aborted) polled = fromHistory()
    live.close()
  })
  onAbort(ended.signal, forget)
  const ready = live.ready.then(() => polled?.ready)
  ready.catch(() => {})
  const close = (): void => ended.abort()
  return {
    ready,
    get missed() {
      return live.missed
    },
    close,
    [Symbol.asyncIterator]() {
      const heard = live[Symbol.asyncIterator]()
      return {
        async next() {
          const next = await heard.next()
          return next.done === true && polled !== null ? polled[Symbol.asyncIterator]().next() : next
        },
        async return() {
          close()
          return { done: true, value: undefined }
        },
      }
    },
  }
}
