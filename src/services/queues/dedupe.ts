/**
 * The last names that senders gave their jobs, each with the job's number. The names are hashes in a ring. Each links
 * to the previous one of its bucket, so nothing has to be removed: a search ends where the ring has been overwritten.
 */
const BUCKETS = 1 << 18

export class Dedupe {
  readonly #capacity: number
  /** Hash and job of each slot. */
  readonly #pairs: Float64Array
  /** For each slot, how many names earlier the previous one of its bucket came; 0 if that is forgotten. */
  readonly #back: Uint32Array
  /** For each bucket, the count after its last name. */
  readonly #newest = new Float64Array(BUCKETS)
  #count = 0

  constructor(capacity: number) {
    this.#capacity = capacity
    this.#pairs = new Float64Array(2 * capacity)
    this.#back = new Uint32Array(capacity)
  }

  get size(): number {
    return Math.min(this.#count, this.#capacity)
  }

  /** The job of the last name, or 0. */
  get last(): number {
    return this.#count === 0 ? 0 : this.#pairs[2 * ((this.#count - 1) % this.#capacity) + 1]!
  }

  /** @returns the job with this name, or 0 */
  find(hash: number): number {
    for (let count = this.#newest[hash % BUCKETS]!; count > 0 && count > this.#count - this.#capacity; ) {
      const slot = (count - 1) % this.#capacity
      if (this.#pairs[2 * slot] === hash) return this.#pairs[2 * slot + 1]!
      count = this.#back[slot] === 0 ? 0 : count - this.#back[slot]!
    }
    return 0
  }

  add(hash: number, n: number): void {
    const slot = this.#count++ % this.#capacity
    const previous = this.#newest[hash % BUCKETS]!
    this.#pairs[2 * slot] = hash
    this.#pairs[2 * slot + 1] = n
    this.#back[slot] = previous > 0 && this.#count - previous < this.#capacity ? this.#count - previous : 0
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
