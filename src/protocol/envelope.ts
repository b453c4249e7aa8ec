/**
 * The envelope `{service, id?, data}`: one MessagePack map in one frame, or an array of such maps (a batch). It is
 * lenient in what it accepts (course rule ◆): `timestamp` may be missing or in any form, `clock` may be missing or
 * decimal text, and texts may be bytes. docs/reference/protocol.md has the table.
 *
 * A JSON body may have a byte order mark, white space and a final zero byte. Outside a payload, the key `__proto__` is
 * read as `__proto_`.
 */
import { errorData, quote, type Refusal, refuse } from './errors.ts'
import { LIMITS } from './limits.ts'
import { checkId } from './names.ts'
import { SHARED_NAMES } from './shared-names.ts'

export type Data = Record<string, unknown>

/** A map with further entries after its own. `{ ...map, more }` does the same, but takes V8 six times as long. */
export const extend = (map: Data, more: Data): Data => Object.assign({}, map, more)

/** An envelope as it travels. */
export type Envelope = { service: string; id?: string; builtin?: true; data: Data }

/** A request as it was understood. If its form is wrong, `wrong` says why, and the other fields are a best effort. */
export type Request = {
  service: string
  id: string | null
  data: Data
  clock: number
  wrong: Refusal | null
  isBuiltIn?: true
}

const NO_DATA: Data = {}

/** Reads one decoded envelope. It never throws: an invalid one comes back with `wrong` set. */
export function readEnvelope(value: unknown): Request {
  if (!isMap(value)) return bad('', null, `an envelope must be a map {service, data}, got ${quote(value)}`)
  const service = asText(value.service)
  // PHP, Lua and others have one value for an empty map and an empty list.
  const data = Array.isArray(value.data) && value.data.length === 0 ? null : value.data
  const id = asText(value.id ?? null)
  if (id !== null) {
    const refusal = checkId(id)
    if (refusal !== null)
      return { service: isName(service) ? service : '', id: null, data: NO_DATA, clock: 0, wrong: refusal }
  }
  const key = id as string | null
  if (!isName(service)) return bad('', key, `service must be the name of a service, got ${quote(service)}`)
  if (data !== undefined && data !== null && !isMap(data))
    return bad(service, key, `data must be a map, got ${quote(data)}`)
  const fields = withTexts(data ?? NO_DATA, service === 'upload:piece' ? 'data' : null)
  const clock = readClock(fields.clock)
  if (clock === null)
    return bad(service, key, `clock must be a whole number from 0 to 2^53-1, got ${quote(fields.clock)}`)
  const request: Request = { service, id: key, data: fields, clock, wrong: null }
  if (asksForBuiltIn(value)) request.isBuiltIn = true
  return request
}

/** Whether an envelope is for the servers, even if a worker has the name of its service. */
export const asksForBuiltIn = ({ builtin, service }: Data): boolean =>
  builtin === true && SHARED_NAMES.has(asText(service) as string)

const isName = (service: unknown): service is string =>
  typeof service === 'string' && service.length > 0 && service.length <= LIMITS.nameLength

/**
 * Reads a Lamport clock, as a number or as decimal digits. 0 if it is missing, null if it is not a safe integer ≥ 0.
 */
export function readClock(value: unknown): number | null {
  if (value === undefined || value === null) return 0
  const clock = typeof value === 'string' && DIGITS.test(value) ? Number(value) : value
  return typeof clock === 'number' && Number.isSafeInteger(clock) && clock >= 0 ? clock : null
}

const DIGITS = /^\d{1,16}$/
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/**
 * Turns bytes into text if they are UTF-8, because some libraries encode their strings as `bin`. Returns anything else
 * unchanged.
 */
export function asText(value: unknown): unknown {
  if (!(value instanceof Uint8Array)) return value
  try {
    return utf8.decode(value)
  } catch {
    return value
  }
}

/** The fields of a request, in which bytes have become texts where they are UTF-8. @param kept one that stays bytes */
function withTexts(fields: Data, kept: string | null): Data {
  let texts = fields
  for (const name in fields) {
    if (!(fields[name] instanceof Uint8Array) || name === kept) continue
    if (texts === fields) texts = { ...fields }
    texts[name] = asText(fields[name])
  }
  return texts
}

/** Reads a decoded body: its requests, and whether it was a batch, which is answered with a batch. */
export function readBody(value: unknown): { requests: Request[]; batch: boolean } {
  if (!Array.isArray(value)) return { requests: [readEnvelope(value)], batch: false }
  if (value.length === 0) return { requests: [bad('', null, 'a batch must not be empty')], batch: false }
  if (value.length > LIMITS.batchEnvelopes) {
    const text = `a batch must have at most ${LIMITS.batchEnvelopes} envelopes, got ${value.length}`
    return { requests: [{ ...bad('', null, text), wrong: refuse('too_large', text) }], batch: false }
  }
  return { requests: value.map(readEnvelope), batch: true }
}

/** A reply's envelope. */
export function replyEnvelope(service: string, id: string | null, data: Data): Envelope {
  return id === null ? { service, data } : { service, id, data }
}

/** The data of an error reply, with timestamp and clock. */
export function errorReply(refusal: Refusal, timestamp: number, clock: number): Data {
  return { ...errorData(refusal), timestamp, clock }
}

export const isMap = (value: unknown): value is Data =>
  typeof value === 'object' &&
  value !== null &&
  !Array.isArray(value) &&
  !ArrayBuffer.isView(value) &&
  !(value instanceof Date)

/** Whether a value has lists or maps nested more than `levels` deep. */
export const isDeeper = (value: unknown, levels: number): boolean =>
  typeof value === 'object' &&
  value !== null &&
  (levels === 0 || Object.values(value).some((one) => isDeeper(one, levels - 1)))

const bad = (service: string, id: string | null, description: string): Request => ({
  service,
  id,
  data: NO_DATA,
  clock: 0,
  wrong: refuse('bad_request', description),
})

/** Whether the data of a login checks, sets or removes a password. An empty one is none, unless `claim` asks for one. */
export const isAboutPassword = (data: Data): boolean =>
  (data.password != null && (data.password !== '' || data.claim != null)) ||
  data.new_password != null ||
  data.release === true

/** @returns undefined if the text is not JSON */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
