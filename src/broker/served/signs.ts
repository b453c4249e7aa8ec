/**
 * Signs of life for callers that use the client library. The library takes a broker that is silent for half a second
 * for lost, and goes to the next one, where a slow call would run again. So while such a caller waits for a worker, it
 * gets replies to batch 0, which it never sends and therefore ignores. Pure: time is an argument.
 */
import { isFromLibrary } from '../frames.ts'

const EVERY_MS = 100
const SIGN = [Buffer.alloc(6), Buffer.alloc(0), Buffer.of(0x80)]

type Connection = { send(frames: Uint8Array[]): void }

export class Signs {
  /** How many messages of each connection wait, and when it gets its next sign; null until `send` has seen it. */
  readonly #waiting = new Map<Connection, { messages: number; dueAt: number | null }>()

  /** A message begins to wait. @returns the function that ends its wait, or null if its sender gets no signs */
  begin({ route, connection }: { route: readonly Buffer[]; connection: Connection }): (() => void) | null {
    if (!isFromLibrary(route)) return null
    const entry = this.#waiting.get(connection) ?? { messages: 0, dueAt: null }
    this.#waiting.set(connection, entry)
    entry.messages++
    return () => {
      if (--entry.messages === 0) this.#waiting.delete(connection)
    }
  }

  send(now: number): void {
    for (const [connection, entry] of this.#waiting) {
      if (entry.dueAt !== null && now < entry.dueAt) continue
      if (entry.dueAt !== null) connection.send(SIGN)
      entry.dueAt = now + EVERY_MS
    }
  }
}
