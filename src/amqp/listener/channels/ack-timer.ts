/** The time limit for the acks of one channel (D18). One timer serves all its deliveries. */
import { Alarm } from '../queues/alarm.ts'
import { Refusal } from '../wire/refusal.ts'
import type { ChannelContext } from './context.ts'

const NEVER = Number.POSITIVE_INFINITY
/** The least pause between two checks. */
const CHECK_MS = 1000

export type AckLimit = { queue: string; ms: number; endsAt: number }

export class AckTimer {
  /** Whether it has closed the channel. */
  hasFired = false
  readonly #channel: ChannelContext
  readonly #unacked: () => Iterable<{ limit: AckLimit | null }>
  readonly #alarm = new Alarm(() => this.#check())
  #checksAt = NEVER
  /** A limit that has ended by this time closes the channel at the next check. Its ack may have been unread so far. */
  #overdueAt = 0

  constructor(channel: ChannelContext, unacked: () => Iterable<{ limit: AckLimit | null }>) {
    this.#channel = channel
    this.#unacked = unacked
  }

  /** For a new delivery. */
  start(queue: string, ms: number): AckLimit {
    const endsAt = performance.now() + ms
    if (endsAt + CHECK_MS < this.#checksAt) this.#checkAt(endsAt)
    return { queue, ms, endsAt }
  }

  /** Call this when a rollback has made deliveries unacked again. */
  resume(): void {
    this.#checkAt(Math.min(this.#checksAt, performance.now() + CHECK_MS))
  }

  stop(): void {
    this.#checkAt(NEVER)
  }

  #checkAt(time: number): void {
    this.#checksAt = time
    this.#alarm.set(Math.max(0, time - performance.now()) + 1)
  }

  #check(): void {
    const [{ id, vhost, link, fail }, now] = [this.#channel, performance.now()]
    let first: AckLimit | undefined
    for (const { limit } of this.#unacked())
      if (limit !== null && limit.endsAt < (first?.endsAt ?? NEVER)) first = limit
    const isStalled = vhost.common.unread.isBehindSince(link, now - CHECK_MS)
    if (first !== undefined && first.endsAt <= this.#overdueAt && !isStalled) {
      const why = `delivery acknowledgement on channel ${id} timed out. Timeout value used: ${first.ms} ms`
      this.hasFired = true
      return fail(new Refusal('PRECONDITION_FAILED', `${why}, for queue '${first.queue}'`))
    }
    this.#overdueAt = isStalled ? 0 : now
    this.#checkAt(Math.max(first?.endsAt ?? NEVER, now + CHECK_MS))
  }
}
