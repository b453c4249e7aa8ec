/**
 * Keeps subscriptions working with a *limited* access key, which has only some rights. Live publications come through a
 * proxy, which cannot check rights and so refuses such a key. `watchProxyRefusal` asks the servers whether that is the
 * reason for a refusal. If it is, `withFallback` switches each live subscription to polling the stored history, where
 * the servers do check rights.
 */
import { onAbort } from '../../platform/base/waiting.ts'
import { KEY_RIGHTS } from '../../protocol/rights.ts'
import type { Requests } from '../calls/requests.ts'
import type { Subscription } from '../types.ts'

export type ProxyRefusal = {
  /** Aborted when the key is known to be limited. The client then keeps polling, even if the key gets more rights. */
  readonly limited: AbortSignal
  /**
   * Call this when a proxy has refused the key, which it does without a reason.
   * @returns whether the key is limited
   */
  isKeyLimited(): Promise<boolean>
  /** Call this when the client has no key, and the proxies need one. */
  giveUp(): void
}

const DEADLINE_MS = 5000

export function watchProxyRefusal(call: Requests['call'], ending: AbortSignal): ProxyRefusal {
  const limitedKey = new AbortController()
  let asking: Promise<void> | null = null
  const ask = async (): Promise<void> => {
    const reply = await call(KEY_RIGHTS, {}, { deadlineMs: DEADLINE_MS, signal: ending }).catch(() => null)
    if (reply?.rights != null) limitedKey.abort()
    asking = null
  }
  return {
    limited: limitedKey.signal,
    giveUp: () => limitedKey.abort(),
    async isKeyLimited() {
      if (!limitedKey.signal.aborted) asking ??= ask()
      await asking
      return limitedKey.signal.aborted
    },
  }
}

/**
 * Wraps a live subscription, and continues with `fromHistory` when the key turns out to be limited.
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
      const liveItems = live[Symbol.asyncIterator]()
      return {
        async next() {
          const next = await liveItems.next()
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
