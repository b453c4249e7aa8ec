/** `JSON.parse` would round the numbers of a payload and reorder its keys, so the page keeps its text. */
import { jsonInBody, showLarge } from '../../protocol/display/payloads.ts'
import type { Large } from '../../protocol/large.ts'

/** A text, with its colon if it is a key; or a sign that nests or separates values. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*":?|[[\]{},]/g
const KEYS = ['"payload":', '"result":', '"meta":', '"progress":']

/** The JSON of a payload or result, or the size and the beginning of a large one, as in the servers' previews. */
export const shownValue = (json: string | undefined, large: Large | undefined): string | undefined =>
  large === undefined ? json : showLarge(large)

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
