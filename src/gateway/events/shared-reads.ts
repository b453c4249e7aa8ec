import { onAbort } from '../../platform/base/waiting.ts'

type Shared<Result> = { result: Promise<Result>; readers: number; abandoned: AbortController }

/**
 * Lets everybody who wants the same thing at the same time share one read. The readers of a channel fall behind together,
 * so without this the cluster would look up each page once for each of them.
 * @returns a function that joins the read with a key, or starts it. A read is aborted when its last reader has left.
 */
export function shareReads<Result>() {
  const running = new Map<string, Shared<Result>>()
  return async (key: string, read: (signal: AbortSignal) => Promise<Result>, signal: AbortSignal): Promise<Result> => {
    signal.throwIfAborted()
    if (!running.has(key)) {
      const abandoned = new AbortController()
      running.set(key, { result: read(abandoned.signal), readers: 0, abandoned })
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
        running.delete(key)
        shared.abandoned.abort()
      }
    }
  }
}
