/** A binary heap from which any item can be removed. An item is in one heap at most, and `at` is its place there. */
export class Heap<Item extends { n: number; at: number }> {
  readonly #items: Item[] = []
  readonly #keyOf: (item: Item) => number

  /** Items are ordered by their keys, and then by `n`. A key must not change while its item is in the heap. */
  constructor(keyOf: (item: Item) => number) {
    this.#keyOf = keyOf
  }

  get size(): number {
    return this.#items.length
  }

  get first(): Item | undefined {
    return this.#items[0]
  }

  add(item: Item): void {
    this.#settle(item, this.#items.push(item) - 1)
  }

  remove(item: Item): void {
    const last = this.#items.pop()!
    if (last !== item) this.#settle(last, item.at)
  }

  /** Calls `visit` for all items up to a key, in no particular order. */
  upTo(key: number, visit: (item: Item) => void, at = 0): void {
    const item = this.#items[at]
    if (item === undefined || this.#keyOf(item) > key) return
    visit(item)
    this.upTo(key, visit, 2 * at + 1)
    this.upTo(key, visit, 2 * at + 2)
  }

  #isBefore(a: Item, b: Item): boolean {
    return (this.#keyOf(a) - this.#keyOf(b) || a.n - b.n) < 0
  }

  /** Moves an item up or down from a free place. */
  #settle(item: Item, free: number): void {
    const items = this.#items
    let at = free
    while (at > 0 && this.#isBefore(item, items[(at - 1) >> 1]!)) at = this.#move((at - 1) >> 1, at)
    for (let child = 2 * at + 1; child < items.length; child = 2 * at + 1) {
      if (child + 1 < items.length && this.#isBefore(items[child + 1]!, items[child]!)) child++
      if (!this.#isBefore(items[child]!, item)) break
      at = this.#move(child, at)
    }
    items[at] = item
    item.at = at
  }

  /** @returns the place that has become free */
  #move(from: number, to: number): number {
    const item = this.#items[from]!
    this.#items[to] = item
    item.at = to
    return from
  }
}
