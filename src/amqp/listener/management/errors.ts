/** The refusals, with RabbitMQ's bodies. */
import type { Data } from '../../../protocol/envelope.ts'
import type { Reason } from '../../../protocol/errors.ts'
import { Refusal } from '../wire/refusal.ts'

/** For a write without an outcome. */
export const IN_DOUBT = 'the request may still take effect'

/** Programs may know this realm. RabbitMQ's cannot stand beside it: some clients read only the first, others the last. */
const CHALLENGE = 'Basic realm="Compasso"'

export class HttpError extends Error {
  readonly status: number
  readonly body: Data
  readonly headers: Record<string, string>

  constructor(status: number, reason: string, fields: Data, headers: Record<string, string> = {}) {
    super(reason)
    this.status = status
    this.body = { ...fields, reason }
    this.headers = status === 401 ? { 'www-authenticate': CHALLENGE } : headers
  }

  get why(): string {
    return String(this.body.detail ?? this.message)
  }
}

export const badRequest = (reason: string, error = 'bad_request'): HttpError => new HttpError(400, reason, { error })
export const notAuthorised = (reason: string): HttpError => new HttpError(401, reason, { error: 'not_authorised' })
export const forbidden = (reason: string): HttpError => new HttpError(403, reason, { error: 'forbidden' })
export const unavailable = (reason: string): HttpError => new HttpError(503, reason, { status: 'failed' })

/** RabbitMQ does not say which right is missing, so that has a field of its own. */
export const accessRefused = (detail: string): HttpError =>
  new HttpError(401, 'Access refused.', { error: 'not_authorised', detail })

/** For the object of the path. */
export const notFound = (): HttpError => new HttpError(404, 'Not Found', { error: 'Object Not Found' })
/** For an object that a write needs. */
export const missing = (reason: string): HttpError => new HttpError(404, reason, { error: 'not_found' })

export const wrongMethod = (allowed: readonly string[]): HttpError =>
  new HttpError(
    405,
    `this path takes ${allowed.join(', ')}`,
    { error: 'method_not_allowed' },
    { allow: allowed.join(', ') },
  )

/** It is not 404, from which a script would conclude that an object does not exist. */
export const notImplemented = (what: string): HttpError =>
  new HttpError(501, `Compasso does not have ${what}; see docs/reference/management.md`, { error: 'not_implemented' })

/** For the console's page, which shows `error`, and takes `reason` for a code. */
export const pageError = (status: number, error: string, reason: Reason | '' = ''): HttpError =>
  new HttpError(status, reason, { error })

/** The errors of AMQP get the statuses that RabbitMQ gives them. Any other error is the cluster's. */
export function httpErrorOf(thrown: unknown): HttpError {
  if (thrown instanceof HttpError) return thrown
  if (!(thrown instanceof Refusal) || thrown.code === 320) return unavailable((thrown as Error).message)
  if (thrown.code === 403 || thrown.code === 530) return accessRefused(thrown.why)
  return thrown.code === 404 ? missing(thrown.why) : badRequest(thrown.why)
}
