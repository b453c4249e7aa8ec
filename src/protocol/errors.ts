/** Error codes and refusals, and `quote`, which makes received values safe to show in them. */
import { escapeJson } from './escape.ts'

/** All error codes. Their order is part of the stored outcome of an id, so only append to the list. */
export const ERROR_CODES = [
  /** The document, the envelope or a field is malformed. */
  'bad_request',
  /** No service has this name. The description suggests one, and lists all. */
  'unknown_service',
  /** A user that the request names has never logged in, or was erased. */
  'unknown_user',
  /** A channel that the request names does not exist. */
  'unknown_channel',
  /**
   * The name, a name that looks like it, or the `dedupe` is in use. Also: the queue exists on another
   * channel, a channel to delete has a queue, or the playlist has the track.
   */
  'already_exists',
  /** The name begins with `replica` or `servers`, or an RPC worker has asked for the name of another service. */
  'reserved_name',
  /** A request or reply exceeds a [limit](limits.md), or there would be too many queues, schedules or playlists. */
  'too_large',
  /** The queue, job, schedule or other thing that the request names does not exist. */
  'not_found',
  /**
   * The cluster cannot answer now. Besides the causes that have a reason: no majority of the servers is reachable, the
   * server is stopping, a name is being erased, the request needs a higher [feature
   * level](../operate/upgrades.md#feature-levels), or `ref` has just started.
   */
  'unavailable',
  /** A library or gateway has received no reply in time. */
  'timeout',
  /** The server was expelled from the cluster while the request waited. */
  'expelled',
  /** The password is wrong, a valid token is missing, the key lacks a right, or the request needs an operator. */
  'unauthorised',
  /** A server, plug-in or RPC worker has failed. See its log. */
  'internal',
  /** A job of the request was taken again, dropped or retried, or the listener's term has ended. */
  'lease_lost',
  /** A queue is at its `limit`, or the cluster has no capacity for more jobs or routes. Try later with a new id. */
  'full',
  /**
   * A retention policy has removed the job, the result, or messages after the position `after`. Or an upload has ended,
   * or the wait for a signal has timed out.
   */
  'expired',
] as const

export type ErrorCode = (typeof ERROR_CODES)[number]

/** The error code with this text, or null. */
export const readCode = (text: unknown): ErrorCode | null => ERROR_CODES.find((code) => code === text) ?? null

/** After these codes, the same request may be sent again with the same id. */
const RETRIABLE: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['unavailable', 'timeout', 'expelled'])

/** The causes that programs must tell apart, although they share a code. A name never changes its meaning. */
export const REASONS = [
  /** With `unavailable`: The service is known, but no worker is connected for it. */
  'no_worker',
  /**
   * With `unavailable`: An RPC worker is still running the call. Only this broker knows that, so retry through the same
   * broker.
   */
  'call_running',
  /** With `unavailable`: A worker at a port of `BROKER_ROUTES` has not replied. */
  'worker_silent',
  /** With `unavailable`: All workers are busy, or too many requests of this kind are waiting. */
  'overloaded',
  /** With `unavailable`: The HTTP gateway limits the requests of this address. */
  'rate_limited',
  /** With `unavailable`: A server's disk is full. */
  'disk_full',
  /** With `unavailable`: The server would refuse the request, but its state may be outdated. */
  'uncertain',
  /**
   * With `full`: The servers have too many jobs. A retry with the same id may get `full` without this reason, because
   * the cluster stores only the code of a refusal.
   */
  'no_memory',
  /** With `too_large`: The jobs or results of one request are too large together. Send fewer at a time. */
  'lines_too_large',
  /** With `not_found`: The queue does not exist. */
  'unknown_queue',
  /**
   * With `not_found`: The channel has no queue, and the queue with its name reads another channel. A retry with the
   * same id may get `unknown_queue`.
   */
  'other_channel',
  /** With `not_found`: The channel of `compasso keep` or `compasso erase` does not exist. */
  'unknown_channel',
  /** With `not_found`: The user of `compasso erase` does not exist. */
  'unknown_user',
  /** With `unknown_channel`: The channel in a queue's `dead_to` does not exist. */
  'unknown_dead_to',
  /** With `bad_request`: RabbitMQ as the log keeps every event, so an erasure must be limited to the servers' files. */
  'needs_files_only',
  /** With `unauthorised`: The password is wrong. */
  'wrong_password',
  /** With `unauthorised`: Only an operator may do this. No password would help. */
  'operator_only',
  /** With `unauthorised`: The client lacks a login, or its key or user a right. */
  'no_right',
  /** With `unauthorised`: The gateway does not know the name in the header `Host`. Add it to `HTTP_HOSTS`. */
  'unknown_host',
  /** With `key_refused`: The connection has reached another kind of port than it was meant for. */
  'wrong_port',
  /** With `full`: The servers have no memory to link further steps to their parents. */
  'too_many_steps',
  /** With `unavailable` or `too_large`: The next job or a result is stored in pieces. Ask again with `large`. */
  'needs_large',
  /** With `unavailable`: The next job has slept or waited for a signal. Ask again with `waits`. */
  'needs_waits',
  /** With `too_large` or `full`: The job, or its whole queue, has too many waits, signals or runs. */
  'too_many_waits',
  /** With `not_found`: The job for a signal or a record is done, dropped or erased, or has never existed. */
  'not_open',
  /**
   * With `bad_request`, or `already_exists` for a step or wait: The request is for a queue of workflows, and the queue
   * is plain; or the other way round.
   */
  'wrong_kind',
  /** With `bad_request`: The retry would change a failure from which a workflow has gone on. */
  'final',
  /** With `not_found`: The workflow has no such deadline to skip. */
  'not_waiting',
  /** With `bad_request`: A request with other content has used this [id](protocol.md#ids-and-retries). */
  'id_reused',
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

/** @internal For a request that gives only the name of a schedule, which these channels share. */
export function describeNamesakes(schedule: string, channels: readonly string[]): string {
  const shown = channels.slice(0, 3).map((channel) => quote(channel))
  const list = [...shown, ...(channels.length > shown.length ? ['…'] : [])].join(', ')
  return `schedule ${quote(schedule)} exists for ${channels.length} channels (${list}); name the channel too`
}
