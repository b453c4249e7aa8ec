/** The limited resources that all requests to `/rpc` share, and what one request has taken of them. */
import type { CallError } from '../client/client.ts'
import { HTTP_LIMITS } from './limits.ts'

const RESOURCES = ['requests', 'calls', 'bodyBytes', 'values', 'replies'] as const
type Resource = (typeof RESOURCES)[number]
type Amounts = Record<Resource, number>

export const noAmounts = (): Amounts => ({ requests: 0, calls: 0, bodyBytes: 0, values: 0, replies: 0 })

/** The resources that one request has taken. They are returned when its response has been sent and all its calls have ended. */
export class Ticket {
  readonly taken = noAmounts()
  /** Set when there was no room for one of its results. */
  noRoom: CallError | null = null
  holders = 1
  readonly #used: Amounts

  /** @param used what all requests have taken together */
  constructor(used: Amounts) {
    this.#used = used
  }

  /** Takes an amount if that much is left. @returns whether it was taken */
  take(resource: Resource, amount: number): boolean {
    if (this.#used[resource] + amount > HTTP_LIMITS[resource]) return false
    this.#used[resource] += amount
    this.taken[resource] += amount
    return true
  }

  release(): void {
    if (--this.holders > 0) return
    for (const resource of RESOURCES) this.#used[resource] -= this.taken[resource]
  }
}
