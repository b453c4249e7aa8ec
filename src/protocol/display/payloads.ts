/**
 * Turns the JSON text of a payload into what people read, in the commands and on the console's page. The AMQP listener
 * stores a message's body as a string, so a body that is itself JSON would otherwise appear with escaped quotes. A
 * sender has chosen all of these texts, so the caller must escape their control characters.
 */
import type { Large } from '../large.ts'

/** The size and the beginning of a value that is stored in pieces. */
export const showLarge = ({ bytes, preview }: Large): string => `(${bytes} bytes) ${preview}…`

/** A JSON string up to its last whole character. */
const BEGUN_STRING = /^"(?:[^"\\]|\\u.{4}|\\[^u])*/

/**
 * The JSON object or list that an AMQP body contains, with all its digits.
 * @param json the stored payload, or only its beginning if `isWhole` is false
 * @returns undefined if the payload is not a string that contains such JSON
 */
export function jsonInBody(json: string, isWhole: boolean): string | undefined {
  try {
    const body: unknown = JSON.parse(isWhole ? json : `${BEGUN_STRING.exec(json)}"`)
    if (typeof body !== 'string' || !/^\s*[[{]/.test(body)) return undefined
    // This throws if the body only begins like JSON.
    if (isWhole) JSON.parse(body)
    return withAccents(body)
  } catch {
    return undefined
  }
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
