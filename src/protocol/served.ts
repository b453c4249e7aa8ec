/**
 * RPC workers: a program becomes a service by sending `serve` to the clients' port. The broker hands out the calls
 * (broker/served). The servers only record the name (services/served).
 */

import { type Data, isMap } from './envelope.ts'
import { quote, type Refusal, readCode, refuse } from './errors.ts'
import { decode, encode } from './msgpack/codec.ts'

export const SERVE = 'serve'
/** The service that lists the recorded names. */
export const LIST_SERVED = 'services'

export const SERVED_LIMITS = {
  /** Names of services in a cluster. */
  names: 1000,
  /** A service's `summary`, in UTF-16 code units. */
  summaryLength: 256,
  /** A service's `schema`, as JSON. */
  schemaBytes: 16 * 1024,
  /** Nesting of a service's `schema`. */
  schemaDepth: 10,
  /** The `wait_ms` of `serve`. */
  waitMs: 30_000,
  /** The description of a worker's error, in UTF-16 code units. A longer text is truncated. */
  errorLength: 1024,
  /** Calls that one connection has or asks for, for one name. */
  callsOfWorker: 1000,
} as const

/** A recorded name. `schema` is the JSON Schema of its requests. */
export type ServedEntry = { name: string; summary: string; schema: Data | null }

/** The names of plug-ins' services have the same form. JSON-RPC reserves those that begin with `rpc.`. */
export const isServedName = (name: unknown): name is string =>
  typeof name === 'string' && /^(?!rpc\.)[a-z][a-z0-9_.-]{0,63}$/.test(name)

export const SERVED_NAME_FORM =
  '1 to 64 lower-case letters, digits, dots, hyphens and underscores that begin with a letter, but not with rpc.'

/** The fields of `serve` that concern the broker. The reply stays bytes, and is not among them. */
export type Serve = {
  name: string
  waitMs: number
  call: string | null
  error: WorkerError | null
  isLast: boolean
  /** Whether the worker gets a second reply when nobody waits for the call of the first any more. */
  isWatching: boolean
}

/** A worker may choose a code of its own. */
export type WorkerError = { code: string; description: string }

export function readServe(data: Data): Serve | Refusal {
  const { name, wait_ms, call = null, error = null, reply = null, last } = data
  const waitMs = wait_ms ?? 0
  const wrong = (description: string): Refusal => refuse('bad_request', description)
  if (!isServedName(name)) return wrong(`name must be ${SERVED_NAME_FORM}; got ${quote(name)}`)
  if (typeof waitMs !== 'number' || !Number.isInteger(waitMs) || waitMs < 0 || waitMs > SERVED_LIMITS.waitMs)
    return wrong(`wait_ms must be a whole number from 0 to ${SERVED_LIMITS.waitMs}, got ${quote(waitMs)}`)
  if (call !== null && typeof call !== 'string')
    return wrong(`call must be the text that came with the request, got ${quote(call)}`)
  if (call === null && (reply !== null || error !== null))
    return wrong(`${reply === null ? 'error' : 'reply'} needs call, the text that came with the request`)
  if (last != null && typeof last !== 'boolean') return wrong(`last must be true or false, got ${quote(last)}`)
  return {
    name,
    waitMs,
    call,
    error: error === null ? null : readWorkerError(error),
    isLast: last === true,
    isWatching: data.watch === true,
  }
}

/** Takes any value, because a caller waits for it. */
function readWorkerError(error: unknown): WorkerError {
  const { code, description, message } = isMap(error) ? error : ({ description: error } as Data)
  const said = description ?? message ?? 'the worker gave no reason'
  return {
    code: typeof code === 'string' && /^[\w.-]{1,64}$/.test(code) ? code : 'internal',
    description: typeof said === 'string' ? said.slice(0, SERVED_LIMITS.errorLength).toWellFormed() : quote(said),
  }
}

/**
 * The identity under which a broker sends requests of its own to the servers. No client can have it: brokers assign
 * the identities of this form, and begin with 1.
 * @internal The library's declarations must not need Node's types, such as Buffer.
 */
export const BROKER_ITSELF: Buffer = Buffer.alloc(5)

/**
 * What the broker has decided about the first `serve` of a connection: the name that it may serve, or why it may not.
 * The broker cannot refuse by itself, because `serve` may be a plug-in's. So it passes the request on unchanged, with
 * the route `[BROKER_ITSELF, number, permit]`.
 */
export type Permit = { name: string } | Refusal

/** @internal */
export const writePermit = (permit: Permit): Buffer => encode(permit)

/** @internal @returns null if the message does not come from a broker itself, or has no permit */
export function readPermit([identity, , frame]: readonly Buffer[]): Permit | null {
  if (frame === undefined || !BROKER_ITSELF.equals(identity!)) return null
  const { name, code, description } = decode(frame) as Data
  return typeof name === 'string' ? { name } : refuse(readCode(code) ?? 'internal', String(description))
}

/** A field of the servers' reply to `serve` that tells it from a plug-in's. No worker sees it. */
export const RECORDED = '(recorded)'
