/** A timer that can be set again, also for longer than Node's own. */
import { LONGEST_TIMER_MS } from '../../../client/calls/waits.ts'

export class Alarm {
  readonly #ring: () => void
  #timer: NodeJS.Timeout | null = null

  constructor(ring: () => void) {
    this.#ring = ring
  }

  get isSet(): boolean {
    return this.#timer !== null
  }

  /** @param ms infinity switches it off */
  set(ms: number): void {
    clearTimeout(this.#timer ?? undefined)
    this.#timer = null
    if (ms === Number.POSITIVE_INFINITY) return
    const end = (): void => {
      this.#timer = null
      if (ms > LONGEST_TIMER_MS) this.set(ms - LONGEST_TIMER_MS)
      else this.#ring()
    }
    this.#timer = setTimeout(end, Math.min(ms, LONGEST_TIMER_MS)).unref()
  }
}
