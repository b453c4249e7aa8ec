/** Checks values that are stored as plain JSON: a worker's schema, a job's `meta`, and its progress. */
import { isDeeper, isMap } from './envelope.ts'
import { type Refusal, refuse } from './errors.ts'
import { stringify } from './payload/text.ts'

export type JsonLimits = { readonly bytes: number; readonly depth: number }

function isJsonValue(value: unknown): boolean {
  if (Array.isArray(value) || isMap(value)) return Object.values(value).every(isJsonValue)
  return value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)
}

/** @param name begins the description  @param textOf by default the text of a line, whose escapes are longer */
export function checkJson(
  name: string,
  value: unknown,
  limits: JsonLimits,
  textOf: (value: unknown) => string = stringify,
): Refusal | null {
  if (isDeeper(value, limits.depth)) return refuse('too_large', `${name} must be nested at most ${limits.depth} deep`)
  if (!isJsonValue(value)) return refuse('bad_request', `${name} must have only values that JSON has`)
  const bytes = Buffer.byteLength(textOf(value))
  if (bytes <= limits.bytes) return null
  return refuse('too_large', `${name} must have at most ${limits.bytes} bytes as JSON, got ${bytes}`)
}
