/** `JSON.parse` would round the numbers of a payload and reorder its keys, so the page keeps its text. */
import type { Large } from '../../protocol/large.ts'

/** A text, with its colon if it is a key; or a sign that nests or separates values. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*":?|[[\]{},]/g
const KEYS = ['"payload":', '"result":', '"meta":', '"progress":']

/** The JSON of a payload or result, or the size and the beginning of a large one, as in the servers' previews. */
export const shownValue = (json: string | undefined, large: Large | undefined): string | undefined =>
  large === undefined ? json : `(${large.bytes} bytes) ${large.preview}…`

/** A JSON string up to its last whole character. */
const BEGUN_TEXT = /^"(?:[^"\\]|\\u.{4}|\\[^u])*/

/** The same for a message. A JSON body from AMQP is shown as JSON, as by protocol/payload/shown.ts. */
export function shownPayload({
  payload,
  large,
  meta,
}: {
  payload?: string
  large?: Large
  meta?: string
}): string | undefined {
  const fields = JSON.parse(meta ?? 'null')
  if (fields?.exchange === undefined || fields.routing_key === undefined) return shownValue(payload, large)
  return shownValue(payload && unquoted(payload, true), large && { ...large, preview: unquoted(large.preview, false) })
}

/** An escaped backslash, which begins no escape; a pair of surrogates; or one unit. */
const ESCAPE = /\\\\|\\u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}|\\u[\da-fA-F]{4}/g
const STAYS_ESCAPED = /[\p{ASCII}\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/u

/** Python and PHP escape every accent. The result is the same JSON value, and hides no character. */
const withAccents = (json: string): string =>
  json.replace(ESCAPE, (escaped) => {
    const character: string = JSON.parse(`"${escaped}"`)
    return STAYS_ESCAPED.test(character) ? escaped : character
  })

function unquoted(json: string, isWhole: boolean): string {
  try {
    const body: unknown = JSON.parse(isWhole ? json : `${BEGUN_TEXT.exec(json)}"`)
    if (typeof body !== 'string' || !/^\s*[[{]/.test(body)) return json
    if (isWhole) JSON.parse(body)
    return withAccents(body)
  } catch {
    return json
  }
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
