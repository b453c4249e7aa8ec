/**
 * The priority queues in which a queue keeps its ready jobs, its timers and its leases. Each item stores its own index
 * in the heap, so that it can be removed from the middle in logarithmic time.
 */

/** A priority queue. `Heap` implements it, and so does the special delivery order of some AMQP queues. */
export type Ranking<Item> = {
  readonly size: number
  readonly first: Item | undefined
  add(item: Item): void
  remove(item: Item): void
  visitAll(visit: (item: Item) => void): void
}

/**
 * Finds the first item that passes a test, unless more than `maxSkipped` items come before it. It removes the items
 * that it skips, and adds them again afterwards.
 */
export function findFirst<Item>(
  items: Ranking<Item>,
  test: (item: Item) => boolean,
  maxSkipped: number,
): Item | undefined {
  const skipped: Item[] = []
  for (let item = items.first; item !== undefined && skipped.length <= maxSkipped && !test(item); item = items.first) {
    skipped.push(item)
    items.remove(item)
  }
  const found = skipped.length <= maxSkipped ? items.first : undefined
  for (const item of skipped) items.add(item)
  return found
}

/** A binary heap from which any item can be removed. An item is in one heap at most. */
export class Heap<Item extends { n: number; heapIndex: number }> {
  size = 0
  first: Item | undefined = undefined
  readonly #items: Item[] = []
  readonly #keyOf: (item: Item) => number

  /** Items are ordered by their keys, and then by `n`. A key must not change while its item is in the heap. */
  constructor(keyOf: (item: Item) => number) {
    this.#keyOf = keyOf
  }

  add(item: Item): void {
    this.size = this.#items.push(item)
    this.#settle(item, this.size - 1)
    this.first = this.#items[0]
  }

  remove(item: Item): void {
    const last = this.#items.pop()!
    if (last !== item) this.#settle(last, item.heapIndex)
    this.size = this.#items.length
    this.first = this.#items[0]
  }

  /** In no particular order. */
  visitAll(visit: (item: Item) => void): void {
    for (const item of this.#items) visit(item)
  }

  /** Calls `visit` for all items up to a key, in no particular order. */
  upTo(key: number, visit: (item: Item) => void, index = 0): void {
    const item = this.#items[index]
    if (item === undefined || this.#keyOf(item) > key) return
    visit(item)
    this.upTo(key, visit, 2 * index + 1)
    this.upTo(key, visit, 2 * index + 2)
  }

  /** Puts an item into the heap, beginning at a free index, and sifts it up or down to its place. */
  #settle(item: Item, free: number): void {
    const items = this.#items
    const key = this.#keyOf(item)
    let index = free
    for (let parent = (index - 1) >> 1; index > 0; parent = (index - 1) >> 1) {
      const above = items[parent]!
      if ((key - this.#keyOf(above) || item.n - above.n) >= 0) break
      items[index] = above
      above.heapIndex = index
      index = parent
    }
    for (let child = 2 * index + 1; child < items.length; child = 2 * index + 1) {
      let below = items[child]!
      let belowKey = this.#keyOf(below)
      const right = items[child + 1]
      const rightKey = right === undefined ? 0 : this.#keyOf(right)
      if (right !== undefined && (rightKey - belowKey || right.n - below.n) < 0) {
        below = right
        belowKey = rightKey
        child++
      }
      if ((belowKey - key || below.n - item.n) >= 0) break
      items[index] = below
      below.heapIndex = index
      index = child
    }
    items[index] = item
    item.heapIndex = index
  }
}
