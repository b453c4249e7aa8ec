/**
 * Since when a queue's consumers have had each unit of their credit. RabbitMQ delivers a message as soon as there is
 * credit for it, while here a take comes between. So a message's TTL is judged by the time of the credit that it uses.
 */

/** Older entries are merged, which bounds how far a queue can fall behind its consumers before messages expire. */
const MAX_ENTRIES = 64

export class Demand {
  /** The oldest comes first. */
  readonly #entries: { since: number; credit: number }[] = []
  #credit = 0
  #gainedAt: number | null = null

  /** The time of the credit that the next delivery uses; undefined if there is none. */
  get since(): number | undefined {
    return this.#entries[0]?.since
  }

  /** A consumer may have gained credit. */
  noteGain(): void {
    this.#gainedAt ??= performance.now()
  }

  /** @param credit that of all consumers now */
  update(credit: number): void {
    if (credit > this.#credit) {
      this.#entries.push({ since: this.#gainedAt ?? performance.now(), credit: credit - this.#credit })
      this.#credit = credit
    } else this.use(this.#credit - credit)
    this.#gainedAt = null
    if (this.#entries.length <= MAX_ENTRIES) return
    const oldest = this.#entries.shift()!
    this.#entries[0]!.credit += oldest.credit
  }

  use(credit: number): void {
    for (let left = Math.min(credit, this.#credit); left > 0;) {
      const oldest = this.#entries[0]!
      const used = Math.min(left, oldest.credit)
      left -= used
      this.#credit -= used
      oldest.credit -= used
      if (oldest.credit === 0) this.#entries.shift()
    }
  }
}
