/**
 * Drivers make the load. Each system has one, so that all systems do the same work. A driver is a module that exports `open`,
 * and runs in processes of its own (load-process.ts).
 */

/**
 * The operations of a client. Not every system supports all of them.
 * - `publish` uses one channel, and `spread` ten thousand. `relay` publishes messages that are not stored.
 * - `publishPlain` is `publish` for one call at a time, which on Compasso needs no client library.
 * - `sum` sends the calls of one turn of the event loop in batches, and `sumAlone` sends a message for each call.
 */
export type Operation =
  'publish' | 'publishPlain' | 'spread' | 'sum' | 'sumAlone' | 'users' | 'chat' | 'relay' | QueueOperation

/**
 * - `job` ends when a job is confirmed and its handler has ended. `pipeline` does the same for a job and its follow-up.
 * - `jobMany` is `job` with the library's method for many jobs, if it has one. `jobPython` is `job` in Python.
 * - `drain` ends when a worker has done one job of a backlog, and `result` when a job's sender has its result.
 * - `drainAhead` is `drain` with the worker's option `ahead`, if the library has it.
 * - Only AMQP has `get`, which is `basic.get` and an ack, and `delay`, which is Celery's.
 * - `handOver` is `job`, but its time ends when the worker has the job.
 * - `publishQueued` is `publish` to a channel that has a queue and no worker.
 */
type QueueOperation = (typeof WORKED)[number] | 'jobPython' | 'delay' | 'pipeline' | 'publishQueued'

const WORKED = ['job', 'jobMany', 'handOver', 'drain', 'drainAhead', 'get', 'result'] as const

/** Whether the operation needs one sender and one worker in the process that makes the load. */
export const isWorked = (operation: Operation): boolean => WORKED.some((one) => one === operation)

/** The result of a call of which only a part is timed. */
export class Took {
  readonly ms: number

  constructor(ms: number) {
    this.ms = ms
  }
}

/** One client with its own connection. Each function makes the i-th call, and its promise settles when the call is answered. */
export type Connection = Partial<Record<Operation, (i: number) => Promise<unknown>>> & {
  /** The number of outputs of `pipeline` so far that were not the first of their job. */
  doubled?(): number
  /** Does what a round of this length needs before it is timed. */
  prepare?(seconds: number): Promise<void>
}

/** A client that writes durably during a failover. It is connected to a process that the fault spares. */
export type Writer = {
  /** The server that leads, counted from 0; null if none does. */
  leader: number | null
  write(i: number): Promise<unknown>
  /** Whether the client repeats a write until it is confirmed. */
  repeats?: boolean
}

export type Driver = {
  /** @param operation what the client will be used for  @param concurrency that of a worker, or its prefetch */
  connect(operation: Operation, concurrency: number): Promise<Connection>
  /** Resolves when all servers hold what the writer writes to. */
  connectWriter?(): Promise<Writer>
  /** Subscribes one more client to all publications; resolves when the subscription is in effect. */
  listen?(onMessage: () => void): Promise<void>
  /** Makes this process one of several workers that answer `sum`. */
  serve?(): Promise<void>
  /** Deletes the stored publications, so that they neither fill the machine nor slow down the next work. */
  clear?(): Promise<void>
}

/**
 * @param target how to reach the system (System.target)
 * @param bytes length of each message text
 */
export type OpenDriver<Target> = (target: Target, bytes: number) => Promise<Driver>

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
