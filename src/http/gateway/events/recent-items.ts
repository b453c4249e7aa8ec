/** Keeps the newest items of a feed in memory, in order of position and without gaps. */
import type { Data } from '../../../protocol/envelope.ts'
import { firstWhere } from '../../../protocol/search.ts'

/** An event: its position, and the text that is sent to readers. With `large`, the payload must be fetched first. */
export type Item = { n: number; text: string; large?: Data }

export type RecentItems = {
  /** Every item after this position is here. */
  readonly base: number
  /** The position of the last item that was added. */
  readonly newest: number
  add(item: Item): void
  /** The first item after a position, or null if there is none. The position must not be below `base`. */
  next(after: number): Item | null
}

const MAX_ITEMS = 1000
const MAX_BYTES = 256 << 10
/** The gateway does not hear of erasures, so a reader that is further behind asks the servers. */
const MAX_AGE_MS = 5000

/** @param from every item after this position will be added */
export function createRecentItems(from: number): RecentItems {
  const items: (Item & { at: number })[] = []
  let held = 0
  let base = from
  const dropOldest = (): void => {
    const oldest = items.shift()!
    held -= Buffer.byteLength(oldest.text)
    base = oldest.n
  }
  return {
    get base() {
      while (items.length > 0 && performance.now() - items[0]!.at > MAX_AGE_MS) dropOldest()
      return base
    },
    get newest() {
      return items.at(-1)?.n ?? base
    },
    add(item) {
      items.push({ ...item, at: performance.now() })
      held += Buffer.byteLength(item.text)
      while (items.length > 1 && (items.length > MAX_ITEMS || held > MAX_BYTES)) dropOldest()
    },
    next(after) {
      if (items.length === 0 || items.at(-1)!.n <= after) return null
      return items[firstAbove(items, after)]!
    },
  }
}

function firstAbove(items: readonly Item[], after: number): number {
  return firstWhere(items.length, (index) => items[index]!.n > after)
}
