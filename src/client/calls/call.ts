/** A call that waits for its reply, and the batches in which calls travel. */
import type { Data, Envelope } from '../../protocol/envelope.ts'
import type { CallError } from '../error.ts'

export type Call = {
  /** Whether it is a take that was answered without jobs. Another copy of it may still lease some. */
  gotNoJobs?: true
  envelope: Envelope
  /** The time at which the call fails with `timeout`, in milliseconds of the client's steady clock. */
  deadline: number
  /** How often the call was sent again or postponed. */
  attempts: number
  /** The number of the latest batch with this call; 0 if it is in none. */
  batch: number
  settled: boolean
  /** Whether it is sent in a body of its own, because a batch with it was refused as a whole or its reply was too large. */
  alone: boolean
  /** Whether the reply to a batch had no room for its answer. */
  hadNoRoom: boolean
  /** Why the last attempt failed. */
  error: CallError | null
  /** The last refusal of any attempt, also of one that was replaced by a later attempt. */
  refusal?: CallError | undefined
  /** For a call that waits in the broker: when its wait ends. */
  waitUntil?: number | undefined
  onRetry?: ((refusal: CallError) => void) | undefined
  resolve(data: Data): void
  /** @param reason a CallError, or the reason with which the caller aborted the call */
  reject(reason: unknown): void
}

export type Batch = {
  calls: Call[]
  broker: number
  sentAt: number
  /** The earliest time to send it again. */
  dueAt: number
  /** The earliest deadline of its calls. */
  deadline: number
  /** Whether its calls have been sent again in a newer batch. */
  stale: boolean
  /** Whether it must be sent again because its connection has ended. */
  isCut: boolean
}

/** The earliest deadline of the calls that still wait; infinity if none does. */
export function firstDeadline(calls: readonly Call[]): number {
  let first = Number.POSITIVE_INFINITY
  for (const call of calls) if (!call.settled && call.deadline < first) first = call.deadline
  return first
}
