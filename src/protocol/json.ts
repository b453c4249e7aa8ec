/**
 * Requests in JSON, which the first parts of the course use (◆). The broker and ref translate them on arrival, and
 * translate their replies back, so everything behind them sees only MessagePack.
 */
import { decodeBody, describeNotUtf8, isWellFormed } from './body-text.ts'
import { asText, isDeeper, isMap } from './envelope.ts'
import { quote, type Refusal, refuse } from './errors.ts'
import { LIMITS } from './limits.ts'
import { decode, encode, MalformedError } from './msgpack/codec.ts'
import { hasPayloads, makeExact } from './msgpack/json-input.ts'
import { asExact } from './msgpack/payload-values.ts'
import { decodeAround } from './msgpack/split-payloads.ts'
import { REPLIES } from './payload/fields.ts'
import { elementsAt, memberAt, nextToken, stringify, valueAt } from './payload/text.ts'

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

/** Translates a request into MessagePack that fits into a frame, or says why that is not possible. */
export function fromJson(body: Uint8Array): Buffer | Refusal {
  // Programs in C often send the zero that ends their string.
  const text = decodeBody(body.at(-1) === 0 ? body.subarray(0, -1) : body)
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
    const refusal = makeExact(envelope.service, envelope.data, valueAt(json, memberAt(json, starts[index]!, 'data')))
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
    return Buffer.from(stringify(reply, (part) => JSON.stringify(part, withoutBytes)))
  } catch (error) {
    if (error instanceof MalformedError) return null
    throw error
  }
}

/** JSON has no bytes. They become text if they are UTF-8, and Base64 otherwise. */
function withoutBytes(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const original = this[key]
  if (!(original instanceof Uint8Array)) return value
  const text = asText(original)
  return typeof text === 'string' ? text : Buffer.from(original).toString('base64')
}
