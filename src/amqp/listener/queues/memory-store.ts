/** The messages of a queue that lives only in the listener. */
import { Heap } from '../../../services/queues/heap.ts'
import { type Message, sizeOf, ttlOf, unpooled } from '../message.ts'
import type { MessageMemory } from '../message-memory.ts'
import { LastMessage } from './last-message.ts'
import {
  DELETED,
  type Depth,
  type Ending,
  type Entry,
  type Head,
  type LocalStore,
  type OnTaken,
  priorityOf,
  type Stored,
  type StoreEvents,
  type TakeOptions,
} from './store.ts'

/** What a message takes in each further queue. */
const ENTRY_BYTES = 256

/** All queues to which a message is routed share its bytes. */
type Shared = { message: Message; queues: number }
type Kept = Entry & { shared: Shared; heapIndex: number }

const last = new LastMessage<Shared>()

/** Whether the bytes of a message that is taken from memory stay for other queues. */
export const isInOtherQueues = (entry: Entry): boolean => (entry as Kept).shared.queues > 1

export class MemoryStore implements LocalStore {
  readonly isShared = false
  readonly settled = null
  readonly returned = null
  bufferedBytes = 0
  readonly #budget: MessageMemory
  readonly #events: Pick<StoreEvents, 'onArrived'>
  readonly #maxPriority: number
  readonly #taken = new Map<number, Kept>()
  #ready = this.#createHeap()
  #last = 0
  #isGone = false

  constructor(budget: MessageMemory, maxPriority: number, events: Pick<StoreEvents, 'onArrived'>) {
    this.#budget = budget
    this.#events = events
    this.#maxPriority = maxPriority
  }

  get length(): number {
    return this.#ready.size
  }

  get unfinished(): number {
    return this.length + this.#taken.size
  }

  get depth(): Depth {
    return { ready: this.length, unacked: this.#taken.size }
  }

  whyNot(): null {
    return null
  }

  put(given: Message, then: Stored): void {
    if (this.#isGone) return then(DELETED)
    const shared = last.message === given ? last.made! : last.keep(given, { message: unpooled(given), queues: 0 })
    const { message } = shared
    this.#budget.add(shared.queues++ === 0 ? sizeOf(message) : ENTRY_BYTES)
    this.bufferedBytes += sizeOf(message)
    this.#budget.noteGrowth(this)
    this.#ready.add({
      n: ++this.#last,
      time: performance.now(),
      ttl: ttlOf(message),
      message,
      attempt: 0,
      shared,
      heapIndex: 0,
    })
    this.#events.onArrived(message)
    then(null)
  }

  take(max: number, { leave = 0 }: TakeOptions, then: OnTaken): void {
    const entries: Entry[] = []
    while (this.length > leave && entries.length < max) {
      const next = this.#ready.first!
      this.#ready.remove(next)
      this.#taken.set(next.n, next)
      next.attempt++
      entries.push(next)
    }
    then(null, entries)
  }

  /** Its entries always have their bodies. */
  withBody<Result>(entry: Entry, work: (fetch: () => Promise<Entry>) => Promise<Result>): Promise<Result> {
    return work(async () => entry)
  }

  ack(entry: Entry, then: () => void): void {
    this.#end(entry, { how: 'done' })
    then()
  }

  async finish(entry: Entry, ending: Ending): Promise<void> {
    this.#end(entry, ending)
  }

  #end({ n }: Entry, ending: Ending): void {
    const kept = this.#taken.get(n)
    if (kept === undefined) return
    this.#taken.delete(n)
    if (ending.how === 'released') kept.attempt--
    if (ending.how === 'done' || this.#isGone) this.#free(kept)
    else this.#ready.add(kept)
  }

  async head(): Promise<Head | null> {
    const { first } = this.#ready
    return first === undefined ? null : { n: first.n, time: first.time, earliest: first.time, ttl: first.ttl }
  }

  async count(): Promise<number> {
    return this.length
  }

  countLeft(): Promise<number> {
    return this.count()
  }

  releasePrefetched(): null {
    return null
  }

  /** Nothing needs it, because these messages end with their listener. */
  async canTakeTried(): Promise<boolean> {
    return false
  }

  confirmLength(): null {
    return null
  }

  async wasUsedNatively(): Promise<boolean> {
    return false
  }

  async purge(): Promise<void> {
    this.#ready.upTo(0, (kept) => this.#free(kept))
    this.#ready = this.#createHeap()
  }

  async destroy(): Promise<boolean> {
    this.#isGone = true
    // The messages that are taken still count, because their channels keep them.
    await this.purge()
    return true
  }

  #createHeap(): Heap<Kept> {
    return new Heap(({ message }) => -priorityOf(message, this.#maxPriority))
  }

  #free({ shared, message }: Kept): void {
    this.bufferedBytes -= sizeOf(message)
    this.#budget.add(--shared.queues === 0 ? -sizeOf(message) : -ENTRY_BYTES)
  }
}
