/**
 * The *direct link* joins an AMQP listener to the server in its own thread. It is a shortcut beside the brokers, and
 * never the only way: whenever the server cannot serve it, the listener asks through a broker.
 *
 * The server calls the listener's functions in the middle of a step. They may only note what has happened, and
 * schedule the rest, so that no error of the listener can interrupt the server.
 */
import type { Data } from './envelope.ts'

/** The payloads in `data` are already in the form that a server keeps. Neither side changes `data`. */
export type DirectRequest = {
  service: string
  id: string
  data: Data
  /** The listener's Lamport clock. */
  clock: number
  /** About how many bytes its payloads have. */
  bytes: number
  /** For a take: whether the listener expects to have the messages in memory, and needs only the jobs' numbers. */
  hasMessages: boolean
  /** Whether `data` is exactly what the service's schema would return, so that the server need not read it by that. */
  isChecked: boolean
}

/**
 * The `data` of a reply, with `timestamp` and `clock`. An answer that was read from the files is encoded already, and
 * comes as a whole envelope, unless it has `lines` beside a take's `jobs`. Null means that the link has closed, and the
 * request may or may not have an effect.
 */
export type DirectAnswer = Data | Uint8Array | null

export type OnDirectAnswer<Request = DirectRequest> = (request: Request, answer: DirectAnswer) => void

/** `made` is the position at which the queue was made, and `known` the newest lease that a take has brought. */
export type WatchedQueue = { queue: string; made: number; known: number }

/**
 * Why a watch has ended. A take may have work: `already` when the watch began, or `now`. With `poll`, this server does
 * not watch the queue, and the listener must wait in a broker.
 */
export type WatchEnd = 'already' | 'now' | 'poll'

export type DirectServer = {
  /** Whether the server is in a view, is not stopping, and has no slower disk than the others. */
  readonly isOpen: boolean
  /** Calls `onAnswer` once for each request, as soon as that has its answer. */
  submit<Request extends DirectRequest>(requests: readonly Request[], onAnswer: OnDirectAnswer<Request>): void
  /** Calls `onEnd` at most once. @returns a function that cancels the watch */
  watchQueue(queue: WatchedQueue, onEnd: (why: WatchEnd) => void): () => void
  /**
   * Calls `onChange` whenever the term or the feature level has changed, and when the link closes.
   * @returns a function that cancels the watch
   */
  watchTerm(onChange: () => void): () => void
}
