/**
 * The ids of runs and steps, which programs use as idempotency keys, and the hash by which a replay notices that a step
 * has another payload. All must be the same in all libraries and releases.
 */
import { createHash } from 'node:crypto'
import type { Data } from '../../../protocol/envelope.ts'
import type { Encoded } from '../../../protocol/msgpack/codec.ts'
import { asValue } from '../../../protocol/msgpack/payload-values.ts'
import { asBuffer } from '../../../protocol/msgpack/values.ts'
import { decodeCaptured, type LargeValue } from '../../large/value.ts'
import type { OperationId } from './replay.ts'

const hash = (text: string, length: number): string => createHash('sha256').update(text).digest('hex').slice(0, length)

export type IdOf = (operation: OperationId, round: number) => string

/**
 * The ids derive from the workflow's own, so a restore neither changes them nor gives them to another workflow.
 * @param item the workflow's job, as a take returns it
 * @param isNumbered whether a library of 0.5.0 may have begun its runs, whose ids must then stay
 */
export function idsOf(queue: string, item: Data, isNumbered: boolean): IdOf {
  // The `dedupe` of a step has its parent's number, and one with `dedupe_until` serves one job after the other.
  const id = item.step_id ?? (item.dedupe_until === undefined ? item.dedupe : undefined) ?? item.id
  return ({ kind, name, index }, round) =>
    kind === 'run' && isNumbered
      ? `${item.n}-${hash(JSON.stringify([queue.normalize(), item.n, round, name, index]), 24)}`
      : hash(JSON.stringify([queue.normalize(), id, round, kind, name, index]), 32)
}

/** A text for a value that ignores the order of a map's keys, and the difference between 1 and 1.0. */
function canonical(value: unknown): string {
  if (typeof value === 'string') return `s${Buffer.from(value).toString('hex')}`
  if (value instanceof Uint8Array) return `b${asBuffer(value).toString('hex')}`
  if (value === null || typeof value === 'boolean') return String(value)
  if (value instanceof Date) return canonical(value.getTime())
  if (typeof value === 'bigint' || Number.isInteger(value)) return `i${BigInt(value as number)}`
  if (typeof value === 'number')
    return `f${Buffer.from(new Float64Array([value]).buffer)
      .swap64()
      .toString('hex')}`
  if (Array.isArray(value)) return `[${value.map(canonical)}]`
  const fields: [unknown, unknown][] = value instanceof Map ? [...value] : Object.entries(value as Data)
  return `{${fields.map(([key, inner]) => `${canonical(key)}:${canonical(inner)}`).sort()}}`
}

export const hashPayload = (payload: Encoded | LargeValue): string =>
  hash(canonical(decodeCaptured(payload, asValue)), 16)
