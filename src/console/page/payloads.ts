/** `JSON.parse` would round the numbers of a payload and reorder its keys, so the page keeps its text. */
import { jsonInBody, showLarge } from '../../protocol/display/payloads.ts'
import type { Large } from '../../protocol/large.ts'

/** A text, with its colon if it is a key; or a sign that nests or separates values. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*":?|[[\]{},]/g
const KEYS = ['"payload":', '"result":', '"meta":', '"progress":']

/** The JSON of a payload or result, or the size and the beginning of a large one, as in the servers' previews. */
export const shownValue = (json: string | undefined, large: Large | undefined): string | undefined =>
  large === undefined ? json : showLarge(large)

/** A text, which a preview may have cut; or MessagePack that is as short as a timestamp, in base64. */
const TEXT_OR_PACKED = /"[^"\\]*(?:\\.[^"\\]*)*"?|\{"\$msgpack":"((?:[A-Za-z\d+/]{4}){2,5}|[A-Za-z\d+/]{14}==)"\}/g

/** The same with `Date(2031-05-06T07:08:09.000Z)` for each date. That has no quotes, so no text can look like it. */
export const shownWithDates = (json: string | undefined, large: Large | undefined): string | undefined =>
  shownValue(json, large)?.replace(TEXT_OR_PACKED, (token, base64: string | undefined) => {
    // `toJSON` gives null for an invalid date.
    const date = base64 === undefined ? null : new Date(timeIn(base64)).toJSON()
    return date === null ? token : `Date(${date})`
  })

/** The milliseconds of a MessagePack timestamp in any of its three forms, or NaN for another value. */
function timeIn(base64: string): number {
  const bytes = atob(base64)
  const view = new DataView(Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)).buffer)
  const is = (header: string, length: number): boolean => bytes.startsWith(header) && bytes.length === length
  const msOf = (seconds: bigint, nanoseconds: number): number => Number(seconds) * 1000 + Math.floor(nanoseconds / 1e6)
  if (is('\xd6\xff', 6)) return view.getUint32(2) * 1000
  if (is('\xd7\xff', 10)) return msOf(BigInt.asUintN(34, view.getBigUint64(2)), view.getUint32(2) >>> 2)
  return is('\xc7\x0c\xff', 15) ? msOf(view.getBigInt64(7), view.getUint32(3)) : Number.NaN
}

type KeptMessage = { payload?: string; large?: Large; meta?: string }

/** The same for a message. An AMQP body that contains JSON is shown as that JSON, with its line breaks. */
export function shownPayload({ payload, large, meta }: KeptMessage): string | undefined {
  const fields = JSON.parse(meta ?? 'null')
  if (fields?.exchange === undefined || fields.routing_key === undefined) return shownValue(payload, large)
  if (large !== undefined) return showLarge({ ...large, preview: jsonInBody(large.preview, false) ?? large.preview })
  return payload && (jsonInBody(payload, true) ?? payload)
}

/** Parses a response of the gateway. Within its result, each value of these keys becomes a string with its JSON. */
export function parseKeepingPayloads(json: string): unknown {
  let quoted = ''
  let copied = 0
  let depth = 0
  let payload = null as { start: number; depth: number } | null
  for (const { 0: token, index } of json.matchAll(TOKEN)) {
    if (payload?.depth === depth && (token === ',' || token === '}')) {
      quoted += json.slice(copied, payload.start) + JSON.stringify(json.slice(payload.start, index))
      copied = index
      payload = null
    }
    if (token === '{' || token === '[') depth++
    else if (token === '}' || token === ']') depth--
    else if (payload === null && depth > 1 && KEYS.includes(token)) payload = { start: index + token.length, depth }
  }
  return JSON.parse(quoted + json.slice(copied))
}
