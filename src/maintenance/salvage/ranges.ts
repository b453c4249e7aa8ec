/** A set of positions, as runs of consecutive ones. */
export class Ranges {
  readonly #runs: [first: number, last: number][] = []
  size = 0

  /** No position may be added twice. */
  add(first: number, last: number = first): void {
    const run = this.#runs.at(-1)
    if (run?.[1] === first - 1) run[1] = last
    else this.#runs.push([first, last])
    this.size += last - first + 1
  }

  /** As in `3, 7-9`. */
  toString(): string {
    const runs = this.#runs.toSorted(([a], [b]) => a - b)
    return runs.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join(', ')
  }
}
