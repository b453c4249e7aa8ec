/** Error codes and refusals, and `quote`, which makes received values safe to show in them. */
import { escapeJson } from './escape.ts'

/** All error codes. Their order is part of the stored outcome of an id, so only append to the list. */
export const ERROR_CODES = [
  'bad_request',
  'unknown_service',
  'unknown_user',
  'unknown_channel',
  'already_exists',
  'reserved_name',
  'too_large',
  'not_found',
  'unavailable',
  'timeout',
  'expelled',
  'unauthorised',
  'internal',
  'lease_lost',
  'full',
  'expired',
] as const

export type ErrorCode = (typeof ERROR_CODES)[number]

/** The error code with this text, or null. */
export const readCode = (text: unknown): ErrorCode | null => ERROR_CODES.find((code) => code === text) ?? null

/** After these codes, the same request may be sent again with the same id. */
const RETRIABLE: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['unavailable', 'timeout', 'expelled'])

/** The causes that programs must tell apart, although they share a code. A name never changes its meaning. */
export const REASONS = [
  /** The service is known, but no worker is connected for it. */
  'no_worker',
  /** An RPC worker is still running the call. Only this broker knows that, so a retry must not go through another. */
  'call_running',
  /** A worker at a port of BROKER_ROUTES has not replied. */
  'worker_silent',
  /** All workers are busy, or too many requests of this kind are waiting. */
  'overloaded',
  /** The gateway limits the requests of this address. */
  'rate_limited',
  'disk_full',
  /** The server would refuse the request, but cannot be certain that its state is recent enough. */
  'uncertain',
  /** With `full`: the servers hold too many jobs. Without a reason, `full` means that a queue is at its `limit`. */
  'no_memory',
  'lines_too_large',
  'unknown_queue',
  /** The channel has no queue, and the queue with its name reads another channel. */
  'other_channel',
  /** This and the next come with `not_found`, from an operator's requests about storage. */
  'unknown_channel',
  'unknown_user',
  /** The log keeps every event, so an erasure must be limited to the servers' files. */
  'needs_files_only',
  'wrong_password',
  /** No password would help. */
  'operator_only',
  /** The client's key lacks a right. No password would help. */
  'no_right',
  /** The gateway does not know the host name under which it was asked. */
  'unknown_host',
  /** The connection has reached another kind of port than it was meant for. */
  'wrong_port',
  /** With `full`: the servers have no memory to link further steps to their parents. */
  'too_many_steps',
] as const

export type Reason = (typeof REASONS)[number]

/** A refusal: why a request was not done. `description` is for people; programs read only `code` and `reason`. */
export type Refusal = { code: ErrorCode; description: string; reason?: Reason }

export const refuse = (code: ErrorCode, description: string, reason?: Reason): Refusal =>
  reason === undefined ? { code, description } : { code, description, reason }

export const isRetriable = (code: ErrorCode): boolean => RETRIABLE.has(code)

/** The refusal of a request for a service to which no worker is connected. */
export const noWorkerFor = (service: string): Refusal => refuse('unavailable', `no worker for ${service}`, 'no_worker')

/** A description without its last words, for a program that tries again by itself. */
export const withoutTryAgain = (description: string): string => description.replace(/[;,] try again$/, '')

/** The error fields of a reply. `message` repeats `description`, because old clients read one or the other. */
export function errorData(refusal: Refusal): Record<string, unknown> {
  return {
    status: 'erro',
    code: refusal.code,
    ...(refusal.reason !== undefined && { reason: refusal.reason }),
    description: refusal.description,
    message: refusal.description,
    retriable: isRetriable(refusal.code),
  }
}

/** Makes a received value safe to show: shortened and quoted, with control characters escaped. */
export function quote(value: unknown): string {
  const text = typeof value === 'string' ? value : describeValue(value)
  const short = text.length > 40 ? `${text.slice(0, 40).toWellFormed()}…` : text.toWellFormed()
  return escapeJson(typeof value === 'string' ? JSON.stringify(short) : short)
}

function describeValue(value: unknown): string {
  if (value === null) return 'null'
  if (Array.isArray(value)) return `an array of ${value.length}`
  if (value instanceof Uint8Array) return `${value.length} bytes`
  if (value instanceof Date) return 'a timestamp'
  if (typeof value === 'object') return 'a map'
  return String(value)
}
