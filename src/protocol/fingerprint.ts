/**
 * The *fingerprint* of a request is a hash of its content, which is kept with its id. It tells a retry from another
 * request with the same id. It ignores how the request was encoded: the order of a map's keys, also in a payload, the
 * `.0` of a whole float, and fields that are nil. Fingerprints are stored, so a request must have the same one in every
 * release.
 */
import { crc32 } from 'node:zlib'
import type { Data } from './envelope.ts'
import { type Refusal, refuse } from './errors.ts'
import { MetaBytes } from './payload/meta.ts'
import { Payload, PayloadBytes } from './payload/payload.ts'

export const ID_REUSED: Refusal = refuse(
  'bad_request',
  'id: another request has used this id (or Idempotency-Key); give each request its own, and repeat the content in a retry. See "Request ids and names" in the changelog',
  'id_reused',
)

/** The identity of a request that only asks for the outcome of another with its id. It gets the fingerprint 0. */
export const ANY_CONTENT: Data = Object.freeze({})

/** Fingerprints have this many bits. */
export const FINGERPRINT_BITS = 30

/** @returns a number of FINGERPRINT_BITS that is even, and not 0 */
export function fingerprintOf(service: string, content: Data): number {
  const hash = combine(hashString(service), hashValue(content))
  return (hash >>> (33 - FINGERPRINT_BITS)) * 2 || 2
}

/** For data that no schema has read. These fields describe one copy of a request. */
export const withoutFieldsOfCopy = ({ timestamp: _, clock: __, token: ___, ...content }: Data): Data => content

const SEED = 0x2545f491
const FNV_PRIME = 0x01000193
/** From this length on, a call of zlib is faster than a loop. */
const LONG = 128

/** The finaliser of MurmurHash3. */
function mix(hash: number): number {
  const first = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35)
  return second ^ (second >>> 16)
}

const combine = (hash: number, next: number): number => mix((Math.imul(hash, FNV_PRIME) + next) | 0)

function hashString(text: string): number {
  if (text.length >= LONG) return mix(crc32(text))
  let hash = SEED
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), FNV_PRIME)
  return mix(hash)
}

/** @returns 0 for nil, and for a map without values, so that both count like a missing field */
function hashValue(value: unknown): number {
  if (typeof value === 'string') return hashString(value)
  if (value === null || value === undefined) return 0
  if (typeof value !== 'object') return ~hashString(String(value))
  if (value instanceof MetaBytes) return hashValue(value.toJSON())
  if (value instanceof PayloadBytes) return hashJson(value.bytes)
  // A payload that stands for an upload says itself what identifies it.
  if (value instanceof Payload)
    return 'identity' in value ? hashValue(value.identity) : hashJson(Buffer.from(value.text))
  if (value instanceof Uint8Array) return combine(1, crc32(value))
  if (value instanceof Date) return combine(2, hashValue(value.getTime()))
  if (Array.isArray(value)) return value.reduce((hash: number, item) => combine(hash, hashValue(item)), SEED)
  let sum = 0
  for (const key in value) {
    // The libraries put the current span into a job's `meta`, and each retry of a caller has its own span.
    const hash = key === 'traceparent' || key === 'tracestate' ? 0 : hashValue((value as Data)[key])
    if (hash !== 0) sum = (sum + combine(hashString(key), hash)) | 0
  }
  return sum
}

const [QUOTE, COMMA, BACKSLASH] = [0x22, 0x2c, 0x5c]
const [POINT, ZERO, NINE] = [0x2e, 0x30, 0x39]
const [OPEN_LIST, CLOSE_LIST, OPEN_MAP, CLOSE_MAP] = [0x5b, 0x5d, 0x7b, 0x7d]

const isDigit = (byte: number): boolean => byte >= ZERO && byte <= NINE

/** For each open map, the values that `hash`, `sum` and `openLists` had outside it. All calls share this stack. */
const outer: number[] = []

/** Hashes compact JSON in one pass. The hashes of a map's entries are added up, so their order does not count. */
function hashJson(json: Buffer): number {
  let depth = 0
  let hash = SEED
  let sum = 0
  let openLists = 0
  for (let at = 0; at < json.length; at++) {
    const byte = json[at]!
    if (byte === QUOTE) {
      const longFrom = at + LONG
      hash = Math.imul(hash ^ QUOTE, FNV_PRIME)
      for (at++; at < longFrom && json[at] !== QUOTE; at++) {
        if (json[at] === BACKSLASH) hash = Math.imul(hash ^ json[at++]!, FNV_PRIME)
        hash = Math.imul(hash ^ json[at]!, FNV_PRIME)
      }
      if (at < longFrom) hash = Math.imul(hash ^ QUOTE, FNV_PRIME)
      else {
        const end = endOfString(json, at)
        hash = combine(hash, crc32(json.subarray(at, end)))
        at = end
      }
    } else if (byte === OPEN_MAP) {
      outer[depth++] = hash
      outer[depth++] = sum
      outer[depth++] = openLists
      hash = SEED
      sum = 0
      openLists = 0
    } else if (byte === CLOSE_MAP) {
      const ofMap = (sum + mix(hash)) | 0
      openLists = outer[--depth]!
      sum = outer[--depth]!
      hash = combine(outer[--depth]!, ofMap)
    } else if (byte === COMMA && openLists === 0) {
      sum = (sum + mix(hash)) | 0
      hash = SEED
    } else if (byte === POINT && json[at + 1] === ZERO && !isDigit(json[at + 2] ?? 0)) at++
    else {
      if (byte === OPEN_LIST) openLists++
      else if (byte === CLOSE_LIST) openLists--
      hash = Math.imul(hash ^ byte, FNV_PRIME)
    }
  }
  return mix(hash)
}

/** The offset of the first quote from `start` on that no backslash escapes. */
function endOfString(json: Buffer, start: number): number {
  for (let at = json.indexOf(QUOTE, start); at !== -1; at = json.indexOf(QUOTE, at + 1)) {
    let backslashes = 0
    while (json[at - 1 - backslashes] === BACKSLASH) backslashes++
    if (backslashes % 2 === 0) return at
  }
  return json.length
}
