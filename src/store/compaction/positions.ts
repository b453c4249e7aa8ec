/** A set of positions for millions of members. It takes one bit for each position near them. */

const PAGE = 1 << 13

export class PositionSet {
  readonly #pages = new Map<number, Uint8Array>()

  add(n: number): void {
    const index = Math.floor(n / PAGE)
    const page = this.#pages.get(index) ?? this.#pages.set(index, new Uint8Array(PAGE / 8)).get(index)!
    page[(n % PAGE) >> 3]! |= 1 << (n % 8)
  }

  has(n: number): boolean {
    return ((this.#pages.get(Math.floor(n / PAGE))?.[(n % PAGE) >> 3] ?? 0) & (1 << (n % 8))) !== 0
  }
}
