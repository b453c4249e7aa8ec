/** Requests from the page to the gateway. */
import type { Reason } from '../../protocol/errors.ts'
import { parseKeepingPayloads } from './payloads.ts'
import { inPortuguese } from './refusals.ts'
import { t } from './words.ts'

/** A request failed. `code` is the cluster's error code, `http_<status>`, `unreachable`, or `stale`. */
export class ApiError extends Error {
  readonly code: string
  readonly reason: Reason | undefined

  constructor(code: string, message: string, reason?: Reason) {
    super(message)
    this.code = code
    this.reason = reason
  }
}

/** The cluster has refused a request. `description` is its English text, and `message` is in the page's language. */
export class Refusal extends ApiError {
  readonly description: string

  constructor(code: string, description: string, reason?: Reason) {
    super(code, description, reason)
    this.description = description
    Object.defineProperty(this, 'message', { get: () => t(description, inPortuguese(code, description)) })
  }
}

/** After such an error, nobody knows whether a write has taken effect. */
export const isUncertain = ({ code }: Pick<ApiError, 'code'>): boolean =>
  ['unavailable', 'timeout', 'expelled', 'unreachable'].includes(code)

/** Whether a write must keep its id. A refusal by the gateway says nothing about an earlier attempt. */
export const mayHaveArrived = (error: ApiError): boolean => isUncertain(error) || error.code.startsWith('http_')

/** Fetches JSON. With a body, the request is a POST; a text is sent as it is. @throws {ApiError} */
export async function request<Answer>(path: string, body?: unknown, headers: Record<string, string> = {}) {
  const post = {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: jsonOf(body),
  }
  const response = await fetch(path, body === undefined ? {} : post).catch(() => null)
  const answer = await response
    ?.text()
    .then(path === '/rpc' ? parseKeepingPayloads : JSON.parse)
    .catch(() => undefined)
  if (response === null || answer === undefined)
    throw new ApiError('unreachable', t('the console does not answer', 'o console não responde'))
  if (!response.ok) throw new Refusal(`http_${response.status}`, String(answer.error), answer.reason)
  return answer as Answer
}

const jsonOf = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value))

type Response<Result> =
  { result: Result } | { error: { message: string; data?: { code: string; reason?: Reason; description: string } } }

/**
 * Calls a service.
 * @param params its fields, or their JSON
 * @param id the request's id; requests with the same id take effect once
 * @throws {ApiError}
 */
export async function call<Result>(method: string, params: object | string = {}, id?: string): Promise<Result> {
  const headers = { prefer: 'large=preview', ...(id !== undefined && { 'idempotency-key': id }) }
  // An RPC worker may have one of these names (protocol/shared-names.ts).
  const name = /^(schedules|schedule\.(set|delete)|queue\.purge)$/.test(method) ? `compasso:${method}` : method
  const body = `{"jsonrpc":"2.0","method":${JSON.stringify(name)},"params":${jsonOf(params)},"id":1}`
  const response = await request<Response<Result>>('/rpc', body, headers)
  if ('result' in response) return response.result
  const { message, data } = response.error
  throw new Refusal(data?.code ?? 'internal', data?.description ?? message, data?.reason)
}

/** A new request id. `crypto.randomUUID` would need HTTPS beyond this machine. */
export const newId = (): string =>
  `page-${[...crypto.getRandomValues(new Uint32Array(3))].map((word) => word.toString(36)).join('')}`
