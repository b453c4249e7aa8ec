/**
 * The public types of `client.serve`, which makes a program an *RPC worker*. Such a worker offers a service by name,
 * and the broker passes it the calls to that service. Unlike jobs, these calls are not stored: the caller waits for the
 * reply, and repeats the call if it gets none.
 */
import type { Data } from '../../protocol/envelope.ts'

export type ServeOptions = {
  /** One sentence that says what the service does. */
  summary?: string | undefined
  /** The JSON Schema of its requests, for `compasso call` and `/openrpc.json`. Nothing checks requests against it. */
  schema?: object | undefined
  /** How many calls run at the same time, 1 to 1,000. Default: 1. */
  concurrency?: number | undefined
}

/** What a handler may know about its call, besides the request. */
export type ServedCall = {
  /** The id of the caller's request, if it has one. It stays the same if the caller repeats the call. */
  id: string | undefined
  /**
   * Aborted when nobody can get the reply: the caller has given up, the broker is lost, or a stop's time is over. Also
   * aborted 5 s after `client.close()`.
   */
  signal: AbortSignal
  /** The request as JSON, in which floats are still floats and integers have all their digits. */
  readonly json: string
}

/** Returns the reply's data. Any value other than a map becomes the field `result`. A throw becomes an error reply. */
export type ServeHandler<Request = Data> = (request: Request, call: ServedCall) => unknown

export type Serving = {
  /**
   * Resolves when a broker has accepted the worker, or it is stopped before that. Rejects if it is refused for good:
   * `unauthorised`, `reserved_name`, `key_refused` and the like.
   */
  ready: Promise<void>
  /** Takes no more calls, waits for the running ones (at most `graceMs`, or while callers wait), and disconnects. */
  stop(graceMs?: number): Promise<void>
}
