/**
 * How long answers have taken recently: the longest time, which counts half as much after each HALF_LIFE_MS. A request
 * that has waited less than that is probably in a queue, not lost; sending it again would only make the queue longer.
 */

const HALF_LIFE_MS = 1000

export class Pace {
  #longest = 0
  #at = 0

  /** Records an answer that came `took` ms after the question. */
  answered(took: number, now: number): void {
    if (took < this.ms(now)) return
    this.#longest = took
    this.#at = now
  }

  /** The time to expect for an answer, ms. */
  ms(now: number): number {
    return this.#longest === 0 ? 0 : this.#longest * 2 ** (-Math.max(0, now - this.#at) / HALF_LIFE_MS)
  }
}
