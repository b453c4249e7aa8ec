import type { Reason } from '../../protocol/errors.ts'
import { valueToJson } from '../../protocol/json.ts'

/** An error that is answered with an HTTP status and `{error, reason}`, because the request did not become a call. */
export class HttpError extends Error {
  readonly statusCode: number
  readonly reason: Reason | undefined

  constructor(statusCode: number, message: string, reason?: Reason) {
    super(message)
    this.statusCode = statusCode
    this.reason = reason
  }
}

export const busy = (what: string): HttpError =>
  new HttpError(503, `too many ${what} are in progress, try again`, 'overloaded')

/** After these errors the rest of the body is not read, so the connection must be closed. */
export const endsConnection = (statusCode: number): boolean => [408, 413, 415, 429, 503].includes(statusCode)

export const errorBody = (error: string, reason?: Reason): string =>
  `${valueToJson(reason === undefined ? { error } : { error, reason })}\n`
