/** The messages of a queue that lives only in the listener. */
import { setImmediate as turn } from 'node:timers/promises'
import { Heap } from '../../services/queues/heap.ts'
import type { Budget } from '../budget.ts'
import { type Message, sizeOf, ttlOf, unpooled } from '../message.ts'
import {
  type Dated,
  type Ending,
  type Entry,
  priorityOf,
  putAll,
  type Store,
  type Stored,
  type StoreEvents,
  type TakeOptions,
} from './store.ts'

type Kept = Entry & { at: number }

export class MemoryStore implements Store {
  readonly isShared = false
  readonly #budget: Budget
  readonly #events: StoreEvents
  readonly #ready: Heap<Kept>
  readonly #taken = new Map<number, Kept>()
  #last = 0
  #isGone = false

  constructor(budget: Budget, mostPriority: number, events: StoreEvents) {
    this.#budget = budget
    this.#events = events
    this.#ready = new Heap(({ message }) => -priorityOf(message, mostPriority))
  }

  get length(): number {
    return this.#ready.size
  }

  now(): number {
    return performance.now()
  }

  whyNot(): null {
    return null
  }

  put(given: Message, then: Stored): void {
    if (!this.#isGone) {
      const message = unpooled(given)
      this.#budget.add(sizeOf(message))
      this.#ready.add({ n: ++this.#last, time: this.now(), ttl: ttlOf(message), message, attempt: 0, at: 0 })
      this.#events.onArrived(message)
    }
    then(null)
  }

  async take(max: number, { upto = this.#last }: TakeOptions = {}): Promise<Entry[]> {
    const entries: Entry[] = []
    for (let next = this.#ready.first; next && next.n <= upto && entries.length < max; next = this.#ready.first) {
      this.#ready.remove(next)
      this.#taken.set(next.n, next)
      next.attempt++
      entries.push(next)
    }
    return entries
  }

  async finish(n: number, ending: Ending): Promise<void> {
    const kept = this.#taken.get(n)
    if (kept === undefined) return
    this.#taken.delete(n)
    if (ending.how === 'released') kept.attempt--
    if (ending.how !== 'done' && !this.#isGone) return this.#ready.add(kept)
    this.#budget.add(-sizeOf(kept.message))
    if (ending.how !== 'done' || !ending.forwards?.length) return
    // Queues that pass dead letters to each other would otherwise never let the event loop go on.
    await Promise.all([putAll(ending.forwards), turn()])
  }

  async head(): Promise<Dated[]> {
    return this.#ready.size === 0 ? [] : [this.#ready.first!]
  }

  async count(): Promise<number> {
    return this.length
  }

  async purge(): Promise<void> {
    for (let next = this.#ready.first; next !== undefined; next = this.#ready.first) {
      this.#ready.remove(next)
      this.#budget.add(-sizeOf(next.message))
    }
  }

  async destroy(): Promise<void> {
    this.#isGone = true
    // The messages that are taken still count, because their channels keep them.
    await this.purge()
  }
}
