/** A queue that is read with `for await`. Its length is limited, in items and in bytes. */

type Load<T> = (item: T) => Promise<T | null>

export type Stream<T> = {
  /**
   * @param bytes the approximate size of the item
   * @param load makes the item when it is read, while later ones wait; null leaves it out. It must not fail.
   * @returns how many items were dropped: 0, or the oldest half if the queue was full
   */
  push(item: T, bytes: number, load?: Load<T>): number
  end(): void
  /** @param onReturn called when the reader leaves its loop */
  iterate(onReturn: () => void): AsyncIterator<T>
}

const MAX_ITEMS = 100_000
/** The limit for encoded items. Decoded, they need a few times as much memory. */
const MAX_BYTES = 32 << 20

export function createStream<T>(): Stream<T> {
  let items: { item: T; bytes: number; load: Load<T> | undefined }[] = []
  let head = 0
  let held = 0
  let ended = false
  let isLoading = false
  const waiting: ((result: IteratorResult<T>) => void)[] = []

  const take = (): T => {
    const { item, bytes } = items[head++]!
    held -= bytes
    if (head === items.length) {
      items = []
      head = 0
    }
    return item
  }
  const serve = (): void => {
    while (!isLoading && waiting.length > 0 && head < items.length) {
      const { load } = items[head]!
      isLoading = load !== undefined
      if (load === undefined) waiting.shift()!({ done: false, value: take() })
      else void load(take()).then(onLoaded)
    }
    if (ended && !isLoading) for (const reader of waiting.splice(0)) reader({ done: true, value: undefined })
  }
  const onLoaded = (value: T | null): void => {
    isLoading = false
    if (value !== null) waiting.shift()!({ done: false, value })
    serve()
  }
  return {
    push(item, bytes, load) {
      if (ended) return 0
      items.push({ item, bytes, load })
      held += bytes
      serve()
      const waits = items.length - head
      if (waits < MAX_ITEMS && held < MAX_BYTES) return 0
      const dropped = Math.ceil(waits / 2)
      items = items.slice(head + dropped)
      head = 0
      held = items.reduce((sum, one) => sum + one.bytes, 0)
      return dropped
    },
    end() {
      ended = true
      serve()
    },
    iterate: (onReturn) => ({
      next() {
        if (!isLoading && head < items.length && items[head]!.load === undefined)
          return Promise.resolve({ done: false, value: take() })
        return new Promise((resolve) => {
          waiting.push(resolve)
          serve()
        })
      },
      return() {
        onReturn()
        return Promise.resolve({ done: true, value: undefined })
      },
    }),
  }
}
