/** The public types of workers. */

export type WorkOptions = {
  /** How many handlers may run at the same time. Default: 1. In a serial queue, how many jobs are taken at once. */
  concurrency?: number | undefined
  /** The name that `queues` and a job's history show. Default: the machine's name and the process id. */
  name?: string | undefined
  /** Aborting it stops the worker, as `stop()` does. */
  signal?: AbortSignal | undefined
  /**
   * Called when an attempt does not count: with what the handler threw, or with the refusal of its outcome, such as
   * `lease_lost`. Default: a warning in the client's `log`, or on standard error.
   */
  onError?: ((error: unknown, job: Job) => void) | undefined
}

export type SendOptions = {
  /** Jobs with the same key run one at a time, in order. */
  key?: string | undefined
  delayMs?: number | undefined
  /** The earliest time to run it; a number is in milliseconds since 1970. */
  due?: number | Date | undefined
}

/** A message of the queue's channel, for one attempt. */
export type Job<Payload = unknown> = {
  /** The job's number: its position in the order of all events. */
  readonly n: number
  /** The id of the request that made the job. It is the same in every attempt. */
  readonly id: string
  /** When a server took that request, in milliseconds since 1970. */
  readonly timestamp: number
  /** 1, 2, 3 … */
  readonly attempt: number
  /** The number of the lease. It only rises, so it can fence writes to your own database. */
  readonly lease: number
  readonly channel: string
  readonly key: string | undefined
  /** Undefined if the message was published with a text. */
  readonly payload: Payload
  /** The text of such a message, otherwise empty. */
  readonly message: string
  readonly user: string
  /** Aborted when the worker learns that it has lost the lease, or when the time for its stop is over. */
  readonly signal: AbortSignal
  /**
   * Adds a follow-up. It is sent together with the result, exactly once, and only if this attempt is the one that
   * counts. The payload is copied now.
   */
  readonly send: (channel: string, payload: unknown, options?: SendOptions) => void
}

/** Does a job. What it returns is stored as the result; a throw is a failure. */
export type Handler<Payload = unknown, Result = unknown> = (job: Job<Payload>) => Result | PromiseLike<Result>

export type Worker = {
  /**
   * Resolves when the worker has stopped. Rejects with a `CallError` if it cannot go on, as when there is no such queue
   * (`not_found`). An outage is no such reason.
   */
  readonly done: Promise<void>
  /**
   * Takes no more jobs, gives back those that have not begun, and waits for the running handlers and their outcomes.
   * @param graceMs after this time, their signals are aborted and their jobs given back. Default: no limit.
   */
  stop(graceMs?: number): Promise<void>
}

export type ResultOptions = {
  /** Ends the wait. For a time limit, use `AbortSignal.timeout`. */
  signal?: AbortSignal | undefined
}
