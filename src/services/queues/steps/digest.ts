/**
 * Hashes the payload of a step. A parent may ask for the same step in each of its attempts, and the hash shows whether
 * it has sent the same payload again.
 */
import { isMap } from '../../../protocol/envelope.ts'
import { hashOf } from '../../../protocol/hash.ts'
import type { Payload } from '../../../protocol/payload/payload.ts'

/**
 * `JSON.parse` would round such numbers, and two large ids would become equal. So they are replaced by 15-digit hashes.
 */
const LONG_DIGITS = /\d{16,}/g
const shorten = (digits: string): string => String(1e14 + (hashOf(digits) % 9e14))

function canonical(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonical)}]`
  if (!isMap(value)) return JSON.stringify(value)
  const fields = Object.keys(value).map((key) => `${JSON.stringify(key)}:${canonical(value[key])}`)
  return `{${fields.sort()}}`
}

/**
 * The hash ignores the order of a map's keys, and the difference between 1 and 1.0, which vary between languages and
 * between runs. Stored messages contain it, so a change needs a new feature level.
 */
export const digestOf = ({ text }: Payload): number => hashOf(canonical(JSON.parse(text.replace(LONG_DIGITS, shorten))))
