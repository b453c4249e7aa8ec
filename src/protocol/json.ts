/**
 * Translates whole messages between JSON and MessagePack. The first parts of the course (◆) and some RPC workers send
 * JSON. The broker and ref translate it on arrival, and translate the replies back, so everything behind them sees only
 * MessagePack. The gateways write their responses with `valueToJson`.
 */
import { decodeBody, describeNotUtf8, isWellFormed } from './body-text.ts'
import { asText, type Data, isDeeper, isMap } from './envelope.ts'
import { quote, type Refusal, refuse } from './errors.ts'
import { escapeJson } from './escape.ts'
import { LIMITS } from './limits.ts'
import { decode, encode, MalformedError } from './msgpack/codec.ts'
import { PayloadError, packJson } from './msgpack/from-json.ts'
import { hasPayloads, makeExact } from './msgpack/json-input.ts'
import { asExact } from './msgpack/payload-values.ts'
import { scan } from './msgpack/scan.ts'
import { decodeAround } from './msgpack/split-payloads.ts'
import { toPayload } from './msgpack/to-json.ts'
import { asBuffer } from './msgpack/values.ts'
import { REPLIES } from './payload/fields.ts'
import { Payload } from './payload/payload.ts'
import { elementsAt, nextToken, stringify } from './payload/text.ts'

const BLANKS = Buffer.from(' \t\r\n')
const OPENERS = Buffer.from('{[')

/**
 * Whether a body begins like a JSON object or array, perhaps after a byte order mark and white space. In MessagePack
 * each of these bytes is a whole number, so no valid request begins with one.
 */
export function isJson(body: Uint8Array): boolean {
  const first = body[0] ?? 0
  // UTF-16 counts, so that its refusal is in JSON and names the cause.
  if (first >= 0xfe) return first + (body[1] ?? 0) === 0xfe + 0xff
  if (first >= 0x80 && first !== 0xef) return false
  let at = first === 0xef && body[1] === 0xbb && body[2] === 0xbf ? 3 : 0
  while (at < body.length && BLANKS.includes(body[at]!)) at++
  return at < body.length && OPENERS.includes(body[at]!)
}

/** Programs in C often send the zero that ends their string. */
const textOf = (body: Uint8Array) => decodeBody(body.at(-1) === 0 ? body.subarray(0, -1) : body)

/** Translates a request into MessagePack that fits into a frame, or says why that is not possible. */
export function fromJson(body: Uint8Array): Buffer | Refusal {
  const text = textOf(body)
  if (typeof text !== 'string') return refuse('bad_request', describeNotUtf8(text))
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (error) {
    return refuse('bad_request', `the body is not valid JSON${placeOf(error as Error)}`)
  }
  if (isDeeper(value, LIMITS.depth))
    return refuse('bad_request', `the document is nested more than ${LIMITS.depth} deep`)
  const refusal = keepPayloads(value, text)
  if (refusal !== null) return refusal
  if (!isWellFormed(value)) return refuse('bad_request', 'a text is not well-formed Unicode')
  const packed = encode(value)
  if (packed.length <= LIMITS.frameBytes) return packed
  return refuse(
    'too_large',
    `as MessagePack the request has ${packed.length} bytes, at most ${LIMITS.frameBytes} are allowed`,
  )
}

/** Makes the payloads of a parsed envelope or batch exact. @returns why one cannot be a payload, or null */
function keepPayloads(body: unknown, json: string): Refusal | null {
  const isBatch = Array.isArray(body)
  let starts: number[] | undefined
  for (const [index, envelope] of (isBatch ? body : [body]).entries()) {
    if (!isMap(envelope) || typeof envelope.service !== 'string') continue
    if (!hasPayloads(envelope.service, envelope.data)) continue
    starts ??= isBatch ? elementsAt(json, nextToken(json, 0)) : [nextToken(json, 0)]
    const refusal = makeExact(envelope.service, envelope.data, json, { start: starts[index]!, field: 'data' })
    if (refusal !== null)
      return isBatch ? { ...refusal, description: `request ${index + 1}: ${refusal.description}` } : refusal
  }
  return null
}

/** Where the parser stopped. Its own message is not used, because it quotes the body, which may have a password. */
function placeOf({ message }: Error): string {
  const position = /at position (\d+)/.exec(message)?.[1]
  if (position !== undefined) return ` at position ${position}`
  const token = /^Unexpected token '(.)'/su.exec(message)?.[1]
  return token === undefined ? ': it ends too early' : `: ${quote(token)} was not expected`
}

/** Translates a reply into JSON. @returns null if the reply is not MessagePack */
export function toJson(body: Uint8Array): Buffer | null {
  try {
    const reply = decodeAround(body, REPLIES, asExact, decode)
    return Buffer.from(stringify(reply, (part) => withBytesAs(asTextOrBase64, part)))
  } catch (error) {
    if (error instanceof MalformedError) return null
    throw error
  }
}

/**
 * For RPC workers: translates a whole body like a payload, so that floats stay floats and integers keep their digits.
 * @param json a body that `fromJson` has accepted
 * @returns null if it cannot be a payload, for example because it is nested too deeply
 */
export function fromExactJson(json: Buffer): Buffer | null {
  try {
    const packed = packJson(textOf(json) as string)
    return scan(packed) === null ? Buffer.from(packed) : null
  } catch (error) {
    if (error instanceof PayloadError) return null
    throw error
  }
}

/** The way back. What cannot be a payload is left to `toJson`. */
export function toExactJson(body: Buffer): Buffer | null {
  const payload = toPayload(body, 0, body.length)
  return payload instanceof Payload ? Buffer.from(payload.text) : toJson(body)
}

/**
 * Writes a decoded value. Payloads are exact, bytes become Base64, and NaN and infinite numbers become null. Control
 * characters are escaped, because many people read the output of `curl` in a terminal.
 */
export const valueToJson = (value: unknown): string => stringify(value, escapedWithBase64)

const escapedWithBase64 = (part: unknown): string => escapeJson(withBytesAs(asBase64, part))
const asBase64 = (bytes: Uint8Array): string => asBuffer(bytes).toString('base64')

function asTextOrBase64(bytes: Uint8Array): string {
  const text = asText(bytes)
  return typeof text === 'string' ? text : asBase64(bytes)
}

/** `JSON.stringify` for a value that may have bytes, which JSON lacks. Only such a value is copied. */
const withBytesAs = (write: (bytes: Uint8Array) => string, value: unknown): string =>
  JSON.stringify(hasBytes(value) ? replaceBytes(value, write) : value)

function hasBytes(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  if (value instanceof Uint8Array) return true
  if (Array.isArray(value)) return value.some(hasBytes)
  for (const key in value) if (hasBytes((value as Data)[key])) return true
  return false
}

function replaceBytes(value: unknown, write: (bytes: Uint8Array) => string): unknown {
  if (value instanceof Uint8Array) return write(value)
  if (Array.isArray(value)) return value.map((inner) => replaceBytes(inner, write))
  if (!isMap(value)) return value
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, replaceBytes(inner, write)]))
}
