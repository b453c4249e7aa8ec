/**
 * The last wakes, for the requests that were under way when they came. The server that parks such a request may not
 * have known yet what the wake is about.
 *
 * A wake's count is used up, by parked requests and by these alike. So no wake causes more work than it asks for, and a
 * stream of wakes cannot keep all waiting requests circling. A wake is not decoded until somebody looks at it.
 */
import { readWakes } from '../protocol/park.ts'

const MAX_WAKES = 256
const MAX_BYTES = 1 << 20

type Wake = { body: Buffer; counts: Map<string, number> | null; worker: number }

export class RecentWakes {
  readonly #wakes: Wake[] = []
  #bytes = 0
  /** The number of wakes so far. */
  total = 0

  /** @param counts what is left of the wake, or null if it was not decoded */
  add(body: Buffer, counts: Map<string, number> | null, worker: number): void {
    this.total++
    // A frame shares its memory with all that was read together with it.
    this.#wakes.push({ body: Buffer.from(body), counts, worker })
    this.#bytes += body.length
    while (this.#wakes.length > MAX_WAKES || this.#bytes > MAX_BYTES) this.#bytes -= this.#wakes.shift()!.body.length
  }

  /** Whether all wakes are still here that came after `total` had this value. */
  hasAllSince(total: number): boolean {
    return this.total - total <= this.#wakes.length
  }

  /**
   * Uses up one count for a key, from a wake that came after `total` had this value.
   * @returns the worker that sent the wake, or null if there is no such wake
   */
  use(key: string, total: number): number | null {
    const oldest = Math.max(0, this.#wakes.length - (this.total - total))
    for (let i = this.#wakes.length - 1; i >= oldest; i--) {
      const wake = this.#wakes[i]!
      wake.counts ??= readWakes(wake.body)
      const count = wake.counts.get(key) ?? 0
      if (count === 0) continue
      wake.counts.set(key, count - 1)
      return wake.worker
    }
    return null
  }
}
