import { isMap } from '../../../protocol/envelope.ts'
import { hashOf } from '../../../protocol/hash.ts'
import type { Payload } from '../../../protocol/payload/payload.ts'

/** `JSON.parse` would round these, and two large ids would become equal. */
const LONG_DIGITS = /\d{16,}/g
const shorten = (digits: string): string => String(1e14 + (hashOf(digits) % 9e14))

function canonical(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonical)}]`
  if (!isMap(value)) return JSON.stringify(value)
  const fields = Object.keys(value).map((key) => `${JSON.stringify(key)}:${canonical(value[key])}`)
  return `{${fields.sort()}}`
}

/**
 * A hash of a step's payload. It ignores the order of a map's keys, and the difference between 1 and 1.0, which vary
 * between languages and between runs. Lines have it, so a change needs a level of rules.
 */
export const digestOf = ({ text }: Payload): number => hashOf(canonical(JSON.parse(text.replace(LONG_DIGITS, shorten))))
