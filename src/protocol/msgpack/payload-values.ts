/** The two forms in which a program gets the payloads of replies and publications. */

import { LIMITS } from '../limits.ts'
import { Payload } from '../payload/payload.ts'
import { decodePayload } from './codec.ts'
import { KEEP, type ReadPayload } from './split-payloads.ts'
import { toPayload } from './to-json.ts'
import {
  contentAt,
  endOfValue,
  INT64,
  isArrayType,
  isMapType,
  isText,
  isTextType,
  longIntegerAt,
  numberAt,
  sizeAt,
  UINT64,
} from './values.ts'

/** Makes a `Payload`. What cannot be one is from a foreign server, and is left to the decoder. */
export const asExact: ReadPayload = (bytes, start, end) => {
  const payload = toPayload(bytes, start, end)
  return payload instanceof Payload ? payload : KEEP
}

/**
 * Makes a JavaScript value. The decoder does that for most payloads, but not for an integer beyond 2^53, which becomes
 * a bigint, a map with a key that is not text, which becomes a `Map`, and the key `__proto__`.
 */
export const asValue: ReadPayload = (bytes, start) =>
  endIfUsual(bytes, start, 0) < 0 ? readValue(bytes, start, 0) : KEEP

/** @returns where the value ends, or -1 if the decoder would change or refuse it */
function endIfUsual(bytes: Buffer, start: number, depth: number): number {
  const type = bytes[start]!
  if (isTextType(type)) return endOfValue(bytes, start)
  if (isLongInteger(bytes, start)) return -1
  const isMap = isMapType(type)
  if ((!isMap && !isArrayType(type)) || depth === LIMITS.depth) return endOfValue(bytes, start)
  let at = contentAt(bytes, start)
  for (let left = sizeAt(bytes, start); left > 0 && at >= 0; left--) {
    if (isMap) {
      if (!isTextType(bytes[at]!)) return -1
      const key = contentAt(bytes, at)
      at = key + sizeAt(bytes, at)
      if (isText(bytes, key, at, '__proto__')) return -1
    }
    at = endIfUsual(bytes, at, depth + 1)
  }
  return at
}

const isLongInteger = (bytes: Buffer, at: number): boolean =>
  (bytes[at] === UINT64 || bytes[at] === INT64) && !Number.isSafeInteger(numberAt(bytes, at))

function readValue(bytes: Buffer, start: number, depth: number): unknown {
  const type = bytes[start]!
  if (isLongInteger(bytes, start)) return longIntegerAt(bytes, start)
  if (endIfUsual(bytes, start, depth) >= 0) return decodePayload(bytes.subarray(start, endOfValue(bytes, start)))
  const count = sizeAt(bytes, start) * (isMapType(type) ? 2 : 1)
  const values: unknown[] = []
  for (let at = contentAt(bytes, start); values.length < count; at = endOfValue(bytes, at))
    values.push(readValue(bytes, at, depth + 1))
  if (isArrayType(type)) return values
  const entries = Array.from({ length: count / 2 }, (_, i) => [values[2 * i], values[2 * i + 1]] as const)
  return entries.every(([key]) => typeof key === 'string') ? Object.fromEntries(entries) : new Map(entries)
}
