/** An action answers one kind of request of an old client, by calling services of the cluster. */
import { CallError, type Data, type ReplyOf, type RequestOf, type ServiceName } from '../../../client/client.ts'
import type { ErrorCode } from '../../../protocol/errors.ts'

export type Context = {
  /**
   * Calls a service, and waits for as long as the cluster is unavailable.
   * @param step tells the writes of one request apart; it must be the same when the request is delivered again
   */
  call<Name extends ServiceName>(service: Name, data: RequestOf<Name>, step?: number): Promise<ReplyOf<Name>>
  /** The request's idempotency key. */
  key: string
  wantsReply: boolean
}

/** Takes and returns Python's values (python.ts). @throws {Refused | CallError} to answer with an error */
export type Action = (body: Data, context: Context) => unknown

/** An error in the words of the old service. */
export class Refused extends Error {}

/** The result of a call, or null if the cluster refuses it with one of these codes. */
export async function orNull<T>(call: Promise<T>, ...codes: ErrorCode[]): Promise<T | null> {
  try {
    return await call
  } catch (error) {
    if (error instanceof CallError && codes.some((code) => code === error.code)) return null
    throw error
  }
}

/** The codes with which the cluster refuses a name that the old services would have taken. */
export const BAD_NAME = ['bad_request', 'reserved_name'] as const
