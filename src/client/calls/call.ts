/** A call that waits for its reply, and the batches in which calls travel. */
import type { Data, Envelope } from '../../protocol/envelope.ts'
import type { CallError } from '../error.ts'
import type { CallOptions } from '../types.ts'

export type WaitOptions = CallOptions & {
  /** Aborting it ends a call's wait in the broker. Unlike with `signal`, the caller still gets the answer. */
  endPoll?: AbortSignal | undefined
  /** Whether the data is the library's own copy, which needs no second one. */
  isCopy?: boolean
  /** Whether the reply keeps its fields `large`, because the caller fetches their pieces itself, or needs none. */
  keepsLarge?: boolean
  /** For a take: whether its worker can run jobs that have begun a wait. */
  knowsWaits?: boolean
  /** Whether `deadlineMs` begins anew with each piece of a large value, as the default deadline does. */
  perRequest?: boolean
}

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
  options?: WaitOptions
  /** @param data a promise if the call goes on outside the table, with its large values */
  resolve(data: Data | Promise<Data>): void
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

/** A worker that has met an older server takes without `waits`, until a server asks. @returns whether it was added */
export function offerWaits({ envelope: { data }, options }: Call, { reason }: CallError): boolean {
  const isWanted = reason === 'needs_waits' && options?.knowsWaits === true && data.waits !== true
  if (isWanted) data.waits = true
  return isWanted
}
