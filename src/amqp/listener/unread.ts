/**
 * A connection reads nothing while it waits for the cluster or for memory. What its client has sent meanwhile may be
 * the use of a queue that seems to have expired.
 */

/** After a wait for room, a publisher's socket may have more than the connection has seen. */
const CATCH_UP_MS = 500

export class Unread {
  /** The connections that are behind, and since when. The earliest comes first. */
  readonly #since = new Map<object, number>()
  /** The publishers that wait for room, and when the last one went on. */
  #throttled = 0
  #throttledAt = Number.NEGATIVE_INFINITY

  noteBehind(connection: object): void {
    if (!this.#since.has(connection)) this.#since.set(connection, performance.now())
  }

  noteCaughtUp(connection: object): void {
    this.#since.delete(connection)
  }

  /** @param sign 1 when a publisher begins to wait for room, and -1 when it goes on */
  noteThrottled(sign: number): void {
    this.#throttled += sign
    this.#throttledAt = performance.now()
  }

  isBehindSince(connection: object, time: number): boolean {
    return (this.#since.get(connection) ?? Number.POSITIVE_INFINITY) <= time
  }

  /** Whether a frame that was sent before this time may not have been handled yet. */
  mayPredate(time: number): boolean {
    const [earliest = Number.POSITIVE_INFINITY] = this.#since.values()
    return earliest <= time || this.#throttled > 0 || performance.now() - this.#throttledAt < CATCH_UP_MS
  }
}
