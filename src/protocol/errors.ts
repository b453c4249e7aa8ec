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

/** A refusal: why a request was not done, for people and for programs. */
export type Refusal = { code: ErrorCode; description: string }

export const refuse = (code: ErrorCode, description: string): Refusal => ({ code, description })

export const isRetriable = (code: ErrorCode): boolean => RETRIABLE.has(code)

const NO_WORKER = 'no worker for '

/** Why the broker refuses a request for a service of BROKER_ROUTES to which no worker is connected. */
export const noWorkerFor = (service: string): string => `${NO_WORKER}${service}`

export const lacksWorker = ({ description }: { description: string }): boolean => description.startsWith(NO_WORKER)

/** The error fields of a reply. `message` repeats `description`, because old clients read one or the other. */
export function errorData(refusal: Refusal): Record<string, unknown> {
  return {
    status: 'erro',
    code: refusal.code,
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
