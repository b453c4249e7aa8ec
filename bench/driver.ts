/**
 * Drivers make the load. Each system has one, so that all systems do the same work. A driver is a module that exports `open`,
 * and runs in processes of its own (load-process.ts).
 */

/**
 * The operations of a client. `publish` uses one channel, `spread` ten thousand, and `relay` publishes messages that are not
 * stored. Not every system supports all of them.
 */
export type Operation = 'publish' | 'spread' | 'sum' | 'users' | 'chat' | 'relay'

/** One client with its own connection. Each function makes the i-th call, and its promise settles when the call is answered. */
export type Connection = Partial<Record<Operation, (i: number) => Promise<unknown>>>

/** A client that writes durably during a failover. It is connected to a process that the fault spares. */
export type Writer = {
  /** The server that leads, counted from 0; null if none does. */
  leader: number | null
  write(i: number): Promise<unknown>
  /** Whether the client repeats a write until it is confirmed. */
  repeats?: boolean
}

export type Driver = {
  connect(): Promise<Connection>
  /** Resolves when all servers hold what the writer writes to. */
  connectWriter?(): Promise<Writer>
  /** Subscribes one more client to all publications; resolves when the subscription is in effect. */
  listen?(onMessage: () => void): Promise<void>
  /** Makes this process one of several workers that answer `sum`. */
  serve?(): Promise<void>
}

/**
 * @param target how to reach the system (System.target)
 * @param bytes length of each message text
 */
export type OpenDriver<Target> = (target: Target, bytes: number) => Promise<Driver>

/** Makes texts of a given length that are all different and begin with their number. */
export function textsOf(bytes: number): (i: number) => string {
  const filler = 'x'.repeat(bytes)
  return (i) => `${i} ${filler}`.slice(0, bytes)
}

/** Confirms messages for which a system sends no answer: a call is done when its own client receives the message or a later one. */
export class HeardBack {
  readonly #waiting: { i: number; resolve: () => void }[] = []

  /** Resolves when the i-th message is received. Messages must be published in order. */
  wait(i: number): Promise<void> {
    return new Promise((resolve) => this.#waiting.push({ i, resolve }))
  }

  /** Takes a message that was received. */
  hear(text: string): void {
    const heard = Number.parseInt(text, 10)
    while (this.#waiting.length > 0 && this.#waiting[0]!.i <= heard) this.#waiting.shift()!.resolve()
  }
}
