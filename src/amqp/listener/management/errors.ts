/** The answers other than 200, with RabbitMQ's bodies. */
import type { Data } from '../../../protocol/envelope.ts'
import type { Reason } from '../../../protocol/errors.ts'

export class HttpError extends Error {
  readonly status: number
  readonly body: Data

  constructor(status: number, reason: string, fields: Data) {
    super(reason)
    this.status = status
    this.body = { ...fields, reason }
  }
}

export const badRequest = (reason: string, error = 'bad_request'): HttpError => new HttpError(400, reason, { error })
export const notAuthorised = (reason: string): HttpError => new HttpError(401, reason, { error: 'not_authorised' })
export const notFound = (): HttpError => new HttpError(404, 'Not Found', { error: 'Object Not Found' })
export const unavailable = (reason: string): HttpError => new HttpError(503, reason, { status: 'failed' })

/** It is not 404, from which a script would conclude that an object does not exist. */
export const notImplemented = (what: string): HttpError =>
  new HttpError(501, `Compasso does not have ${what}; see docs/reference/management.md`, { error: 'not_implemented' })

/** For the console's page, which shows `error`, and takes `reason` for a code. */
export const pageError = (status: number, error: string, reason: Reason | '' = ''): HttpError =>
  new HttpError(status, reason, { error })
