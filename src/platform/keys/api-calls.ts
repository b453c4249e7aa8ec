/**
 * How `rabbitmqctl` and the console call the management API on a listener's health port. That port has no TLS, and
 * calls may have passwords. So a call and its answer are sealed, and the bearer token is a *ticket* for one call.
 */
import type { ClusterKey } from './cluster-key.ts'
import { createSeal, type Seal } from './seal.ts'

/** How long the seals last. It allows for clocks that differ between hosts. */
export const CALL_MS = 600_000
const PIECE_LENGTH = 1 << 16
/** A character takes up to six bytes in JSON, and a seal is in Base64. */
export const LINE_BYTES = 9 * PIECE_LENGTH

export type ApiCall = {
  method: string
  /** Below `/api/`, with its query. */
  path: string
  body?: unknown
  /** Without it, the caller is the operator, who may do everything. A user that is not defined is one of the cluster. */
  as?: { user: string; isDefined: boolean }
}

export type ApiSeals = {
  /** A listener remembers the used tickets only while it runs, so each is for one term. */
  tickets: Seal<{ id: string; term: number; expires: number }>
  /** The first line of a request. Each further line has a piece of the body's JSON, so that no step takes long. */
  calls: Seal<{ id: string; call: Omit<ApiCall, 'body'>; pieces: number }>
  pieces: Seal<{ id: string; index: number; text: string }>
  answers: Seal<{ id: string; status: number; text: string }>
}

export const createApiSeals = (key: ClusterKey): ApiSeals => ({
  tickets: createSeal(key, 'api ticket'),
  calls: createSeal(key, 'api call'),
  pieces: createSeal(key, 'api piece'),
  answers: createSeal(key, 'api answer'),
})

/** @returns the body of the request */
export function sealCall(seals: ApiSeals, id: string, { body = null, ...call }: ApiCall, expires: number): string {
  const [json, lines] = [JSON.stringify(body), [] as string[]]
  for (let at = 0; at < json.length; at += PIECE_LENGTH)
    lines.push(seals.pieces.close({ id, index: lines.length, text: json.slice(at, at + PIECE_LENGTH) }, expires))
  return [seals.calls.close({ id, call, pieces: lines.length }, expires), ...lines].join('\n')
}
