/**
 * A hash table of fixed size that remembers the latest `dedupe` names, which senders give their jobs so that no job is
 * added twice. It maps the hash of a name to a job's number; dedupe-names.ts uses it. The entries are in a ring buffer,
 * where a new one overwrites the oldest. Each entry links to the previous one of its bucket, so nothing has to be
 * unlinked: a search ends at the first forgotten entry. An entry also has a *tag*, which stands
 * for its channel (name-keeping.ts). A stored entry may have the tag 0, which is none.
 */
const BUCKETS = 1 << 18

export class Dedupe {
  /** Servers may differ in it, because name-keeping.ts makes room before it adds an entry. */
  readonly capacity: number
  /** Two numbers for each slot of the ring: a hash, and its job. */
  readonly #pairs: Float64Array
  readonly #tags: Uint32Array
  /**
   * For each slot, how many entries earlier the previous one of its bucket was added; 0 if there is none in the ring.
   */
  readonly #distanceToPrevious: Uint32Array
  /** For each bucket, the value of `#count` after its newest entry was added; 0 if it has none. */
  readonly #newest = new Float64Array(BUCKETS)
  /** How many entries have ever been added. */
  #count = 0
  #size = 0
  /** The newest slot with the highest job, or -1 from when that is overwritten until `highest` has searched again. */
  #highestSlot = -1

  constructor(capacity: number) {
    this.capacity = capacity
    this.#pairs = new Float64Array(2 * capacity)
    this.#tags = new Uint32Array(capacity)
    this.#distanceToPrevious = new Uint32Array(capacity)
  }

  get size(): number {
    return this.#size
  }

  /** Whether any entry has a tag. Once one has, all later ones have. */
  get hasTags(): boolean {
    return this.#count > 0 && this.#tags[(this.#count - 1) % this.capacity] !== 0
  }

  /** The highest job of any name, or 0. */
  get highest(): number {
    if (this.#size === 0) return 0
    if (this.#highestSlot === -1) {
      this.#highestSlot = (this.#count - this.size) % this.capacity
      for (let count = this.#count - this.size; count < this.#count; count++) this.#compare(count % this.capacity)
    }
    return this.#pairs[2 * this.#highestSlot + 1]!
  }

  #compare(slot: number): void {
    if (this.#pairs[2 * slot + 1]! >= this.#pairs[2 * this.#highestSlot + 1]!) this.#highestSlot = slot
  }

  /** The ring must not be empty. */
  get oldest(): { hash: number; entry: number; tag: number } {
    const slot = (this.#count - this.#size) % this.capacity
    return { hash: this.#pairs[2 * slot]!, entry: this.#pairs[2 * slot + 1]!, tag: this.#tags[slot]! }
  }

  forgetOldest(): void {
    if (this.#highestSlot === (this.#count - this.#size) % this.capacity) this.#highestSlot = -1
    this.#size--
  }

  /** A copy with another capacity, which must be enough for all entries. */
  resized(capacity: number): Dedupe {
    const copy = new Dedupe(capacity)
    for (let count = this.#count - this.#size; count < this.#count; count++) {
      const slot = count % this.capacity
      copy.add(this.#pairs[2 * slot]!, this.#pairs[2 * slot + 1]!, this.#tags[slot]!)
    }
    return copy
  }

  /** @returns the newest job whose name has this hash, or 0 */
  find(hash: number): number {
    for (let count = this.#newest[hash % BUCKETS]!; count > this.#count - this.#size;) {
      const slot = (count - 1) % this.capacity
      if (this.#pairs[2 * slot] === hash) return this.#pairs[2 * slot + 1]!
      count = this.#distanceToPrevious[slot] === 0 ? 0 : count - this.#distanceToPrevious[slot]!
    }
    return 0
  }

  add(hash: number, n: number, tag = 0): void {
    if (this.#size === this.capacity) this.forgetOldest()
    this.#size++
    const slot = this.#count++ % this.capacity
    const previous = this.#newest[hash % BUCKETS]!
    this.#pairs[2 * slot] = hash
    this.#pairs[2 * slot + 1] = n
    this.#tags[slot] = tag
    this.#distanceToPrevious[slot] = previous > 0 && this.#count - previous < this.capacity ? this.#count - previous : 0
    this.#newest[hash % BUCKETS] = this.#count
    if (this.#highestSlot !== -1) this.#compare(slot)
  }

  /** A copy of all pairs of hash and job, oldest first. */
  encode(): Float64Array {
    return this.#copyInOrder(this.#pairs, new Float64Array(2 * this.size))
  }

  /** A copy of all tags, oldest first. It is empty if no entry has one. */
  encodeTags(): Uint32Array {
    return this.hasTags ? this.#copyInOrder(this.#tags, new Uint32Array(this.size)) : new Uint32Array()
  }

  #copyInOrder<Numbers extends Float64Array | Uint32Array>(ring: Numbers, copy: Numbers): Numbers {
    const start = (ring.length / this.capacity) * ((this.#count - this.#size) % this.capacity)
    const older = ring.subarray(start, start + copy.length)
    copy.set(older)
    copy.set(ring.subarray(0, copy.length - older.length), older.length)
    return copy
  }
}
