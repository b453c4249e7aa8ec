/** What is remembered of calls that have ended, for their callers' retries. Pure: time is an argument. */
import { fitBudget } from '../../platform/base/budgets.ts'

export const REMEMBER_MS = 10_000
const MAX_ENTRIES = 100_000

/** The reply to a call, or null if it has none; and how many workers were lost with it. */
export type Remembered = { fingerprint: number; reply: Buffer | null; deaths: number }

export class Memory {
  /** The oldest first. */
  readonly #entries = new Map<string, Remembered & { until: number }>()
  #bytes = 0

  get size(): number {
    return this.#entries.size
  }

  get(key: string): Remembered | undefined {
    return this.#entries.get(key)
  }

  set(key: string, remembered: Remembered, now: number): void {
    this.#delete(key)
    this.#entries.set(key, { ...remembered, until: now + REMEMBER_MS })
    this.#bytes += sizeOf(key, remembered)
    if (!this.#isOverLimit()) return
    // Frees a tenth, because finding the oldest entry of a map takes the longer, the more were deleted before it.
    for (const oldest of this.#entries.keys()) {
      if (!this.#isOverLimit(0.9)) break
      this.#delete(oldest)
    }
  }

  forgetOld(now: number): void {
    for (const [key, { until }] of this.#entries) {
      if (until > now) break
      this.#delete(key)
    }
  }

  #isOverLimit(share = 1): boolean {
    return this.#entries.size > share * MAX_ENTRIES || this.#bytes > share * fitBudget('rpcReplies')
  }

  #delete(key: string): void {
    const entry = this.#entries.get(key)
    if (entry === undefined) return
    this.#entries.delete(key)
    this.#bytes -= sizeOf(key, entry)
  }
}

const sizeOf = (key: string, { reply }: Remembered): number => key.length + (reply?.length ?? 0)
