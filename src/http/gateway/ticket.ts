/** The limited resources that all requests to `/rpc` share, and what one request has taken of them. */

import type { CallError } from '../../client/client.ts'
import { fitBudget } from '../../platform/base/budgets.ts'
import { NO_MEMORY, reserveMemory } from '../rpc/large/memory.ts'
import type { Semaphore } from '../rpc/semaphore.ts'
import { HTTP_LIMITS } from './limits.ts'

const RESOURCES = ['requests', 'calls', 'bodyBytes', 'values', 'replies', 'largeRequests'] as const
type Resource = (typeof RESOURCES)[number]
type Amounts = Record<Resource, number>

function limitOf(resource: Resource): number {
  if (resource === 'bodyBytes') return fitBudget('httpBodies')
  return resource === 'replies' ? fitBudget('httpReplies') : HTTP_LIMITS[resource]
}

export const noAmounts = (): Amounts => ({
  requests: 0,
  calls: 0,
  bodyBytes: 0,
  values: 0,
  replies: 0,
  largeRequests: 0,
})

/** The resources that one request has taken. They are returned when its response has been sent and all its calls have ended. */
export class Ticket {
  readonly taken = noAmounts()
  /** Set when there was no room for one of its results. */
  noRoom: CallError | null = null
  holders = 1
  readonly #used: Amounts
  readonly #largeMemory: Semaphore
  #reservedBytes = 0
  #released: AbortController | undefined

  /** @param used what all requests have taken together */
  constructor(used: Amounts, largeMemory: Semaphore) {
    this.#largeMemory = largeMemory
    this.#used = used
  }

  /** Takes an amount if that much is left. @returns whether it was taken */
  take(resource: Resource, amount: number): boolean {
    if (this.#used[resource] + amount > limitOf(resource)) return false
    this.#used[resource] += amount
    this.taken[resource] += amount
    return true
  }

  /** Counts the request among the large ones, once. */
  takeLarge(): boolean {
    return this.holders > 0 && (this.taken.largeRequests > 0 || this.take('largeRequests', 1))
  }

  /** Waits for free memory for large values. @throws {CallError} if there is none */
  async reserve(bytes: number): Promise<void> {
    if (!this.takeLarge()) throw NO_MEMORY
    this.#released ??= new AbortController()
    // A request that needs more than all of it must not wait for itself.
    const more = Math.min(bytes, this.#largeMemory.capacity - this.#reservedBytes)
    if (more === 0) return
    this.#reservedBytes += more
    await reserveMemory(this.#largeMemory, more, this.#released.signal, HTTP_LIMITS.large.waitMs).catch((error) => {
      this.#reservedBytes -= more
      throw error
    })
  }

  giveBack(resource: Resource): void {
    this.#used[resource] -= this.taken[resource]
    this.taken[resource] = 0
  }

  release(): void {
    if (--this.holders > 0) return
    for (const resource of RESOURCES) this.giveBack(resource)
    this.#released?.abort()
  }
}
