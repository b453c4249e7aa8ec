/** A payload for people. The console's page has the same rule in its `payloads.ts`. */
import { type Data, isMap } from '../envelope.ts'
import type { Large } from '../large.ts'
import { showLarge } from './large-json.ts'
import { stringify } from './text.ts'

/** A JSON string up to its last whole character. */
const BEGUN_TEXT = /^"(?:[^"\\]|\\u.{4}|\\[^u])*/

/**
 * The listener stores a body as a text. If that is a JSON object or list, this shows the text itself, on one line and
 * with all its digits. The result needs escaping.
 * @returns undefined for a message without a payload
 */
export function showPayload({ payload, large, meta }: Data): string | undefined {
  const isBody = isMap(meta) && 'exchange' in meta && 'routing_key' in meta
  const show = (json: string): string => (isBody ? unquoted(json, large == null) : json)
  if (large != null) return showLarge({ ...(large as Large), preview: show((large as Large).preview) })
  return payload === undefined ? undefined : show(stringify(payload))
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
      .trim()
      .replace(/[\t\n\r]\s*/g, ' ')
  } catch {
    return json
  }
}
