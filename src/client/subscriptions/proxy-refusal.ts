/** Subscriptions with a limited key. The proxy refuses such a key, so they poll the history, which checks its rights. */
import { onAbort } from '../../platform/base/waiting.ts'
import type { Requests } from '../calls/requests.ts'
import { askRights } from '../rights.ts'
import type { Subscription } from '../types.ts'

export type ProxyRefusal = {
  /** Aborted when the key is known to be limited. The client then stays with the history, whatever rights it gets. */
  readonly limited: AbortSignal
  /** Call this when a proxy has refused the key. The refusal does not say why, so this asks the servers. */
  isForLimits(): Promise<boolean>
}

const ASK_MS = 5000

export function watchProxyRefusal(call: Requests['call'], ending: AbortSignal): ProxyRefusal {
  const known = new AbortController()
  let asking: Promise<void> | null = null
  const ask = async (): Promise<void> => {
    const rights = await askRights(call, { deadlineMs: ASK_MS, signal: ending }).catch(() => null)
    if (rights !== null) known.abort()
    asking = null
  }
  return {
    limited: known.signal,
    async isForLimits() {
      if (!known.signal.aborted) asking ??= ask()
      await asking
      return known.signal.aborted
    },
  }
}

/**
 * A live subscription that goes on with the history when the key turns out to be limited.
 * @param ended ends both subscriptions
 */
export function withFallback(
  live: Subscription,
  { limited }: ProxyRefusal,
  fromHistory: () => Subscription,
  ended: AbortController,
): Subscription {
  let polled: Subscription | null = null
  const forget = onAbort(limited, () => {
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
