/**
 * The records that a client keeps about its unanswered requests. A `Call` is one request of the program, from its start
 * until it is answered, however often it is sent. A `Batch` is one message to a broker, with one or more calls. A call
 * that is sent again moves to a new batch.
 */
import type { Data, Envelope } from '../../protocol/envelope.ts'
import type { CallError } from '../error.ts'
import type { CallOptions } from '../types.ts'

/** The options of a call: the public ones, and those that only the library itself uses. */
export type WaitOptions = CallOptions & {
  /**
   * Aborting it makes the broker answer a long poll at once. Unlike with `signal`, the caller still gets that answer.
   */
  endPoll?: AbortSignal | undefined
  /** Whether the data is already the library's own copy, so that it need not be copied again. */
  isCopy?: boolean
  /**
   * Whether large values in the reply stay references (`large`), because the caller fetches them itself, or needs none.
   */
  keepsLarge?: boolean
  /** Whether `deadlineMs` begins anew with each piece of a large value, as the default deadline does. */
  perRequest?: boolean
}

export type Call = {
  /** Whether it is a take that was answered without jobs. Another copy of the request may still lease some. */
  gotNoJobs?: true
  envelope: Envelope
  /** The time at which the call fails with `timeout`, in milliseconds of the client's steady clock. */
  deadline: number
  /** How often the call has been sent again, or scheduled for that. */
  attempts: number
  /** The number of the latest batch with this call; 0 if it is in none. */
  batch: number
  /** Whether the caller has got its answer or error. */
  settled: boolean
  /** While this is true, the call is not sent, but its deadline runs. */
  isHeld?: boolean
  /**
   * Whether it gets a batch to itself: on request, as a long poll, or because a batch with it has failed as a whole.
   */
  alone: boolean
  /**
   * Whether it was refused as `too_large` in a batch, perhaps only because the reply to the whole batch was too large.
   */
  wasTooLargeInBatch: boolean
  /** Why the last attempt failed. */
  error: CallError | null
  /** The last refusal of any attempt, also of one that was replaced by a later attempt. */
  refusal?: CallError | undefined
  /** For a long poll: when its wait in the broker ends. */
  waitUntil?: number | undefined
  onRetry?: ((refusal: CallError) => void) | undefined
  options?: WaitOptions
  /** @param data the reply, or a promise for it if large values must still be transferred */
  resolve(data: Data | Promise<Data>): void
  /** @param reason a CallError, or the reason with which the caller aborted the call */
  reject(reason: unknown): void
}

export type Batch = {
  calls: Call[]
  /** The index of the broker to which it was sent. */
  broker: number
  sentAt: number
  /** The earliest time to send it again. */
  dueAt: number
  /** The earliest deadline of its calls. */
  deadline: number
  /** Whether its calls have been sent again in a newer batch. */
  stale: boolean
  /** Whether it must be sent again because its connection has ended. */
  isDisconnected: boolean
}

/** The earliest deadline of the calls that still wait; infinity if none does. */
export function firstDeadline(calls: readonly Call[]): number {
  let first = Number.POSITIVE_INFINITY
  for (const call of calls) if (!call.settled && call.deadline < first) first = call.deadline
  return first
}
