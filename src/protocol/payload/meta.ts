/** A job's `meta` as its line has it. */
import type { Data } from '../envelope.ts'
import { PayloadBytes } from './payload.ts'

/**
 * A `meta` that is JSON already, and goes into a line as it is. Unlike in a payload, `$bin` has no meaning here, so it
 * is sent and fingerprinted as the map that it stands for. Its maker answers for its depth and its escapes.
 */
export class MetaBytes extends PayloadBytes {
  override toJSON(): Data {
    return JSON.parse(this.text)
  }
}

/** `payload`, `message` and `result`. Stored lines also treat the other mixtures of their letters so. */
export const RESERVED_KEYS: readonly string[] = [...'pmr'].flatMap((first) =>
  ['ayload', 'essage', 'esult'].map((rest) => first + rest),
)
/** The first letter of such a key. No text matches, because its quotes are escaped. */
const RESERVED_KEY_START = new RegExp(`(?<=[{,]")(?=(?:${RESERVED_KEYS.join('|')})":).`, 'g')

/**
 * Readers find the payload of a line by searching for the first such key, without parsing the line
 * (store/files/item.ts). A key of that name inside `meta` would mislead them. So its first letter is written as a
 * Unicode escape, which a JSON parser reads as the same key.
 */
export const escapeReservedKeys = (json: string): string =>
  json.replace(RESERVED_KEY_START, (letter) => `\\u00${letter.charCodeAt(0).toString(16)}`)
