/** Removes the messages whose time to live is over. As in RabbitMQ, only those at the head of a queue expire. */
import { LIMITS } from '../../../protocol/limits.ts'
import { Alarm } from './alarm.ts'
import type { Dated, Entry, Store } from './store.ts'

/** Takes drop what has expired anyway. So the head is checked only when they have paused for this long. */
const QUIET_MS = 100
/** The pause if the head cannot be read or taken now. It doubles up to the second value. */
const RETRY_MS = { min: 20, max: 1000 }
/** Methods wait during a run of drops. For its length, a large message counts as this many small ones. */
const LARGE_WORK = 400

/**
 * - `idle`: no ready message is known to have a TTL.
 * - `scheduled`: the head is known, and the timer is set for its end.
 * - `moving`: consumers have taken the head, and the timer is set for a check.
 * - `due`: the next pass of the queue checks the head.
 * - `checking`: that is under way.
 */
export type ExpiryState = 'idle' | 'scheduled' | 'moving' | 'due' | 'checking'

export type ExpiringQueue = {
  head: Store['head']
  /** Takes messages for no consumer. It may give fewer than there are. */
  peek(max: number): Promise<Entry[]>
  /** When a message's TTL is over, and whether it has expired. */
  endOf(message: Dated): number
  hasExpired(message: Dated): boolean
  drop(entry: Entry): Promise<unknown>
  release(entry: Entry): void
  requestPass(): void
}

export class Expiry {
  readonly #queue: ExpiringQueue
  readonly #alarm = new Alarm(() => this.#becomeDue())
  #state: ExpiryState = 'idle'
  /** Whether a message with a TTL has arrived during the check. It matters only if that finds no head. */
  #hasArrival = false
  /** Whether the only reason for the next check is that a native producer may have given the head a TTL. */
  #isSpotCheck = false
  /** How many messages the next take asks for. Those that have not expired go back, so it follows the last result. */
  #batch = 1
  #retryMs = RETRY_MS.min

  constructor(queue: ExpiringQueue) {
    this.#queue = queue
  }

  get state(): ExpiryState {
    return this.#state
  }

  /** A message with a TTL has arrived at the tail. */
  noteArrival(): void {
    this.#hasArrival = true
    this.#isSpotCheck = false
    if (this.#state === 'idle') this.noteChange()
  }

  /** The head has left. */
  noteTake(): void {
    if (this.#state === 'idle') return
    this.#state = 'moving'
    this.#alarm.set(QUIET_MS)
  }

  /** Any message may be at the head now, and may have expired. */
  noteChange(): void {
    this.#isSpotCheck = false
    this.#becomeDue()
  }

  /** The head has not been read yet. If it has no TTL, an idle queue stays idle, so that its takes cause no checks. */
  noteUnknownHead(): void {
    this.#isSpotCheck ||= this.#state === 'idle'
    this.#becomeDue()
  }

  #becomeDue(): void {
    this.#state = 'due'
    this.#queue.requestPass()
  }

  /**
   * Drops expired messages if a check is due. Of a backlog it drops a part, and stays `due`.
   * @param isAwaited whether a client waits for a count, which must not include expired messages
   */
  async check(isAwaited: boolean): Promise<void> {
    if (this.#state !== 'due' && !(isAwaited && this.#state === 'moving')) return
    this.#state = 'checking'
    this.stop()
    let next: number | 'idle' | 'due' = 'due'
    try {
      next = await this.#dropExpired()
    } finally {
      if (next === 'due' || this.state === 'due' || (next === 'idle' && this.#hasArrival)) this.#becomeDue()
      else this.#state = next === 'idle' ? 'idle' : 'scheduled'
      if (typeof next === 'number') this.#alarm.set(Math.max(0, next - performance.now()) + 1)
    }
  }

  stop(): void {
    this.#alarm.set(Number.POSITIVE_INFINITY)
  }

  /** @returns the time of the next check, or else the next state */
  async #dropExpired(): Promise<number | 'idle' | 'due'> {
    const queue = this.#queue
    for (let dropped = 0; dropped < 4 * LIMITS.leaseJobs;) {
      this.#hasArrival = false
      const head = await queue.head()
      if (head === null) return 'idle'
      this.#isSpotCheck &&= head !== 'loading' && queue.endOf(head) === Number.POSITIVE_INFINITY
      if (this.#isSpotCheck) return 'idle'
      // A head that stays unknown may be an erased job, which a take removes.
      if (head === 'loading' && this.#retryMs < RETRY_MS.max) return this.#retryAt()
      if (head !== 'loading' && !queue.hasExpired(head)) return queue.endOf(head)
      const { count, fresh } = await this.#dropRun()
      if (fresh !== undefined) return queue.endOf(fresh)
      if (count === 0) return this.#retryAt()
      this.#retryMs = RETRY_MS.min
      dropped += count + LIMITS.leaseJobs
    }
    return 'due'
  }

  /** Drops messages up to the first `fresh` one. Each take overlaps the drops of the one before. */
  async #dropRun(): Promise<{ count: number; fresh: Entry | undefined }> {
    const queue = this.#queue
    let count = 0
    let drops: Promise<unknown> | undefined
    for (let work = 0; ;) {
      const entries = await queue.peek(this.#batch)
      await drops
      const firstFresh = entries.findIndex((entry) => !queue.hasExpired(entry))
      const others = firstFresh === -1 ? [] : entries.splice(firstFresh)
      drops = Promise.all(entries.map(queue.drop))
      for (const entry of others) queue.release(entry)
      count += entries.length
      work += entries[0]?.large === undefined ? entries.length : LARGE_WORK
      this.#batch = Math.min(2 * count + 1, LIMITS.leaseJobs)
      if (others.length === 0 && entries.length > 0 && work < 4 * LIMITS.leaseJobs) continue
      await drops
      return { count, fresh: others[0] }
    }
  }

  #retryAt(): number {
    const ms = this.#retryMs
    this.#retryMs = Math.min(2 * ms, RETRY_MS.max)
    return performance.now() + ms
  }
}
