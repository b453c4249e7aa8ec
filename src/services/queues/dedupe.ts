/**
 * A hash table of fixed size that remembers the latest `dedupe` names, which senders give their jobs so that no job is
 * added twice. It maps the hash of a name to a job's number; dedupe-names.ts uses it. The entries are in a ring buffer,
 * where a new one overwrites the oldest. Each entry links to the previous one of its bucket, so nothing has to be
 * removed: a search ends where the ring has been overwritten.
 */
const BUCKETS = 1 << 18

export class Dedupe {
  readonly #capacity: number
  /** Two numbers for each slot of the ring: a hash, and its job. */
  readonly #pairs: Float64Array
  /**
   * For each slot, how many entries earlier the previous one of its bucket was added; 0 if there is none in the ring.
   */
  readonly #distanceToPrevious: Uint32Array
  /** For each bucket, the value of `#count` after its newest entry was added; 0 if it has none. */
  readonly #newest = new Float64Array(BUCKETS)
  /** How many entries have ever been added. */
  #count = 0

  constructor(capacity: number) {
    this.#capacity = capacity
    this.#pairs = new Float64Array(2 * capacity)
    this.#distanceToPrevious = new Uint32Array(capacity)
  }

  get size(): number {
    return Math.min(this.#count, this.#capacity)
  }

  /** The job of the last name, or 0. */
  get last(): number {
    return this.#count === 0 ? 0 : this.#pairs[2 * ((this.#count - 1) % this.#capacity) + 1]!
  }

  /** @returns the newest job whose name has this hash, or 0 */
  find(hash: number): number {
    for (let count = this.#newest[hash % BUCKETS]!; count > 0 && count > this.#count - this.#capacity; ) {
      const slot = (count - 1) % this.#capacity
      if (this.#pairs[2 * slot] === hash) return this.#pairs[2 * slot + 1]!
      count = this.#distanceToPrevious[slot] === 0 ? 0 : count - this.#distanceToPrevious[slot]!
    }
    return 0
  }

  add(hash: number, n: number): void {
    const slot = this.#count++ % this.#capacity
    const previous = this.#newest[hash % BUCKETS]!
    this.#pairs[2 * slot] = hash
    this.#pairs[2 * slot + 1] = n
    this.#distanceToPrevious[slot] =
      previous > 0 && this.#count - previous < this.#capacity ? this.#count - previous : 0
    this.#newest[hash % BUCKETS] = this.#count
  }

  /** A copy of all pairs of hash and job, oldest first. */
  encode(): Float64Array {
    const next = 2 * (this.#count % this.#capacity)
    if (this.#count < this.#capacity) return this.#pairs.slice(0, next)
    const pairs = new Float64Array(this.#pairs.length)
    pairs.set(this.#pairs.subarray(next))
    pairs.set(this.#pairs.subarray(0, next), pairs.length - next)
    return pairs
  }
}
