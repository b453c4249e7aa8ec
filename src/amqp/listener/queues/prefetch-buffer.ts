/**
 * The *prefetch buffer* of a replicated AMQP queue has messages that the listener has taken from the cluster ahead of
 * need, so that a delivery to a quick consumer needs no commit of its own. For clients they are still the first ready
 * messages (D12). So the buffer is *released*, which gives its messages back to the cluster, whenever a message comes
 * back from a consumer, and before anything else looks at the queue.
 *
 * Native programs can see the buffer. Its messages are leased, and may be delivered just after a native deletion of the
 * queue, or before its first job with a priority. The servers answer an erasure or a native purge, drop or pause 250 ms
 * late, by when even a stalled listener delivers nothing that it has prefetched earlier. Nothing is prefetched while a
 * native worker has a lease, if the jobs have keys, delays, users, parents or limited attempts, if one has ever had a
 * priority (in a quorum queue of RabbitMQ 4, above 4), or if the channel is `deletable` or has another AMQP queue.
 */
import { PREFETCH_VALID_MS } from '../../../protocol/prefetch.ts'
import type { Taken } from '../../../services/queues/take.ts'
import { Pending } from '../pending.ts'
import { Alarm } from './alarm.ts'
import type { Entry, OnTaken, TakeOptions } from './store.ts'

/** The buffer is released after this time. Its size is planned for half of it. */
const KEEP_MS = 40
/** A taken message may wait this long for its consumer's socket. It is less than the sweep of recent-messages.ts. */
export const DRAIN_MS = 40
/** The buffer's largest size, by the number of takes in a row whose messages were wanted quickly. */
const SIZES = [0, 0, 4, 16, 100]

/** A long poll on a paused queue may see any number of additions. */
const MAX_NOTED = 100

/**
 * The entries beyond `max` are taken ahead, and all of those have the `rank`. `mayWait` is false if one of the messages
 * must not stay in the buffer.
 */
export type Fetched = { entries: Entry[]; max: number; backlog: Taken['backlog']; mayWait: boolean; rank: number }

export type PrefetchSource = {
  /** With an error, nothing is fetched. */
  fetch(max: number, ahead: number, options: TakeOptions, then: (error: Error | null, fetched: Fetched) => void): void
  /** It never rejects. */
  release(entry: Entry): Promise<void>
}

export class PrefetchBuffer {
  readonly #source: PrefetchSource
  readonly #alarm = new Alarm(() => void this.release())
  readonly #releases = new Pending()
  #entries: Entry[] = []
  #rank = 0
  #validUntil = 0
  /** When the last take was answered, and with how many messages; null unless the next one may take ahead. */
  #last: { at: number; count: number } | null = null
  #streak = 0
  /** How many messages are on their way back from consumers. */
  #returning = 0
  /** The ready messages, with the buffer's. The servers have counted the jobs up to `position`. Null if unknown. */
  #count: { ready: number; position: number } | null = null
  /** What has happened during the take that is under way. */
  #meanwhile: { isOutdated: boolean; rank: number; added: (readonly number[] | null)[] } | null = null

  constructor(source: PrefetchSource) {
    this.#source = source
  }

  get size(): number {
    return this.#entries.length
  }

  get isEmpty(): boolean {
    return this.#entries.length === 0
  }

  /** Resolves when the cluster has all messages that were released or given back; null if it has. */
  get returned(): Promise<unknown> | null {
    return this.#releases.settled
  }

  /** Directly after a take: how many messages are ready, or null if only a count can tell. */
  get left(): number | null {
    return this.#count?.ready ?? null
  }

  /** Only one call at a time. */
  take(max: number, options: TakeOptions, mayPrefetch: boolean, then: OnTaken): void {
    // The alarm is late after a pause of the process.
    if (!mayPrefetch || performance.now() > this.#validUntil) void this.release()
    if (this.isEmpty) {
      const { returned } = this
      if (returned === null) this.#fetch(max, options, then)
      else void returned.then(() => this.#fetch(max, options, then))
      return
    }
    const entries = this.#entries.splice(0, max)
    if (this.#count !== null) this.#count.ready -= entries.length
    if (this.isEmpty) this.#alarm.set(Number.POSITIVE_INFINITY)
    then(null, entries)
  }

  /** @returns `returned` */
  release(): Promise<unknown> | null {
    for (const entry of this.#entries.splice(0)) void this.#releases.track(this.#source.release(entry))
    if (this.#meanwhile !== null) this.#meanwhile.isOutdated = true
    this.#alarm.set(Number.POSITIVE_INFINITY)
    this.#last = null
    this.#count = null
    return this.returned
  }

  /** A message is on its way back to its old place, which is before the buffered messages. */
  noteReturn(stored: Promise<void>): void {
    void this.release()
    this.#returning++
    void this.#releases.track(stored.then(() => this.#returning--))
  }

  /** @param numbers those of jobs that the listener has added, or null if it does not know them */
  noteAdded(numbers: readonly number[] | null): void {
    if (this.#meanwhile !== null) this.#meanwhile.isOutdated ||= this.#meanwhile.added.push(numbers) > MAX_NOTED
    else if (numbers === null || this.#count === null) this.#count = null
    else for (let at = 0; at < numbers.length; at++) if (numbers[at]! > this.#count.position) this.#count.ready++
  }

  /** A message of this rank has been stored. It must overtake buffered messages of a lower one. */
  noteRank(rank: number): void {
    if (this.#meanwhile !== null) this.#meanwhile.rank = Math.max(this.#meanwhile.rank, rank)
    else if (rank > this.#rank && !this.isEmpty) void this.release()
  }

  #fetch(max: number, options: TakeOptions, then: OnTaken): void {
    if (options.wait?.isOver) return then(null, [])
    this.#meanwhile = { isOutdated: this.#returning > 0, rank: Number.NEGATIVE_INFINITY, added: [] }
    this.#validUntil = performance.now() + PREFETCH_VALID_MS - DRAIN_MS
    this.#source.fetch(max, this.#planAhead(max), options, (error, fetched) => then(error, this.#noteFetched(fetched)))
  }

  /** @returns the entries that the take has asked for */
  #noteFetched({ entries, max, backlog, mayWait, rank }: Fetched): Entry[] {
    const meanwhile = this.#meanwhile!
    this.#meanwhile = null
    this.#last = mayWait && backlog?.ready ? { at: performance.now(), count: entries.length } : null
    this.#entries = entries.splice(max)
    this.#count = backlog ? { ready: backlog.ready + this.#entries.length, position: backlog.changed } : null
    for (let at = 0; at < meanwhile.added.length; at++) this.noteAdded(meanwhile.added[at]!)
    this.#rank = rank
    this.noteRank(meanwhile.rank)
    if (meanwhile.isOutdated || (!this.isEmpty && !(mayWait && backlog))) void this.release()
    if (!this.isEmpty) this.#alarm.set(KEEP_MS)
    return entries
  }

  /** A take for many messages shares its commit anyway. */
  #planAhead(max: number): number {
    const last = max < SIZES.at(-1)! ? this.#last : null
    const fitting = last === null ? 0 : Math.floor((last.count * KEEP_MS) / 2 / (performance.now() - last.at))
    this.#streak = fitting > max ? Math.min(this.#streak + 1, SIZES.length - 1) : 0
    return this.#streak === 0 ? 0 : Math.min(fitting - max, SIZES[this.#streak]!)
  }
}
