/**
 * Reads a body that is longer than a frame. Its large payloads are cut out and never become JavaScript values. The rest
 * has the limits of any other body.
 */
import { CallError } from '../../../client/error.ts'
import { toLarge } from '../../../client/large/value.ts'
import { LARGEST_BYTES, MORE_MEMORY } from '../../../platform/base/budgets.ts'
import { describeNotUtf8, whyNotUtf8 } from '../../../protocol/body-text.ts'
import { closingQuote, isAt } from '../../../protocol/bytes.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { PayloadError, packJson } from '../../../protocol/msgpack/from-json.ts'
import { hasPayloads } from '../../../protocol/msgpack/json-input.ts'
import { asExact } from '../../../protocol/msgpack/payload-values.ts'
import { IN_REQUESTS, mapHolders, placesOf, WITHOUT_PIECES } from '../../../protocol/payload/fields.ts'
import { LARGE_JSON_BYTES, LARGE_LIMIT } from '../../../protocol/payload/large-json.ts'
import { afterBlanks, endOfValidJson } from '../../../protocol/payload/valid-json.ts'
import { RPC_ERRORS } from '../../../protocol/rpc-errors.ts'
import { described, type Message, readMessage, refused } from '../json-rpc.ts'

export const ABOVE_FRAME = `the body must have at most ${LIMITS.frameBytes} bytes`
const LACKS_MEMORY = LARGEST_BYTES < LIMITS.large.bytes
export const LONGEST_BODY_BYTES: number = LACKS_MEMORY ? LARGEST_BYTES : LARGE_JSON_BYTES
export const ABOVE_LARGE: string = LACKS_MEMORY
  ? `the body must have at most ${LONGEST_BODY_BYTES} bytes with this little memory; ${MORE_MEMORY}`
  : `${LARGE_LIMIT}, and a body with such values at most ${LONGEST_BODY_BYTES} bytes`

const KEYS = ['"payload"', '"result"'].map((key) => Buffer.from(key))

/**
 * Like `readMessage`, for a body of any size.
 * @returns a text if the body is too large, which names the limit
 */
export function readAnyMessage(body: Buffer, hasRoom: (values: number) => boolean): Message | string | null {
  if (body.length <= LIMITS.frameBytes) return readMessage(body, hasRoom)
  if (body.length > LONGEST_BODY_BYTES) return ABOVE_LARGE
  const cut = cutPayloads(body)
  if (cut === null) return refused(RPC_ERRORS.parse)
  const { rest, values } = cut
  if (rest.reduce((sum, part) => sum + part.length, 0) > LIMITS.frameBytes) return ABOVE_FRAME
  const notUtf8 = whyNotUtf8(body)
  if (notUtf8 !== null) return refused(described(RPC_ERRORS.parse, describeNotUtf8(notUtf8)))
  const message = readMessage(Buffer.concat(rest), hasRoom)
  if (message === null) return null
  for (const entry of message.entries) {
    if ('wrong' in entry) continue
    const { method, params } = entry
    const places = !WITHOUT_PIECES.includes(method) && hasPayloads(method, params) ? placesOf(IN_REQUESTS, method) : []
    const others = mapHolders({ ...params }, places, (holder, field, path) => {
      const json = values.get(holder[field])
      if (json === undefined) return holder
      values.delete(holder[field])
      entry.large = (entry.large ?? new Map()).set(path + field, json)
      return { ...holder, [field]: null }
    })
    // A field of that name which is no payload must not reach its service as a placeholder.
    if (JSON.stringify(others).includes(cut.mark)) return ABOVE_FRAME
  }
  return message
}

/** `values` has the JSON for each placeholder in `rest`. All placeholders begin with `mark`. */
type Cut = { rest: Buffer[]; values: Map<unknown, Buffer>; mark: string }

/** @returns null if a payload is not valid JSON */
function cutPayloads(body: Buffer): Cut | null {
  const cut: Cut = { rest: [], values: new Map(), mark: `cut ${Math.random()}` }
  let [copied, removed] = [0, 0]
  for (let at = body.indexOf(0x22); at >= 0 && at - removed <= LIMITS.frameBytes; at = body.indexOf(0x22, at)) {
    const isKey = KEYS.some((key) => isAt(body, at, key))
    at = afterBlanks(body, closingQuote(body, at + 1, body.length) + 1)
    if (!isKey || body[at] !== 0x3a) continue
    const start = afterBlanks(body, at + 1)
    at = endOfValidJson(body, start)
    if (at < 0) return null
    if (at - start <= LIMITS.payloadBytes) continue
    const placeholder = `${cut.mark} ${start}`
    cut.rest.push(body.subarray(copied, start), Buffer.from(`"${placeholder}"`))
    cut.values.set(placeholder, body.subarray(start, at))
    removed += at - start
    copied = at
  }
  cut.rest.push(body.subarray(copied))
  return cut
}

/** Puts the payloads that were cut out into the data of a call, as the library uploads them. @throws {CallError} */
export const withCutPayloads = (service: string, data: Data, large: ReadonlyMap<string, Buffer>): Data =>
  mapHolders(data, placesOf(IN_REQUESTS, service), (holder, field, path) => {
    const json = large.get(path + field)
    return json === undefined ? holder : { ...holder, [field]: toValue(json, path + field) }
  })

function toValue(json: Buffer, field: string): unknown {
  try {
    // For JSON of this length, the result has a buffer of its own.
    const packed = packJson(json)
    return toLarge(packed, field) ?? asExact(packed, 0, packed.length)
  } catch (error) {
    throw error instanceof PayloadError ? new CallError(error.code, `${field} ${error.message}`, false) : error
  }
}
