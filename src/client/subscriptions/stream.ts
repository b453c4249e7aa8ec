/**
 * The buffer between a live subscription and the program that reads it with `for await`. Publications are pushed as
 * they arrive, whether or not the program keeps up. So the buffer is limited in items and in bytes, and drops its older
 * half when it is full. An item may be completed only when it is read, which is how large payloads are fetched.
 */

type Load<T> = (item: T) => Promise<T | null>

export type Stream<T> = {
  /**
   * @param bytes the approximate size of the item
   * @param load completes the item when it is read, while later ones wait. With null, it is skipped. It must not fail.
   * @returns how many items were dropped: 0, or the older half if the buffer was full
   */
  push(item: T, bytes: number, load?: Load<T>): number
  /** Accepts no more items. The reader still gets the buffered ones. */
  end(): void
  /** @param onReturn called when the reader leaves its loop */
  iterate(onReturn: () => void): AsyncIterator<T>
}

const MAX_ITEMS = 100_000
/** The limit for encoded items. Decoded, they need a few times as much memory. */
const MAX_BYTES = 32 << 20

export function createStream<T>(): Stream<T> {
  let items: { item: T; bytes: number; load: Load<T> | undefined }[] = []
  /** The index of the first unread item. */
  let head = 0
  let bufferedBytes = 0
  let ended = false
  let isLoading = false
  const pendingReads: ((result: IteratorResult<T>) => void)[] = []

  const take = (): T => {
    const { item, bytes } = items[head++]!
    bufferedBytes -= bytes
    if (head === items.length) {
      items = []
      head = 0
    }
    return item
  }
  const serveReaders = (): void => {
    while (!isLoading && pendingReads.length > 0 && head < items.length) {
      const { load } = items[head]!
      isLoading = load !== undefined
      if (load === undefined) pendingReads.shift()!({ done: false, value: take() })
      else void load(take()).then(onLoaded)
    }
    if (ended && !isLoading) for (const reader of pendingReads.splice(0)) reader({ done: true, value: undefined })
  }
  const onLoaded = (value: T | null): void => {
    isLoading = false
    if (value !== null) pendingReads.shift()!({ done: false, value })
    serveReaders()
  }
  return {
    push(item, bytes, load) {
      if (ended) return 0
      items.push({ item, bytes, load })
      bufferedBytes += bytes
      serveReaders()
      const unread = items.length - head
      if (unread < MAX_ITEMS && bufferedBytes < MAX_BYTES) return 0
      const dropped = Math.ceil(unread / 2)
      items = items.slice(head + dropped)
      head = 0
      bufferedBytes = items.reduce((sum, entry) => sum + entry.bytes, 0)
      return dropped
    },
    end() {
      ended = true
      serveReaders()
    },
    iterate: (onReturn) => ({
      next() {
        if (!isLoading && head < items.length && items[head]!.load === undefined)
          return Promise.resolve({ done: false, value: take() })
        return new Promise((resolve) => {
          pendingReads.push(resolve)
          serveReaders()
        })
      },
      return() {
        onReturn()
        return Promise.resolve({ done: true, value: undefined })
      },
    }),
  }
}
