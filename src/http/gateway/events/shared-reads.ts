import { onAbort } from '../../../platform/base/waiting.ts'

type Shared<Result> = { result: Promise<Result>; startedAt: number; readers: number; abandoned: AbortController }

/**
 * Lets everybody who wants the same thing at the same time share one read. The readers of a channel fall behind together,
 * so without this the cluster would look up each page once for each of them.
 * @returns a function that joins the read with a key, or starts it. A read is aborted when its last reader has left.
 * Nobody joins a read that began before `notBefore`, a value of `performance.now()`.
 */
export function shareReads<Result>() {
  const running = new Map<string, Shared<Result>>()
  return async (
    key: string,
    read: (signal: AbortSignal) => Promise<Result>,
    signal: AbortSignal,
    notBefore = 0,
  ): Promise<Result> => {
    signal.throwIfAborted()
    if ((running.get(key)?.startedAt ?? -1) < notBefore) {
      const abandoned = new AbortController()
      running.set(key, { startedAt: performance.now(), result: read(abandoned.signal), readers: 0, abandoned })
    }
    const shared = running.get(key)!
    shared.readers++
    let forget = (): void => {}
    try {
      return await new Promise<Result>((resolve, reject) => {
        forget = onAbort(signal, () => reject(signal.reason))
        shared.result.then(resolve, reject)
      })
    } finally {
      forget()
      if (--shared.readers === 0) {
        if (running.get(key) === shared) running.delete(key)
        shared.abandoned.abort()
      }
    }
  }
}
