/**
 * Defines `CallError`, with which a call rejects if the cluster refuses it or does not answer in time. Programs tell
 * errors apart by `code`, and `retriable` says whether trying again can help. This file also lists the codes that the
 * library adds to those of the servers, and turns an error reply into a `CallError`.
 */
import { recogniseInCopies } from '../platform/base/copies.ts'
import { isMismatch } from '../platform/net/ports.ts'
import type { Data } from '../protocol/envelope.ts'
import type { ErrorCode, Reason } from '../protocol/errors.ts'
import { readReason } from '../protocol/read-reason.ts'

/**
 * The error of a call that was refused or not answered. `code` is one of Compasso's codes, or one that an RPC worker
 * chose.
 */
export class CallError extends Error {
  readonly code: string
  /** Distinguishes causes that have the same code. Most errors have none, and a later release may add others. */
  readonly reason: Reason | undefined
  readonly description: string
  /** Whether the same request may succeed later. After a `timeout`, the request may have taken effect. */
  readonly retriable: boolean

  constructor(code: string, description: string, retriable: boolean, reason?: Reason) {
    super(`${code}: ${description}`)
    this.name = 'CallError'
    this.code = code
    this.reason = reason
    this.description = description
    this.retriable = retriable
  }
}
recogniseInCopies(CallError, 'CallError')

/** The codes that the methods of queues, jobs and workers can throw. Only an RPC worker can choose others. */
export type QueueErrorCode =
  | ErrorCode
  /** The broker has refused the connection's key, or needs one. The cluster's log has the cause. */
  | 'key_refused'
  /** The awaited job or step is dead. The description has its last error. */
  | 'job_dead'
  /** The awaited job or step was dropped. */
  | 'job_dropped'
  /** The signal for which a workflow has waited did not come in time. */
  | 'wait_timeout'
  /** The function of a workflow's `job.run` has no attempt left. The description has its last error. */
  | 'run_failed'
  /** The workflow, or the branch that awaits this operation, is cancelled. */
  | 'cancelled'
  /** `job.postpone` ends its handler with this. */
  | 'postponed'

/** Like `instanceof CallError`, but a comparison of `code` with a misspelt text does not compile. */
export const isQueueError = (error: unknown): error is CallError & { readonly code: QueueErrorCode } =>
  error instanceof CallError

/**
 * The error in a reply's data, or null if the call succeeded. The status `erro` is the protocol's spelling. Old RPC
 * workers send only a text, without a code.
 */
export function errorIn(data: Data): CallError | null {
  if (data.status !== 'erro') return null
  const text = data.description ?? data.message
  const code = typeof data.code === 'string' ? data.code : 'internal'
  const description = typeof text === 'string' ? text : 'no description'
  return new CallError(code, description, data.retriable === true, readReason(data))
}

/** The error after a broker has refused the handshake. */
export const keyRefused = (broker: string, why: string): CallError =>
  new CallError('key_refused', `${broker}: ${why}`, false, isMismatch(why) ? 'wrong_port' : undefined)
