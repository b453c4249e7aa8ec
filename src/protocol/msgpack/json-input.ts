/** Reads the payloads in JSON that people and programs send. */
import { type Data, isMap } from '../envelope.ts'
import { quote, type Refusal, refuse } from '../errors.ts'
import { IN_REQUESTS, type PayloadField, PLAIN_IN_REQUESTS, placesOf, within } from '../payload/fields.ts'
import { BadPayload, Payload } from '../payload/payload.ts'
import { membersAt, nextToken, restorePayloads, valueAt } from '../payload/text.ts'
import { PayloadError, packJson, wasDoubtful } from './from-json.ts'
import { PackedPayload } from './packed-payload.ts'
import { toPayload } from './to-json.ts'

/**
 * Makes a payload from JSON. Nothing is rounded or reordered, and `$bin` and `$msgpack` have their meaning.
 * @param field what an error calls it
 * @throws {PayloadError} if the text is not JSON, or cannot be a payload
 */
export function parsePayload(json: string, field = 'the payload'): Payload {
  try {
    JSON.parse(json)
  } catch (error) {
    throw new PayloadError(`${field} is not valid JSON: ${(error as Error).message}`)
  }
  if (!json.isWellFormed()) throw new PayloadError(`${field} has a text that is not well-formed Unicode`)
  return new Payload(fromValidJson(json, field).text)
}

function fromValidJson(json: string, field: string): Payload {
  try {
    const bytes = packJson(json)
    const checked = wasDoubtful() ? toPayload(bytes, 0, bytes.length, true) : null
    if (checked instanceof BadPayload) throw new PayloadError(checked.refusal.description, checked.refusal.code)
    return new PackedPayload(Buffer.from(bytes))
  } catch (error) {
    throw error instanceof PayloadError ? new PayloadError(`${field} ${error.message}`, error.code) : error
  }
}

/** Whether the data of a request has payloads. `publish` with a message ignores its payload. */
export const hasPayloads = (service: string, data: unknown): data is Data =>
  isMap(data) &&
  !(service === 'publish' && data.message != null) &&
  placesOf(IN_REQUESTS, service).some(({ name }) => data[name] !== undefined)

/**
 * Replaces the payloads in the data of a request by exact ones.
 * @param json the text that `JSON.parse` has made the data of
 * @param holder where the text has the object whose `field` is the data; without it, the whole text is the data
 * @returns why one cannot be a payload, or why a number would be rounded, or null
 */
export function makeExact(
  service: string,
  data: Data,
  json: string,
  holder?: { start: number; field: string },
): Refusal | null {
  if (!hasPayloads(service, data)) return null
  const restore = (places: readonly PayloadField[], read: (json: string, field: string) => unknown): void =>
    holder === undefined
      ? restorePayloads(data, json, nextToken(json, 0), places, read)
      : restorePayloads({ [holder.field]: data }, json, holder.start, [within(holder.field, places)], read)
  try {
    restore(placesOf(IN_REQUESTS, service), fromValidJson)
    if (hasLongNumber(data)) restore(placesOf(PLAIN_IN_REQUESTS, service), parsePlain)
    return null
  } catch (error) {
    if (error instanceof PayloadError) return refuse(error.code, error.message)
    throw error
  }
}

/** Whether a value has a number that may have been an integer with further digits. */
export function hasLongNumber(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return false
  if (Array.isArray(value)) return value.some(hasLongNumber)
  for (const key in value) if (hasLongNumber((value as Data)[key])) return true
  return false
}

/**
 * Gives a field that is no payload the digits that `JSON.parse` has rounded. Beyond 64 bits a number stays a float,
 * which `findChangedNumber` can refuse.
 * @param json the text of the value
 */
export function withAllDigits(value: unknown, json: string): unknown {
  try {
    return hasLongNumber(value) ? parsePayload(json) : value
  } catch (error) {
    if (error instanceof PayloadError) return value
    throw error
  }
}

const TEXT_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.e+-]*/gi

/** JavaScript writes 1e20 with all its zeros, so an integer that prints back the same counts as that float. */
function isChanged(token: string): boolean {
  if (token.startsWith('"')) return false
  const number = Number(token)
  if (!Number.isFinite(number)) return true
  return /^-?\d+$/.test(token) && String(number) !== token && BigInt(number) !== BigInt(token)
}

export const describeRounded = (field: string, digits: string): string =>
  `${field} has a number beyond 2^53, which would be rounded: ${quote(digits)}; send it as text`

/** For a value whose numbers are stored as floats. @returns why that would change its JSON, or null */
export function findRounded(json: string, field: string): string | null {
  const changed = json.match(TEXT_OR_NUMBER)?.find(isChanged)
  return changed === undefined ? null : describeRounded(field, changed)
}

function parsePlain(json: string, field: string): unknown {
  const rounded = findRounded(json, field)
  if (rounded !== null) throw new PayloadError(rounded)
  return JSON.parse(json)
}

/**
 * Looks for a number that even `withAllDigits` could not keep.
 * @param value what that function has returned  @param json its text
 * @returns why the field cannot be sent, or null
 */
export function findChangedNumber(name: string, value: unknown, json: string): string | null {
  if (value instanceof Payload || !hasLongNumber(value)) return null
  const changed = json.match(TEXT_OR_NUMBER)?.find(isChanged)
  return changed === undefined
    ? null
    : `${name} has a number that does not fit into 64 bits: ${quote(changed)}; send it as text`
}

/**
 * Applies `withAllDigits` to each field of a request.
 * @param json the text of the data  @returns as `findChangedNumber`
 */
export function keepDigits(data: Data, json: string): string | null {
  let changed: string | null = null
  for (const [name, at] of membersAt(json, nextToken(json, 0))) {
    const text = valueAt(json, at)
    data[name] = withAllDigits(data[name], text)
    changed ??= findChangedNumber(name, data[name], text)
  }
  return changed
}
