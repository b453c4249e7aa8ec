/** Converts MessagePack values to JSON. Control characters are escaped, because many people read the output of `curl` in a terminal. */
import { escapeJson } from '../protocol/escape.ts'
import { stringify } from '../protocol/payload/text.ts'

/** Bytes become text in base64. NaN and infinite numbers become null, as usual in JSON. Payloads are exact. */
export const toJson = (value: unknown): string => stringify(value, plainToJson)

const plainToJson = (value: unknown): string =>
  escapeJson(JSON.stringify(hasBytes(value) ? withoutBytes(value) : value))

function hasBytes(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  if (ArrayBuffer.isView(value)) return true
  if (Array.isArray(value)) return value.some(hasBytes)
  for (const key in value) if (hasBytes((value as Record<string, unknown>)[key])) return true
  return false
}

function withoutBytes(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || value instanceof Date) return value
  if (ArrayBuffer.isView(value)) return Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('base64')
  if (Array.isArray(value)) return value.map(withoutBytes)
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, withoutBytes(inner)]))
}
